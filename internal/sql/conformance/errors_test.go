package conformance

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// filled returns a session with the tables t, u, w and e.
func filled(t testing.TB) *session.Session {
	s := session.Open(session.Options{}).Session()
	addMixedTables(t, s)
	return s
}

func addMixedTables(t testing.TB, s *session.Session) {
	_, records := readRecords(t, "testdata/slt/tables/mixed.slt")
	for _, r := range records {
		if a := ask(t.Context(), s, strings.Replace(r.SQL, "create ", "create temporary ", 1)); a.err != nil {
			t.Fatal(a.err)
		}
	}
}

func TestErrorsPointAtTheirCause(t *testing.T) {
	s := filled(t)
	const plpgsql = "create function f(a int, s text) returns int language plpgsql as $$\n"
	const listing = "create function f() returns table (n int) language plpgsql as $$\n"
	const zoned = "set time zone 'Japan'; "
	for _, c := range []struct {
		statement string // ‸ marks the position
		state     sqlstate.Code
		message   string
		exit      int
	}{
		{"‸selct 1", sqlstate.SyntaxError, `did you mean "select"`, 2},
		{"select a\nfrom t where ‸", sqlstate.SyntaxError, "expected a value", 2},
		{"select 1,\n  ‸idd from t", sqlstate.UndefinedColumn, `did you mean "id"`, 2},
		{"select * from ‸tt", sqlstate.UndefinedTable, `"tt"`, 2},
		{"select 1 + ‸lenght(s) from t", sqlstate.UndefinedFunction, `did you mean "length"`, 2},
		{`select ‸"$reinterpret"('x'::bytea, null::int[])`, sqlstate.SyntaxError, "is internal", 2},
		{"select ‸cont(a) from t", sqlstate.UndefinedFunction, `did you mean "count"`, 2},
		{"select ‸icount(l) from w", sqlstate.UndefinedFunction, "belongs to the extension intarray", 2},
		{"select s::‸tsvector from t", sqlstate.UndefinedObject, "belongs to text search", 2},
		{"select ‸area(a) from t", sqlstate.UndefinedFunction, `PostgreSQL's function "area" is not supported`, 2},
		{"select ‸xmlagg(a order by a) from t", sqlstate.UndefinedFunction, "belongs to XML", 2},
		{plpgsql + "begin ‸while a > 0 loop a := a - 1; end loop; return a; end $$", sqlstate.Unsupported, "a loop", 2},
		{plpgsql + "begin ‸select 1 into a; return a; end $$", sqlstate.Unsupported, `the statement "select"`, 2},
		{plpgsql + "‸begin a := (select 1); return a; end $$", sqlstate.Unsupported, "a query", 2},
		{plpgsql + "begin a := ‸a > 0; return a; end $$", sqlstate.Unsupported, "assigning boolean", 2},
		{plpgsql + "begin return ‸a > 0; end $$", sqlstate.Unsupported, "assigning boolean", 2},
		{plpgsql + "begin return (select ‸a from (select 1 a) x); end $$", sqlstate.AmbiguousColumn, "a variable", 2},
		{plpgsql + "begin return (select ‸f.a from (select 1 a) f); end $$", sqlstate.AmbiguousColumn, "a variable", 2},
		{listing + "begin return query select ‸n from (select 1 n) x; end $$", sqlstate.AmbiguousColumn, "a variable", 2},
		{listing + "begin return query ‸select count(*); end $$", sqlstate.DatatypeMismatch, "of type bigint", 2},
		{plpgsql + "begin ‸return 1 / a; exception when others then return 0; end $$", sqlstate.Unsupported,
			"but a cast", 2},
		{plpgsql + "begin perform ‸s::date; return 1; exception when others then return 0; end $$", sqlstate.Unsupported,
			"but a cast", 2},
		{plpgsql + "begin return s::int;\nexception ‸when invalid_text_representation then return 0; end $$",
			sqlstate.Unsupported, "WHEN OTHERS", 2},
		{plpgsql + "begin return s::int; exception when others then return 0; end $$;\n‸select f(0, '1_000')",
			sqlstate.Unsupported, "this spelling of a number", 2},
		{"select ‸a from t, u", sqlstate.AmbiguousColumn, "ambiguous", 2},
		{"select count(*), ‸a from t", sqlstate.GroupingError, "GROUP BY", 2},
		{"select ‸array[l, l] from w", sqlstate.Unsupported, "multidimensional", 2},
		{"select l[1:2]‸[1] from w", sqlstate.Unsupported, "multidimensional", 2},
		{"select ‸current_time", sqlstate.Unsupported, "use localtime", 2},
		{"select ‸to_char(a, '9EEEE9') from t", sqlstate.SyntaxError, "9 cannot follow EEEE", 2},
		{"select a::‸money from t", sqlstate.UndefinedObject, "smallint, int, bigint", 2},
		{"create materialized view v as select ‸day > 'today' from w", sqlstate.Unsupported, "use now()", 2},
		{"select ‸'x'::int", sqlstate.InvalidText, `"x"`, 1},
		{"‸select 1 / a from t", sqlstate.DivisionByZero, "division by zero", 1},
		{"‸select (select a from u)", sqlstate.CardinalityViolation, "more than one row", 1},
		{"‸insert into t (id) values (1)", sqlstate.UniqueViolation, "(id) = (1)", 1},
		{"‸insert into u (s) values ('123456789')", sqlstate.TooLong, "varchar(8)", 1},
		{zoned + "select ‸row(ts)::struct(at timestamptz) from w", sqlstate.Unsupported, "UTC", 2},
		{zoned + "select ‸'{empty}'::tstzrange[]", sqlstate.Unsupported, "UTC", 2},
	} {
		before, after, _ := strings.Cut(c.statement, "‸")
		a := ask(t.Context(), s, before+after)
		line, column := parser.Position(before, len(before))
		e, _ := errors.AsType[*session.Error](a.err)
		if e == nil || e.State != c.state || a.exit != c.exit || !strings.Contains(e.Message, c.message) ||
			!strings.HasPrefix(e.Error(), fmt.Sprintf("test:%d:%d: ", line, column)) ||
			!strings.HasSuffix(e.Error(), "\n"+strings.Repeat(" ", 3+column)+"^") {
			t.Errorf("%s: got %v with exit code %d, want %s with %q", c.statement, a.err, a.exit, c.state, c.message)
		}
	}
}

