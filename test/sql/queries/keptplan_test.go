package queries_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/sql/backend"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// finishViews runs a job over four rows from the start.
func finishViews(t *testing.T, bucket objstore.Bucket, job, views string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "in.csv")
	rows := "n,s,day,note\n1,a,2024-01-01,\n2,a,2024-01-02,\n2,B,2024-01-02,\n,,,only nulls\n"
	if err := os.WriteFile(path, []byte(rows), 0o600); err != nil {
		t.Fatal(err)
	}
	script := "create table t (n int, s text, day date) with (connector = 'file', url = '${IN}');" + views
	o := run.Options{Store: bucket, Fresh: true, Lanes: 1, Partitions: 2}
	if _, err := run.Run(t.Context(), sqljob.Parse(job+".sql", script, map[string]string{"IN": path}), o); err != nil {
		t.Fatal(err)
	}
}

// preparing is a session that runs each prepared query with and without its kept plan.
type preparing struct {
	t *testing.T
	*backend.Session
	warnings []string
}

func newPreparing(t *testing.T, bucket objstore.Bucket) *preparing {
	now := time.Date(2024, 1, 2, 12, 0, 0, 0, time.UTC)
	return preparingIn(t, session.Open(session.Options{Bucket: bucket, Now: func() time.Time { return now }}))
}

// preparingIn closes the DB at the end of the test.
func preparingIn(t *testing.T, db *session.DB) *preparing {
	t.Cleanup(func() { db.Close() })
	s := &preparing{t: t, Session: backend.New(db.ClientSession(), 0)}
	s.Warn = func(message string) { s.warnings = append(s.warnings, message) }
	return s
}

// answer returns the lines of a result in sorted order unless it has an order, its warnings and its error.
func (s *preparing) answer(st session.Statement) string {
	var out strings.Builder
	s.warnings = nil
	err := s.Exec(s.t.Context(), st, session.CSV(&out))
	lines := strings.Fields(out.String())
	if len(lines) > 1 && !strings.Contains(st.Source, "order by") {
		slices.Sort(lines[1:])
	}
	if err != nil {
		lines = append(lines, err.Error())
	}
	return strings.Join(append(lines, s.warnings...), " ")
}

