package queries_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/storage/metered"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// finishNumbers runs the job j, whose table t has the column n with the numbers below rows.
func finishNumbers(t *testing.T, bucket objstore.Bucket, rows int, statements string) {
	t.Helper()
	path, text := filepath.Join(t.TempDir(), "in.csv"), []byte("n\n")
	for n := range rows {
		text = fmt.Appendln(text, n)
	}
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	script := "create table t (n int) with (connector = 'file', url = '${IN}');" + statements
	o := run.Options{Store: bucket, Lanes: 1, Partitions: 2}
	if _, err := run.Run(t.Context(), sqljob.Parse("j.sql", script, map[string]string{"IN": path}), o); err != nil {
		t.Fatal(err)
	}
}

func (s *preparing) ask(query string) string {
	s.t.Helper()
	statements, err := session.Parse("test", query)
	if err != nil {
		s.t.Fatal(err)
	}
	return s.answer(statements[0])
}

// compare requires that a query has the same answer with and without indexes. It returns that answer, and the
// number of rows that the query has read with indexes.
func (s *preparing) compare(query string) (answer string, rowsRead int64) {
	s.t.Helper()
	s.do("set enable_indexscan = off")
	want := s.ask(query)
	s.do("reset enable_indexscan")
	before := s.RowsRead.Load()
	if got := s.ask(query); got != want {
		s.t.Errorf("%s: got %.300q, but %.300q without indexes", query, got, want)
	}
	return want, s.RowsRead.Load() - before
}

// indexedTypes has values of each kind of order, and further constants with which they can be compared. An
// index must serve the comparisons with those in near, and need not serve those in far.
var indexedTypes = []struct{ name, values, near, far string }{
	{"boolean", "true|false", "'t'", ""},
	{"smallint", "-32768|-1|0|2|3|255|256|32767", "2|2.4|2.5|2.6|-0.5|'3'|2::bigint|2.4::numeric", "40000|2.5::float8"},
	{"bigint", "-9223372036854775808|-256|0|9007199254740992|9007199254740993|9223372036854775807", "0.1",
		"9007199254740992::float8|1e30|'NaN'::numeric"},
	{"real", "NaN|Infinity|-Infinity|0|-0|0.1|16777216|-1.5", "0.1|0.1::float8|16777217|'0.1'|0", "1e300::float8"},
	{"float8", "NaN|Infinity|-Infinity|0|-0|0.1|1e300|-1e-300", "0.1|0.1::real|0|'NaN'::numeric", ""},
	{"numeric(5,2)", "-999.99|-0.01|0|1.23|1.24|999.99", "1.234|1.236|1|'1.235'", "1000|1.23::float8"},
	{"numeric", "NaN|-1e50|-1|0|1|1.0|1.00|1.5|1e50", "1|1.000|'1.25'", "1::float8"},
	{"text", "|a|a b|ab|abc|b|B|é", "'aa'|'a'::varchar|concat('a', 'b')", `'b' collate "en_US.utf8"|'ab'::char(3)`},
	{`text collate "en-US-x-icu"`, "|a|A|a c|ab|b|B|é|f", "'e'|concat('a', 'b')", `'b' collate "C"`},
	{`varchar(3) collate "en_US.utf8"`, "a|A|a c|ab|B", "'abcd'|'b'", "'a '::char(2)"},
	{"char(3)", "|a|ab|abc|b", "'a  '|'abcd'|'ab'::char(2)", "'a '::text"},
	{"citext", "a|A|b|B|ab", "'AB'", "'B'::text"},
	{"mood", "sad|ok|happy", "'ok'", ""},
	{"bytea", `\x|\x00|\x0000|\x01|\xff|\xffff`, `'\x00ff'`, ""},
	{"date", "0001-01-01|2024-01-01|2024-01-02|2024-01-03", "'2024-01-02'|timestamp '2024-01-02 12:00'|current_date",
		"now()"},
	{"timestamp", "1969-12-31 23:59:59.999999|2024-01-02|2024-01-02 12:00", "date '2024-01-02'", "now()"},
	{"timestamptz", "2024-01-01 11:00Z|2024-01-02 00:00Z|2024-01-02 12:00Z", "'2024-01-02'|now()|now() - interval '1 day'",
		"date '2024-01-02'|timestamp '2024-01-02'"},
	{"time", "00:00|12:00|24:00", "'11:00'", ""},
	{"interval", "-1 day|0|1 mon|30 days|720 hours|31 days", "'1 day'", ""},
	{"uuid", "00000000-0000-0000-0000-000000000000|80000000-0000-0000-0000-000000000000", "", ""},
	{"inet", "10.0.0.0/8|10.0.0.1|9.0.0.0|::1", "'10.0.0.0'", "'10.0.0.0/8'::cidr"},
	{"int4range", "empty|[1,3)|[1,5)|(,2)", "'[1,4]'", ""},
	{"jsonb", `null|1|1.0|"a"|[1]|{"a": 1}|true`, "'2'", ""},
	{"int[]", "{}|{1}|{1,2}|{1,NULL}|{2}", "'{1,1}'", "array[1.4, 9]"},
	{"numeric(3,1)[]", "{1.2,5}|{1.2,20}|{1.3}", "", "'{1.24,9}'|'{1.16,9}'"},
}

