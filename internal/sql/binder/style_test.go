package binder

import (
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/settings"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func TestSettingsRefuseOnlyWhatTheyChange(t *testing.T) {
	const day = "date '2024-01-02'"
	for _, c := range []struct{ setting, refused, accepted string }{
		{"datestyle=German, DMY", day + "::text; to_json(daterange(" + day + ", null)); date '1.2.2024'",
			"to_json(" + day + "); to_char(" + day + ", 'DD'); time '10:00'::text; '1.2.3'"},
		{"datestyle=ISO, YMD", "date '01/02/03'; date '01-Feb-03'; date 'Feb 1 03'",
			day + "::text; date 'Feb 1 2003'; timestamp '2024-01-02 10:11:12'"},
		{"intervalstyle=sql_standard", "interval '1 day'::text; interval '-1 2:03'; interval '-1 day 2 hours'",
			"interval '-1 days -02:00:00'; interval '-15 days'; interval '1 day 2 hours'"},
		{"bytea_output=escape", "to_json('a'::bytea)", "encode('a'::bytea, 'hex')"},
		{"extra_float_digits=0", "0.1::float8::text; to_jsonb(array[1::real])", "0.1::text; 0.1::float8::numeric"},
		{"lc_monetary=en_US.UTF-8", "to_char(1, 'L9'); to_number('1', 'l9'); to_char(1, lower('9'))",
			`to_char(1, '9PL'::text); to_char(1, '"L"9D9')`},
		{"lc_numeric=de_DE.UTF-8", "to_char(1, '9D9'); to_char(1, '9G999')",
			"to_char(1, 'SG9.9'); to_char(" + day + ", 'DD')"},
		{"lc_numeric=en_US.UTF-8", "", "to_char(1, '9G999D9')"},
		{"lc_time=de_DE.UTF-8", "to_char(" + day + ", 'TMDay'); to_date('Mai', 'TMMonth')", "to_char(" + day + ", 'Day')"},
		{"timezone_abbreviations=Australia", "timestamptz '2024-01-02 10:00 EST'; timestamp '2024-01-02' at time zone 'cst'",
			"timestamptz '2024-01-02 10:00 UTC'; timestamp '2024-01-02' at time zone 'Australia/Sydney'"},
		{"array_nulls=off", "'{a,null}'::text[]; 'a' = any('{NULL}'::text[])", `'{"NULL"}'::text[]; array['a', null]`},
		{"standard_conforming_strings=off", `'a\n'`, `e'a\\n'; $$\$$`},
		{"transform_null_equals=on", "1 = null; case 1 when null then 2 end", "1 = null::int; 1 <> null"},
		{"quote_all_identifiers=on", "quote_ident('a'); pg_typeof('a'::text); format('%1$I', 'a')", "format('%s', 'a')"},
		{"server_encoding=LATIN1", "md5('é'); octet_length('é'::text)", "md5('e'); length('é')"},
		{"server_encoding=SQL_ASCII", "length('é'); substr('é', 1, 1)", "length('e'); 'é' || 'e'"},
	} {
		name, value, _ := strings.Cut(c.setting, "=")
		bind := func(style settings.Style, e string) error {
			statements, err := parser.ParseScript("select " + e)
			if err == nil {
				_, err = New(Env{Style: style}, "select "+e).Query(statements[0].(*parser.Query))
			}
			return err
		}
		style := settings.StyleOf(map[string]string{name: value})
		for e := range strings.SplitSeq(c.accepted, "; ") {
			if err := bind(style, e); err != nil {
				t.Errorf("with %s: %v", c.setting, err)
			}
		}
		for e := range strings.SplitSeq(c.refused, "; ") {
			want := strings.TrimPrefix(name, "server_")
			if err := bind(style, e); e != "" && (err == nil || !strings.Contains(strings.ToLower(err.Error()), want)) {
				t.Errorf("with %s, %s: got %v, want an error that names the setting", c.setting, e, err)
			}
		}
	}
}