func (s *preparing) do(text string) {
	s.t.Helper()
	statements, err := session.Parse("test", text)
	for i := 0; err == nil && i < len(statements); i++ {
		err = s.Exec(s.t.Context(), statements[i], &backend.Result{})
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// prepare replaces the statement p. Its parameters have the given types, unless that is empty.
func (s *preparing) prepare(types, query string) {
	s.t.Helper()
	s.do("deallocate all; prepare p " + types + " as " + query)
}

// run returns the answer of p, and reports whether its kept plan has given it. Values are separated by
// bars, and NULL is null.
func (s *preparing) run(values string) (answer string, wasKept bool) {
	s.t.Helper()
	var parameters []*string
	for v := range strings.SplitSeq(values, "|") {
		if v == "NULL" {
			parameters = append(parameters, nil)
		} else {
			parameters = append(parameters, &v)
		}
	}
	p, err := s.Statement("p")
	if err != nil {
		s.t.Fatal(err)
	}
	st, err := p.With(parameters)
	if err != nil {
		s.t.Fatal(err)
	}
	plain := st
	plain.Inputs = &session.Inputs{} // Only a new plan can record its inputs.
	answer = s.answer(plain)
	before := st.Plan.Uses()
	for range 3 {
		if got := s.answer(st); got != answer {
			s.t.Errorf("%s with %s: got %q, but %q without the kept plan", st.Source, values, got, answer)
		}
	}
	return answer, st.Plan.Uses() > before
}

func TestKeptPlanChangesNoResult(t *testing.T) {
	bucket := mem.New()
	finishViews(t, bucket, "j", `
		create materialized view ns as select n, count(*) c, max(s) s from t group by n;
		create materialized view ss as select s, sum(4 / (n - 1)) c from t where s <> 'x' or s is null group by s;
		create materialized view pairs as select n, s, count(*) c from t group by n, s;
		create materialized view days as select day, day > '2024-01-01' late, count(*) c from t group by 1, 2;
		create materialized view ids as select md5(s)::uuid id, count(*) c from t group by 1;
		create materialized view folded as select s::citext s, count(*) c from t group by 1;
		create materialized view padded as select s::char(3) s, count(*) c from t group by 1;
		create materialized view short as select s::varchar(1) s, count(*) c from t group by 1;
		create materialized view copies as select n from t;
		create index on ns (c, n); create index on folded (s)`)
	s := newPreparing(t, bucket)
	s.do("set timezone = 'Pacific/Auckland'")
	// The kept plan must answer for the values in kept, and must leave those in others alone.
	for _, c := range []struct{ types, query, kept, others string }{
		{"", "select * from j.ns where n = $1", "1;2;3; 2 ;NULL", "x;1.5;4294967297"},
		{"(bigint)", "select c from j.ns v where $1 = v.n", "1;-1;4294967297", ""},
		{"(numeric)", "select c from j.ns where n = $1", "2;1.5", ""},
		{"(float8)", "select c from j.ns where n = $1", "2;1.5", ""},
		{"", "select b from j.ns v (a, b) where a = $1", "2", ""},
		{"", "select * from j.ns v (c, n) where n = $1", "1;2", ""},
		{"", "select v, 10 / (c - 1) from j.ns v where n = $1 and s <> ''", "1;2", ""},
		{"", "select c from j.ns where n = $1 and 1 / (c - 1) = 1", "1;2;3", ""},
		{"", "select c from j.ns where 1 / (c - 1) = 1 and n = $1", "1;2;3", ""},
		{"", "select c from j.ns where n = $1 and exists (select 1 where 1 / (c - 1) = 1)", "1;2;3", ""},
		{"", "select c from j.ns where n = $1 and n = 2", "1;2", ""},
		{"", "select count(*), sum(c) from j.ns where n = $1", "1;2;3", ""},
		{"", "select g, (select c + g) from j.ns, generate_series(1, 2) g where n = $1", "", "2"},
		{"", "select generate_series(1, c) g from j.ns where n = $1 order by g desc", "2;1", ""},
		{"", "select (select max(g) from generate_series(1, c) g) from j.ns where n = $1", "2;1;3", ""},
		{"", "select * from j.ss where s = $1", "a;B;b;a ;;NULL", ""},
		{"", "select c from j.pairs where s = $2 and c > 0 and n = $1", "2|a;2|B;1|B;2|NULL", ""},
		{"", "select * from j.pairs where n = $1", "2", ""},
		{"", "select * from j.pairs where n = $1 and n = $2", "2|2;2|1", ""},
		{"", "select * from j.days where day = $1 and late = $2", "2024-01-02|t;2024-01-02|f;2024-01-01 23:00:00+00|no",
			"today|t;yesterday|t"},
		{"", "select c from j.ids where id = $1", "0CC175B9C0F1B6A831C399E269772661", "x"},
		{"", "select * from j.folded where s = $1", "b", ""},
		{"(text)", "select * from j.folded where s = $1", "b", ""},
		{"", "select * from j.padded where s = $1", "a ;a  x", ""},
		{"(text)", "select * from j.short where s = $1", "a;ab", ""},
		{"", "select * from j.copies where n = $1", "1;2;NULL", ""},
		{"", "select * from j.copies where n = $1 limit 1 offset 1", "1;2", ""},
		{"", "select * from j.copies where n = $1 limit 0", "2", ""},
		{"", "select distinct n, count(*) over () from j.copies where n = $1", "2;1", ""},
		{"", "select * from j.ns where n = $1 or c = 1", "2", ""},
		{"", "select * from j.ns where not n = $1", "2", ""},
		{"", "select * from j.ns where n = $1 and c = $2", "2|1;2|2", ""},
		{"", "select n from j.ns where 1 / (c - 1) = 1 and c = $1", "", "2"},
		{"", "select n from j.ns where c = $1 and 1 / (c - 1) = 1", "1;2", ""},
		{"", "select n from j.ns where $1 = c and s = $2", "1|a;2|a;1|NULL", "x|a"},
		{"", "select n from j.ns where c + 1 = $1", "", "2"},
		{"", "select s from j.ns where c between $1 and $2::int order by c desc, n limit 1", "1|2;1|1;3|4", "x|2"},
		{"", "select count(*) from j.ns where c = any ($1) and s like $2", "{1,2}|a%;{}|%", ""},
		{"", "select n from j.ns where (c, n) > ($1, $2) order by c, n limit $3 offset $4", "1|0|2|0;1|0|1|1;1|1|1|1", "1|0|-1|0"},
		{"", "select n from j.ns order by c desc limit $1", "1;0", ""},
		{"", "select max(c), s from j.ns where c < $1 group by rollup (s)", "2;3", ""},
		{"", "select c + $1 from j.ns where n = $1", "", "1;2"},
		{"", "select now() from j.ns where n = $1", "", "1"},
		{"", "select current_user from j.ns where n = $1", "", "1"},
		{"", "select current_setting('jit') from j.ns where n = $1", "", "1"},
		{"", "select (select count(*) from j.ns) from j.ns where n = $1", "1", ""},
		{"", "select * from j.ns a join j.pairs b on a.n = b.n where a.n = $1 and b.s = $2", "2|a;2|B;1|B", ""},
		{"", "select * from j.ns a left join j.pairs b on a.c = b.n where a.n = $1", "1;2;3", ""},
		{"", "select * from j.ns a left join j.pairs b on a.c = b.n where b.n = $1", "", "1"},
		{"", "select * from j.ns a full join j.pairs b on a.c = b.n where a.n = $1", "", "1"},
		{"", "select * from j.ns a join j.pairs b using (n) where n = $1", "", "1"},
		{"", "select * from j.ns a, j.pairs b where a.n = $1 or b.n = $1", "", "1"},
		{"", "select * from j.ns where n not in (select n from j.pairs where s = $1)", "a;B;x", ""},
		{"", "select * from j.ns a where exists (select from j.copies where a.n = $1)", "", "1"},
		{"", "select relname from pg_class where relname = $1", "", "ns"},
	} {
		s.prepare(c.types, c.query)
		for want, list := range map[bool]string{true: c.kept, false: c.others} {
			for values := range strings.SplitSeq(list, ";") {
				if list == "" {
					continue
				}
				if answer, kept := s.run(values); kept != want {
					t.Errorf("%s with %q: the use of the kept plan is %t, want %t; got %s", c.query, values, kept, want, answer)
				}
			}
		}
	}
}

func TestKeptPlanDistinguishesLiterals(t *testing.T) {
	bucket := mem.New()
	finishViews(t, bucket, "j", "create materialized view v as table t")
	s := newFarServer(t, bucket)
	for _, query := range []string{
		"select n from j.v where s = %s",
		"select %s c from j.v where n = 1",
		"select count(*) from j.v group by n in (select n from j.v where s = 'a'), n in (select n from j.v where s = %s)",
	} {
		for _, literal := range []string{"'a'", "'a'", "'B'", "e'\\x42'", "''"} {
			text := fmt.Sprintf(query, literal)
			if got, want := s.ask(text), s.ask("with unused as (select 1) "+text); got != want {
				t.Errorf("%s: got %q, want %q", text, got, want)
			}
		}
	}
}

func TestKeptPlanFollowsWhatItDependsOn(t *testing.T) {
	bucket := mem.New()
	define := func(job, query string) { finishViews(t, bucket, job, "create materialized view v as "+query) }
	define("j", "select n, count(*) c from t group by n")
	define("k", "select n, 10 * count(*) c from t group by n")
	s := newPreparing(t, bucket)
	s.do("set search_path = public, j")
	s.prepare("", "select *, to_timestamp(0)::time::text at from v where n = $1")
	check := func(when, want string, wantKept bool) {
		t.Helper()
		if got, kept := s.run("2"); !strings.Contains(got, want) || kept != wantKept {
			t.Errorf("%s: got %q, want %q; the use of the kept plan is %t, want %t", when, got, want, kept, wantKept)
		}
	}
	check("at first", "n,c,at 2,2,00:00:00", true)
	define("j", "select n, count(*) + 1 c from t group by n")
	check("with other rows", "n,c,at 2,3,", true)
	define("j", "select max(s) s, n from t group by n")
	check("with other columns", "s,n,at a,2,", true)
	define("j", "select s, max(n) n from t group by s")
	check("with another key", "s,n,at B,2,00:00:00 a,2,", true)
	s.do("set search_path = public, k")
	check("with another job", "n,c,at 2,20,", true)
	s.do("set timezone = 'Asia/Tokyo'")
	check("in another zone", "2,20,09:00:00", true)
	s.do("create temp table v as select 2 n")
	check("behind a table", "n,at 2,", false)
	s.do("drop table v")
	check("without the table", "2,20,", true)
	finishViews(t, bucket, "k", "create materialized view w as table t")
	check("without the view", fmt.Sprintf("there is no table or view %q", "v"), false)
}

func TestKeptPlanStartsOverIfItsCommitIsCollected(t *testing.T) {
	bucket := &collecting{Bucket: mem.New()}
	finishShop(t, bucket.Bucket, 3)
	s := newPreparing(t, bucket)
	s.prepare("", "select n from shop.thirds where third = $1")
	s.run("0")
	finishShop(t, bucket.Bucket, 6)
	bucket.before.Store(new(func() { finishShop(t, bucket.Bucket, 9) }))
	p, _ := s.Statement("p") // run has found it
	st, err := p.With([]*string{new("0")})
	before := st.Plan.Uses()
	if got := s.answer(st); err != nil || got != "n 3" || st.Plan.Uses() != before+2 {
		t.Errorf("got %q, %v after %d uses of the plan, want the last commit after 2", got, err, st.Plan.Uses()-before)
	}
}