func TestIndexesOfAllTypes(t *testing.T) {
	const mood = "create type mood as enum ('sad', 'ok', 'happy');"
	orders := []string{"", "desc", "nulls first", "desc nulls last"}
	script, bucket := mood, mem.New()
	for i, c := range indexedTypes {
		// The subscripts beyond the array yield null.
		script += fmt.Sprintf(`create materialized view v%d as select n, (array['%s'])[n %% 11 + 1]::%s x from t;
			create index on v%[1]d (x %[4]s);`, i, strings.ReplaceAll(c.values, "|", "', '"), c.name, orders[i%len(orders)])
	}
	const rows = 22
	finishNumbers(t, bucket, rows, script)
	s := newPreparing(t, bucket)
	s.do(strings.Replace(mood, "type", "temporary type", 1))
	for i, c := range indexedTypes {
		from := fmt.Sprintf("select n from j.v%d ", i)
		check := func(clauses string, usesIndex bool) {
			t.Helper()
			if answer, _ := s.compare(from + clauses); usesIndex && strings.Contains(answer, "test:") {
				t.Errorf("%s, %s: %s", c.name, clauses, answer)
			}
			if usesIndex && !strings.Contains(s.ask("explain "+from+clauses), "index-scan") {
				t.Errorf("%s: no index serves %s", c.name, clauses)
			}
		}
		compare := func(constant string, usesIndex bool) {
			t.Helper()
			for k, op := range []string{"=", "<", "<=", ">", ">="} {
				check(fmt.Sprintf("where x %s (%s)", op, constant), usesIndex && k < 2)
			}
		}
		split := func(list string) []string { return strings.FieldsFunc(list, func(r rune) bool { return r == '|' }) }
		var values []string
		for value := range strings.SplitSeq(c.values, "|") {
			values = append(values, fmt.Sprintf("'%s'::%s", value, c.name))
			compare(values[len(values)-1], true)
		}
		for _, constant := range split(c.near) {
			compare(constant, true)
		}
		for _, zone := range []string{"Pacific/Auckland", "UTC"} {
			s.do("set timezone = '" + zone + "'")
			for _, constant := range split(c.far) {
				compare(constant, false)
			}
		}
		check("where x is null", true)
		check("where x < null", true)
		check(fmt.Sprintf("where x in (%s, null, %s)", values[0], values[1]), true)
		for _, order := range orders {
			check("order by x "+order+", n limit 5", true)
		}
	}
}

// grid has all combinations of a few values, and two rows of each.
const grid = `create materialized view grid as select n, nullif(n % 5, 4) a, nullif(n / 5 % 4, 0) b,
		(array['', 'x', 'xy', 'x%', 'y'])[n / 20 % 6 + 1] s from t;
	create materialized view copies as select a, b, s from grid;
	create index ab on grid (a, b desc); create index sb on grid (s desc nulls last, b nulls first, a);
	create index on copies (b, a desc, s);`

func randomCondition(r *rand.Rand, depth int) string {
	pick := func(all ...string) string { return all[r.IntN(len(all))] }
	column, number := pick("a", "b"), func() string { return pick("0", "1", "2", "3", "1.5", "null") }
	op := pick("=", "=", "<", "<=", ">", ">=", "<>")
	switch k := r.IntN(9 + 6*depth); {
	case k >= 9:
		return fmt.Sprintf("(%s %s %s)", randomCondition(r, depth-1), pick("and", "and", "or"), randomCondition(r, depth-1))
	case k == 0:
		return fmt.Sprintf("%s %s (%s, %s)", column, pick("in", "in", "not in"), number(), number())
	case k == 1:
		return fmt.Sprintf("%s between %s %s and %s", column, pick("", "symmetric"), number(), number())
	case k == 2:
		return pick("a", "b", "s") + pick(" is null", " is not null")
	case k == 3:
		return fmt.Sprintf("(%s) %s (%s, %s)", pick("a, b", "b, a"), op, number(), number())
	case k == 4:
		return "s " + pick(op, "like", "^@") + pick(" 'x'", " 'x%'", ` 'x\%'`, " '_y'", " ''")
	case k == 5:
		return pick(column+" = any ('{1,3,null}')", "a + b > 2", "not (a = 1)")
	case k == 6:
		return fmt.Sprintf("%s %s %s", number(), op, column)
	}
	return fmt.Sprintf("%s %s %s", column, op, number())
}

