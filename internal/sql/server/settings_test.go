package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestStylesRefuseWhatTheyWouldChange(t *testing.T) {
	c := connectWith(t, start(t, "", Options{}), `create table t (i interval, b bytea, d date, s text);
		insert into t values ('1 day', 'a', '2024-01-02', '1/2/2024')`).PgConn()
	expect(t, c, "set intervalstyle = iso_8601; set bytea_output = escape; set datestyle = dmy", "")
	for _, e := range []string{
		"i::text", "b::text", "i::varchar(9)", "i::char(9)", "i::name", "t::text", "array[i]::text[]", "s || i",
		"(interval '1 day')::text", "concat(b)", "format('%s', i)", "concat(variadic array[i])", "quote_literal(b)",
		"array_to_string(array[i], '')", "to_json(t)", "jsonb_build_array(b)", "json_agg(i)", "jsonb_agg(i) over ()",
		"jsonb_object_agg(s, i)", "json_object_agg(i, s)", "jsonb_object_agg(i, s)",
		"date '1/2/2024'", "timestamp '1.2.24 10:00'", "timestamptz '01-02-2024'", "'{1/2/24}'::date[]", "s::date",
		"s::timestamp(0)", "date(s)", "array[s]::date[]", "d = '1/2/24'", "d in ('1/2/24', d)", "d = any('{1/2/24}')",
		"'[1/2/24,)'::daterange", "case when s = '' then d when s = 'a' then null else '1/2/24' end",
		"case d when '1/2/24' then 1 end", "(d, 1) = ('1/2/24', 1)", "d between symmetric '1/2/24' and d",
		"d not between '1/2/24' and d", "d not in ('1/2/24')", "d is not distinct from '1/2/24'",
		"'1/2/24' in (select d from t)", "lag(d, 1, '1/2/24') over ()", "'1/2/24' union select d",
		"generate_series(d, '1/2/24', i)", "rank('1/2/24') within group (order by d)",
		"(select d from json_to_record(json_build_object('d', s)) r (d date))",
	} {
		expect(t, c, "select "+e+" from t", "0A000")
	}
	expect(t, c, "insert into t (d) values ('1/2/24')", "0A000")
	expect(t, c, "update t set s = i", "0A000")
	for query, value := range map[string]string{"select $1::date": "1/2/24", "select $1::date[]": "{1/2/24}"} {
		if r := c.ExecParams(t.Context(), query, [][]byte{[]byte(value)}, nil, nil, nil).Read(); stateOf(r.Err) != "0A000" {
			t.Errorf("%s: %q, %v", query, r.Rows, r.Err)
		}
	}
}

func TestEncodingsEqualThoseOfPostgres(t *testing.T) {
	tier.Full(t)
	ours := dial(t, "postgres://postgres@"+start(t, "", Options{}))
	theirs := dial(t, servertest.StartPostgres(t).Database(t).URL)
	for name := range strings.FieldsSeq(`latin1 latin2 latin3 latin4 latin5 latin6 latin7 latin8 latin9 latin10
		iso_8859_5 iso_8859_6 iso_8859_7 iso_8859_8 koi8r win866 win874 win1250 win1251 win1252 win1253 win1254
		win1256 win1257 win1258`) {
		set := "set client_encoding = " + name + "; show client_encoding"
		expect(t, ours, set, answer(t, theirs, set))
		for b := 128; b < 256; b++ {
			const query = "select $1::text, ascii($1)"
			value, format := [][]byte{{byte(b)}}, []int16{int16(b % 2)}
			got := ours.ExecParams(t.Context(), query, value, nil, format, format).Read()
			want := theirs.ExecParams(t.Context(), query, value, nil, format, format).Read()
			if fmt.Sprint(got.Rows) != fmt.Sprint(want.Rows) {
				t.Errorf("%s, %#x: got %q, %v; want %q, %v", name, b, got.Rows, got.Err, want.Rows, want.Err)
			}
		}
	}
}