// These need no Postgres: it lacks the feature, or the answer is plain.
func TestAnswers(t *testing.T) {
	s := filled(t)
	for query, want := range map[string]string{
		"select id, (select count(*) from u where u.a = t.a) from t where id in (1, 4) order by 1": "[[1 2] [4 0]]",
		"select count(*) from t where a not in (select a from u)":                                  "[[0]]",
		"select (select (select t.a + u.a) from u where u.id = t.id) from t where id = 3":          "[[4]]",
		"select case when a <> 0 then (select 1 / a) end from t where id = 6":                      "[[∅]]",
		"select (select sum(10 / c) from u where u.a = t.a) from t where id = 1":                   "[[4]]",
		"select id from t qualify row_number() over (order by id desc) = 1":                        "[[6]]",
		"select x.a, (x).a, m['k'], x, m from (select {a: 1} x, map('k', 2) m)":                    `[[1 1 2 {"a":1} {"k":2}]]`,

		"select x, count(*) from (select {p: p} x from t where p) " +
			"join (select {p: true} x) using (x) group by x": `[[{"p":true} 3]]`,
		"create table n (s struct(a double), m map(string, int)); " +
			"insert into n values ({a: 1}, map('k', 2)); table n": `[[{"a":1} {"k":2}]]`,
		"set time zone 'Japan'; create view noon as select timestamptz '2024-01-01 12:00' z; " +
			"create table stamps (id int, z timestamptz default '2024-01-01 12:00'); set time zone 'UTC'; " +
			"insert into stamps values (1); select z, z::time from noon join stamps using (z)": "[[2024-01-01 03:00:00+00 03:00:00]]",
		"select current_date = now()::date": "[[t]]",
	} {
		if a := ask(t.Context(), s, query); a.err != nil || fmt.Sprint(a.rows) != want {
			t.Errorf("%s: got %v and error %v, want %s", query, a.rows, a.err, want)
		}
	}
}

func TestJSONOutput(t *testing.T) {
	var out strings.Builder
	err := filled(t).Run(t.Context(), "test",
		"set time zone 'Asia/Kolkata'; select *, 'nan'::real n from w where id = 1", session.JSON(&out))
	want := `{"id":1,"day":"2024-03-10","clock":"01:30:00","ts":"2024-03-10T01:30:00","tz":"2024-03-09T22:30:00+05:30",` +
		`"v":"1 day 02:00:00","j":{"a": 1, "b": [1, 2, {"c": null}], "s": "x y"},"l":[1,2,3],"m":["a","b c",null],` +
		`"y":"\\x00ff","r":1.5,"n":"NaN"}` + "\n"
	if err != nil || out.String() != want {
		t.Errorf("got %s and error %v, want %s", &out, err, want)
	}
}

func TestRowsBeyondTheSampleOfAFile(t *testing.T) {
	tier.Integration(t)
	path := filepath.Join(t.TempDir(), "events.jsonl")
	// The sample consists of evenly spaced ranges. The odd row lies between the first two.
	row := `{"n": 1, "p": {"a": 1}, "pad": "` + strings.Repeat("x", 1000) + `"}` + "\n"
	rows := strings.Repeat(row, 350) + `{"n": "x", "p": {"late": 7}}` + "\n" + strings.Repeat(row, 24_000)
	if err := os.WriteFile(path, []byte(rows), 0o600); err != nil {
		t.Fatal(err)
	}
	s := session.Open(session.Options{}).Session()
	if a := ask(t.Context(), s, "select max(p ->> 'late') from '"+path+"'"); fmt.Sprint(a.rows) != "[[7]]" {
		t.Errorf("got %v and error %v, want the late member", a.rows, a.err)
	}
	if a := ask(t.Context(), s, "select sum(n) from '"+path+"'"); a.exit != 1 {
		t.Errorf("got %v, want a failure on the odd row", a.err)
	}
}