func TestRandomQueriesOverIndexes(t *testing.T) {
	bucket := mem.New()
	finishNumbers(t, bucket, 240, grid)
	s, r := newPreparing(t, bucket), rand.New(rand.NewPCG(1, 1))
	pick := func(all ...string) string { return all[r.IntN(len(all))] }
	const queries = 500
	narrowed := 0
	for range queries {
		from := fmt.Sprintf("from j.%s where %s", pick("grid", "copies"), pick("true", randomCondition(r, 2), randomCondition(r, 3)))
		var order []string
		for range 1 + r.IntN(3) {
			order = append(order, pick("a", "b", "s", "a", "b", "a + b")+pick("", " desc")+pick("", "", " nulls first", " nulls last"))
		}
		page := pick("limit 1", "limit 7", "limit 20 offset 30", "fetch first 3 rows with ties")
		query := pick("select a, b, s "+from,
			// Rows that tie may be in any order.
			fmt.Sprintf("select * from (select a, b, s %s ORDER BY %s %s) page", from, strings.Join(order, ", "), page),
			fmt.Sprintf("select a, b, s %s order by %s, 1, 2, 3 %s", from, strings.Join(order, ", "), page),
			fmt.Sprintf("select %s(%s) %s", pick("min", "max"), pick("a", "b", "s"), from))
		answer, read := s.compare(query)
		if strings.Contains(answer, "test:") {
			t.Fatalf("%s: %s", query, answer)
		}
		if read < 240 {
			narrowed++
		}
	}
	if narrowed < queries/3 {
		t.Errorf("indexes have saved rows in only %d queries", narrowed)
	}
}

func TestAnIndexScanReadsFewRows(t *testing.T) {
	bucket := mem.New()
	finishNumbers(t, bucket, 20_000, `
		create materialized view v as select n, n % 2 odd, n / 10 ten, 'k' || n s, nullif(n, 7) x from t group by n;
		create index on v (n); create index on v (odd, ten desc); create index on v (s); create index on v (x)`)
	s := newPreparing(t, bucket)
	for _, c := range []struct {
		query, plan string
		rows        int64
	}{
		{"select * from j.v where n = 5", "", 1},
		{"select * from j.v where s = 'k5'", "1 range of index v_s_idx, by s", 1},
		{"select * from j.v where s like 'k1234%'", "1 range of index v_s_idx, by s", 11},
		{"select * from j.v where n between 100 and 110", "1 range of index v_n_idx, by n", 11},
		{"select * from j.v where n > 5 and n < 3", "0 ranges of index v_n_idx", 0},
		{"select * from j.v where odd in (0, 1) and ten = any ('{3,4}')", "4 ranges of index v_odd_ten_idx, by odd, ten", 20},
		{"select * from j.v where (odd, ten) < (0, 2)", "2 ranges of index v_odd_ten_idx, by odd, ten", 10},
		{"select * from j.v order by n desc limit 3", "1 range of index v_n_idx, backward, until it has 3 rows", 3},
		{"select * from j.v where n > 99 order by n limit 3 offset 2", "1 range of index v_n_idx, by n, until it has 5 rows", 5},
		{"select * from j.v where ten % 3 = 2 order by n limit 3", "1 range of index v_n_idx, until it has 3 rows", 23},
		{"select * from j.v where odd = 1 order by ten, s desc limit 7", "1 range of index v_odd_ten_idx, by odd, backward, until it has 7 rows", 10},
		{"select * from j.v where n between 1 and 9 order by s limit 1", "1 range of index v_n_idx, by n", 9},
		{"select * from j.v order by x nulls first limit 2", "2 ranges of index v_x_idx, by x, until it has 2 rows", 3},
		{"select max(x) from j.v", "2 ranges of index v_x_idx, by x, backward, until it has 1 row", 2},
		{"select 1 from (select min(n) from j.v) unused", "1 range of index v_n_idx, until it has 1 row", 1},
		{"select odd from j.v order by odd limit 1", "1 range of index v_odd_ten_idx, until it has 1 row", 1001},
		{"select b.n from j.v a join j.v b on a.n = b.x where a.s = 'k3' and b.x < 5", "1 range of index v_s_idx, by s", 2},
		{"select count(*) from j.v where ten = 3", "", 20_000},
		{"with w as (select n from j.v) select count(*) from w, (select * from w order by n limit 1) f", "", 20_000},
	} {
		if _, read := s.compare(c.query); read != c.rows {
			t.Errorf("%s has read %d rows, want %d", c.query, read, c.rows)
		}
		var plan strings.Builder
		if err := s.Run(t.Context(), "test", "explain "+c.query, session.CSV(&plan)); err != nil {
			t.Fatal(err)
		}
		lines := strings.ReplaceAll(plan.String(), `"`, "")
		if strings.Contains(lines, "index-scan") != (c.plan != "") || (c.plan != "" && !strings.Contains(lines, "reads "+c.plan+"\n")) {
			t.Errorf("%s has the plan\n%s\nwant %q", c.query, lines, c.plan)
		}
	}

	// A failure is reported, although the scan has evaluated the condition first.
	if answer, _ := s.compare("select n from j.v where 1 / (n - 1) > 0 order by n limit 1"); !strings.Contains(answer, "zero") {
		t.Errorf("a division by zero gives %q", answer)
	}

	// Each run of a kept plan reads as little.
	s.prepare("", "select n from j.v where ten % 3 = 2 and n > 99 order by n limit $1")
	before := s.RowsRead.Load()
	if got, kept := s.run("2"); got != "n 110 111" || !kept || s.RowsRead.Load()-before != 4*12 {
		t.Errorf("four runs have %q after %d rows; the use of their kept plan is %t", got, s.RowsRead.Load()-before, kept)
	}

	var requests atomic.Int64
	s = newPreparing(t, metered.Wrap(bucket, clock.Real(), func(metered.Call) { requests.Add(1) }, nil))
	s.prepare("", "select n from j.v where x >= $1 and x < $2 order by x desc limit $3")
	if got, kept := s.run("5|10|3"); got != "n 9 8 6" || !kept {
		t.Errorf("a prepared range has %q; the use of its kept plan is %t", got, kept)
	}
	requests.Store(0)
	if got := s.ask("select n from j.v where x = 6"); got != "n 6" || requests.Load() > 3 { // two may check for a failure
		t.Errorf("a lookup in cached blocks has %q after %d requests", got, requests.Load())
	}
}

