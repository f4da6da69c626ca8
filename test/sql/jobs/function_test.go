package jobs_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

const changingTable = `set max_bad = '100%'; create table t (id int primary key, k int, note int)
	with (connector = 'file', url = 't-*.jsonl', watch = '1s', order = 'name', debezium = true);`

func upsertEvent(id, k, note int) string {
	return fmt.Sprintf(`{"op":"u","after":{"id":%d,"k":%d,"note":%d}}`+"\n", id, k, note)
}

// service returns the definition of a function that a handler answers.
func service(t testing.TB, options string, handle http.HandlerFunc) string {
	server := httptest.NewServer(handle)
	t.Cleanup(server.Close)
	return fmt.Sprintf("create function model(r jsonb) returns jsonb language http with (url = '%s/hush'%s);",
		server.URL, options)
}

func runOnce(t *testing.T, sess *session.Session, script string) string {
	return runFile(t, sess, "test", script)
}

func runFile(t *testing.T, sess *session.Session, file, script string) string {
	var out strings.Builder
	if err := sess.Run(t.Context(), file, script, session.CSV(&out)); err != nil {
		return err.Error()
	}
	return out.String()
}

// The service never answers the same twice, and rejects or fails some requests.
func TestRetractionsMatchRandomAnswersUnderCrashes(t *testing.T) {
	tier.Integration(t)
	t.Chdir(t.TempDir())
	var serial atomic.Int64
	script := changingTable + service(t, "", func(w http.ResponseWriter, _ *http.Request) {
		n := serial.Add(1)
		w.WriteHeader(cmp.Or(map[int64]int{0: 422, 5: 503}[n%11], 200))
		fmt.Fprint(w, n)
	}) + `create materialized view v as select k, model(to_jsonb(k)) answer, sum(id) ids from t group by 1, 2;`
	s, r, rows := &checkedStart{T: t, bucket: mem.New()}, rand.New(rand.NewPCG(1, 2)), map[int]int{}
	const ids, steps = 20, 4
	for step := range steps {
		events := ""
		for id := range ids {
			if r.IntN(4) == 0 || step == steps-1 {
				events += fmt.Sprintf(`{"op":"d","before":{"id":%d}}`+"\n", id)
				delete(rows, id)
			} else if r.IntN(3) > 0 {
				rows[id] = r.IntN(12)
				events += upsertEvent(id, rows[id], step)
			}
		}
		write(t, fmt.Sprintf("t-%d.jsonl", step), events)
		s.run(script, 2, 1, 2+step)
		s.run(script, 1+step%2, 1, 0)

		sums := map[int]int{}
		for id, k := range rows {
			sums[k] += id
		}
		db := session.Open(session.Options{Bucket: s.bucket})
		got := strings.Fields(runOnce(t, db.Session(), "select k, ids from shop.v"))[1:]
		db.Close()
		if len(got) < len(sums)/2 {
			t.Fatalf("step %d: the view has only %v of %v", step, got, sums)
		}
		for _, row := range got { // a rejected key has no row, and any other has one
			var k, sum int
			_, err := fmt.Sscanf(row, "%d,%d", &k, &sum)
			if want, ok := sums[k]; err != nil || !ok || sum != want {
				t.Fatalf("step %d: the view has %v, want %v", step, got, sums)
			}
			delete(sums, k)
		}
	}
}

func TestAnswersAreKeptWhileRowsUseThem(t *testing.T) {
	t.Chdir(t.TempDir())
	var calls atomic.Int64
	for i, step := range []struct{ why, event, options, want string }{
		{"a new argument", upsertEvent(1, 7, 0), "", "0,1"},
		{"another column, URL and rate", upsertEvent(1, 7, 1), ", rate = '99/s'", "1,1"},
		{"a filter comes first", upsertEvent(2, 9, -1), "", "1,1"},
		{"another argument", upsertEvent(1, 8, 1), "", "1,2"},
		{"the unused answer is gone", upsertEvent(1, 7, 2), "", "2,3"},
		{"a new version", upsertEvent(2, 9, -2), ", version = '2'", "2,4"},
	} {
		t.Log(step.why)
		write(t, fmt.Sprintf("t-%d.jsonl", i), step.event)
		model := service(t, step.options, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, calls.Add(1)) })
		job := sqljob.Parse("shop.sql", changingTable+model+`create function f(k int) returns int return model(to_jsonb(k));
			create materialized view v as select note, f(k) from t where f(k) > 0 and note >= 0`, nil)
		if p, err := job.Plan(); err != nil || strings.Contains(p.Script.Text(), "hush") {
			t.Fatalf("the plan fails, or has the path of the URL: %v", err)
		}
		if err := start(t, job, false); err != nil {
			t.Fatal(err)
		}
		expect(t, "v", "note f", step.want)
	}
}