func TestStatementsAboutIndexes(t *testing.T) {
	bucket := mem.New()
	finishNumbers(t, bucket, 3, grid)
	for _, c := range [][2]string{
		{"select tablename, indexdef from pg_indexes order by indexname", `tablename,indexdef ` +
			`grid,"CREATE INDEX ab ON j.grid USING btree (a, b DESC)" ` +
			`copies,"CREATE INDEX copies_b_a_s_idx ON j.copies USING btree (b, a DESC, s)" ` +
			`grid,"CREATE INDEX sb ON j.grid USING btree (s DESC NULLS LAST, b NULLS FIRST, a)"`},
		{"select indkey, indoption, indisvalid, indisunique, pg_get_indexdef(indexrelid, 2, true) from pg_index " +
			"where indexrelid = 'j.sb'::regclass",
			`indkey,indoption,indisvalid,indisunique,pg_get_indexdef 4 3 2,1 2 0,t,f,b`},
		{"select amname from pg_class c join pg_am m on relam = m.oid where relname = 'ab'", "amname btree"},
		{"create table t (a int); create materialized view m as table t; create index on t ((a + 1)) where a > 0; " +
			"create index concurrently if not exists i on only m using btree (a) include (a); drop index i; select 1 x", "x 1"},
		{"create view v as select 1 a; create index on v (a)", "error its rows are not stored"},
		{"create index on j.grid (n)", "error only its script can change job j"},
		{"drop index j.ab", "error only its script can change job j"},
		{"set search_path = j; create index on grid (n)", "error add this statement to the SQL of the job"},
		{"set search_path = j; drop index ab", "error remove its CREATE INDEX"},
		{"create table u (a int); create unique index on u (a)", "error UNIQUE INDEX is not supported"},
		{"create table g (a int); create index on g using gin (a)", "error the only index method is btree"},
		{"create index if not exists on t (a)", "error the name of the index"},
	} {
		got, err := askBucket(t, bucket, c[0])
		if part, fails := strings.CutPrefix(c[1], "error "); fails != (err != nil) ||
			(fails && !strings.Contains(err.Error(), part)) || (!fails && got != c[1]) {
			t.Errorf("%s: got %q, %v, want %q", c[0], got, err, c[1])
		}
	}
}