func TestPythonFailuresAffectOnlyTheirRows(t *testing.T) {
	tier.Integration(t)
	t.Chdir(t.TempDir())
	write(t, "in.csv", "code\n1\n1/0\n2\nos._exit(3)\n'x'\n4\ntime.sleep(99)\nprint(0) or 5\n2**40\n")
	const job = `set max_bad = '100%';
		create function f(code text) returns int language python with (timeout = '2s') as $$
			import os, time
			return eval(code) $$;
		create materialized view v as select f(code) from 'in.csv'`
	err := start(t, sqljob.Parse("shop.sql", strings.Replace(job, "os,", "missing,", 1), nil), false)
	if !strings.Contains(fmt.Sprint(err), "No module named 'missing'") {
		t.Fatalf("a missing import gives the error %v", err)
	}
	play(t, job)
	expect(t, "v", "f", "1 2 4 5")
}

func TestFunctionErrors(t *testing.T) {
	t.Setenv("SABOT_PYTHON", "/missing")
	replying := func(options string, status int, body string) string {
		return service(t, options, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Location", "http://example.com")
			w.WriteHeader(status)
			fmt.Fprint(w, body)
		}) + "select model('1')"
	}
	const inPython = "create function f() returns int language python as 'return 1'"
	for _, c := range []struct {
		isClient     bool
		script, want string
	}{
		{false, inPython, "set SABOT_PYTHON"},
		{false, replying("", 401, ""), "check the url and the credentials"},
		{false, replying("", 307, ""), "refusing to follow a redirect"},
		{false, replying("", 400, "too long"), "too long"},
		{false, replying("", 200, "<html>"), "not JSON"},
		{false, replying(", rows = 5", 200, "[1, 2]"), "2 results for 1 rows"},
		{false, "create function f(n int) returns int return f(n)", "calls itself"},
		{true, strings.Replace(inPython, "create ", "create temp ", 1), "permission denied"},
		{true, strings.Replace(replying("", 200, "1"), "create ", "create temp ", 1), "permission denied"},
		{true, "create temp function coalesce(int, int) returns int return 1", "permission denied"},
		{true, "create temp function lower(text) returns int return 1", "permission denied"},
		{true, "create temp function f() returns int return (select 1 from 'x.csv')", "permission denied"},
		{true, "create temp function f() returns int return 42; select f()", "f\n42"},
	} {
		db := session.Open(session.Options{})
		sess := db.Session()
		if c.isClient {
			sess = db.ClientSession()
		}
		if got := runOnce(t, sess, c.script); !strings.Contains(got, c.want) {
			t.Errorf("%s\ngives %q, want %q", c.script, got, c.want)
		}
		db.Close()
	}
}

func TestGoFunctionsTakeAllTypes(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "t-1.jsonl", upsertEvent(1, 1, 0)+upsertEvent(2, 2, 0)+upsertEvent(3, 3, 0)+upsertEvent(1, 4, 0))
	type summary struct{ Year, Tags int }
	err := sqljob.Function("summarize", func(at time.Time, tags []string, absent *bool) (*summary, error) {
		if absent != nil {
			return nil, nil
		}
		return &summary{at.Year(), len(tags)}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	type request struct {
		Count int
		Word  string
	}
	job := sabot.NewJob("shop")
	script := sqljob.New(job)
	sqljob.BatchFunction(script, "copies", func(_ context.Context, rows []request) (lists [][]string, _ error) {
		for _, r := range rows {
			if r.Count == 2 {
				return nil, errors.New("not two")
			}
			lists = append(lists, slices.Repeat([]string{r.Word}, r.Count))
		}
		return lists, nil
	}, sqljob.Batching{})
	script.Exec("shop.sql", changingTable+
		"create materialized view v as select (summarize('2024-05-01', copies(k, 'a'), null)).* from t")
	if err := start(t, job, false); err != nil {
		t.Fatal(err)
	}
	expect(t, "v", "year tags", "2024,3 2024,4")
}

// BenchmarkSlowService calls a service that takes 100 ms over a changelog, with 64 requests at a time.
func BenchmarkSlowService(b *testing.B) {
	b.Chdir(b.TempDir())
	const rows = 10_000
	var events []byte
	for id := range rows {
		events = append(events, upsertEvent(id, id, 0)...)
	}
	if err := os.WriteFile("t-1.jsonl", events, 0o600); err != nil {
		b.Fatal(err)
	}
	script := changingTable + service(b, ", concurrency = 64", func(w http.ResponseWriter, r *http.Request) {
		_ = clock.Real().Sleep(r.Context(), 100*time.Millisecond)
		fmt.Fprint(w, 1)
	}) + "create materialized view v as select id, model(to_jsonb(k)) from t"
	for b.Loop() {
		o := run.Options{Store: mem.New(), UntilIdle: true, Checkpoint: time.Second, Log: slog.New(slog.DiscardHandler)}
		if _, err := run.Run(b.Context(), sqljob.Parse("shop.sql", script, nil), o); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.N*rows)/b.Elapsed().Seconds(), "rows/s")
}

func TestFunctionsInOtherConstructs(t *testing.T) {
	db := session.Open(session.Options{})
	defer db.Close()
	sess := db.Session()
	runOnce(t, sess, service(t, "", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, 2) })+`
		create table t as select 1 a;
		create function ask(x int) returns int return model(to_jsonb(x))::int;
		create function upper(x text) returns text return x;
		create function length(x int) returns int return 7;
		create function array_sort(x anyarray) returns int language sql as 'select 7';
		create function thrice(x int) returns bigint language sql as 'select sum(x) from generate_series(1, 3)'`)
	const match = "select * from t match_recognize (order by a measures %s as m pattern (x) define x as %s > 0)"
	const count = "c(i) as (select 1 union all select i + 1 from c%s) select max(i) from c"
	for _, c := range []struct{ query, want string }{
		{"select length('12'), length(12), array_sort(array[1])", "\n2,7,7\n"},
		{"select upper(a::text) from t", "rename yours"},
		{"select pg_catalog.upper('a')", "\nA\n"},
		{"select thrice(a + 2), thrice(ask(a)) from t", "\n9,6\n"},
		{fmt.Sprintf(match, "ask(x.a)", "a"), "m\n2\n"},
		{fmt.Sprintf(match, "a", "ask(a)"), "a column of the input"},
		{fmt.Sprintf(match, "sum(ask(a))", "a"), "a column of the input"},
		{fmt.Sprintf("with recursive "+count, " where i < ask(i)"), "max\n2\n"},
		{fmt.Sprintf("with recursive q(n) as (select ask(1)), "+count, ", q where i < n"), "IMMUTABLE"},
		{fmt.Sprintf("select (with recursive "+count+") from (select ask(1) n) q", " where i < n"), "IMMUTABLE"},
	} {
		if got := runOnce(t, sess, c.query); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.query, got, c.want)
		}
	}
}

func TestPythonBodies(t *testing.T) {
	tier.Integration(t)
	t.Chdir(t.TempDir())
	packages := t.TempDir()
	t.Setenv("PYTHONPATH", ":"+packages)
	for name, text := range map[string]string{
		"decimal.py": "raise SystemExit", "sitecustomize.py": "import os; os._exit(1)", "planted.py": "",
		packages + "/installed.py": "answer = 42",
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	db := session.Open(session.Options{})
	defer db.Close()
	sess := db.Session()
	for body, want := range map[string]string{
		"import installed\nreturn installed.answer":                     "f\n42",
		"import planted\nreturn 1":                                      "No module named 'planted'",
		"import site\nreturn int(bool(site.ENABLE_USER_SITE))":          "f\n0",
		"def f(x):\n  return x + 1":                                     "f\n2",
		"  STEP = 2\n  def other(y):\n    return y + STEP":              "f\n3",
		"def f(x):\n  return g(x)\ndef g(x):\n  return x + 3":           "f\n4",
		"def g(x):\n  return x + 4\nreturn g(x)":                        "f\n5",
		"import functools\n@functools.lru_cache\ndef f(x):\n  return 6": "f\n6",
		"def f(x, y):\n  return x":                                      "must take the 1 argument",
		"def g(x):\n  return 1\ndef h(x):\n  return 2":                  "define a function f",
		"def f(x):\n  x + 1":                                            "never returns a value",
		"x + 1":                                                         "never returns a value",
		"print(x)\nreturn None":                                         "never returns a value",
	} {
		script := "create or replace function f(x int) returns int language python as $$\n" + body + "\n$$; select f(1)"
		if got := runOnce(t, sess, script); !strings.Contains(got, want) {
			t.Errorf("%s\ngives %q, want %q", body, got, want)
		}
	}
	const constant = "create function c() returns int language python as 'def c(): return 7'; select c()"
	if got := runOnce(t, sess, constant); !strings.Contains(got, "c\n7") {
		t.Errorf("a function without parameters gives %q", got)
	}
}

func TestPythonMustReturnValidText(t *testing.T) {
	tier.Integration(t)
	db := session.Open(session.Options{})
	defer db.Close()
	sess := db.Session()
	runOnce(t, sess, `create function one(n int) returns text language python as 'return chr(n)';
		create function list(n int) returns text[] language python as 'return [chr(n)]';
		create function document(n int) returns jsonb language python as 'return [chr(n)]'`)
	for _, function := range []string{"one", "list", "document"} {
		for code, want := range map[int]string{0xe9: "é", 0xd800: "surrogates not allowed"} {
			if got := runOnce(t, sess, fmt.Sprintf("select %s(%d)", function, code)); !strings.Contains(got, want) {
				t.Errorf("%s(%#x): got %q, want %q", function, code, got, want)
			}
		}
	}
}
