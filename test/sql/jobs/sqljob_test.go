package jobs_test

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/file"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
	"github.com/sabot-stream/sabot/view"
)

func write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func start(t *testing.T, job *sabot.Job, allowLoss bool) error {
	_, err := run.Run(t.Context(), job, run.Options{Bucket: "state", Partitions: 2, UntilIdle: true, AllowStateLoss: allowLoss,
		Log: slog.New(slog.DiscardHandler), Notice: func(text string) { t.Log(text) }})
	return err
}

// expect compares the given columns of a view's rows, in sorted order.
func expect(t *testing.T, name, columns, want string) {
	t.Helper()
	if got, err := read(t, name, columns); got != want || err != nil {
		t.Fatalf("the view %s has %q and the error %v, want %q", name, got, err, want)
	}
}

func read(t *testing.T, name, columns string) (string, error) {
	t.Helper()
	views, err := open(t).Materialized()
	i := slices.IndexFunc(views, func(v *view.Materialized) bool { return v.Name == name })
	if i < 0 {
		t.Fatalf("there is no view %s: %v", name, err)
	}
	var rows []string
	for batch, err := range views[i].Scan(t.Context(), strings.Fields(columns)...) {
		if err != nil {
			return "", err
		}
		for row := range int(batch.NumRows()) {
			var values []string
			for _, column := range batch.Columns() {
				values = append(values, view.Text(column, row))
			}
			rows = append(rows, strings.Join(values, ","))
		}
	}
	slices.Sort(rows)
	return strings.Join(rows, " "), nil
}

func open(t *testing.T) *view.View {
	t.Helper()
	bucket, err := bucketurl.OpenExisting(t.Context(), "state")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { bucket.Close() })
	state, err := view.Open(t.Context(), bucket, "shop")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(state.Close)
	return state
}

func TestEditsKeepOtherViews(t *testing.T) {
	t.Chdir(t.TempDir())
	const table = "CREATE TABLE t WITH (connector = 'file', url = '*.csv', watch = '1s');\n"
	const sums = "CREATE MATERIALIZED VIEW sums AS SELECT k, sum(v)::int s FROM t GROUP BY k;\n"
	const more = `create materialized view a as select count(*) n from t;
		create materialized view big as select k from sums where s > 4;`
	write(t, "1.csv", "k,v\na,1\nb,2\n")
	write(t, "2.csv", "k,v\nb,5\n")
	play(t, table+sums)
	os.Remove("1.csv")
	write(t, "3.csv", "k,v\na,10\n")
	play(t, "create materialized view SUMS as\n select K, SUM( v )::int as s -- reformatted\n from t group by k;"+table)
	expect(t, "sums", "k s", "a,11 b,7")

	play(t, table+more+sums)
	expect(t, "sums", "k s", "a,11 b,7")
	expect(t, "a", "n", "2")
	expect(t, "big", "k", "a b")

	// The edited view has the same operators, whose state would be wrong for it.
	edited := table + more + strings.Replace(sums, "FROM t", "FROM t WHERE v < 10", 1)
	if err := start(t, sqljob.Parse("shop.sql", edited, nil), false); err == nil || !strings.Contains(err.Error(), "--allow-state-loss") {
		t.Fatalf("an edited view starts with the error %v", err)
	}
	if err := start(t, sqljob.Parse("shop.sql", edited, nil), true); err != nil {
		t.Fatal(err)
	}
	os.Remove("2.csv")
	write(t, "4.csv", "k,v\nb,1\n")
	play(t, edited)
	expect(t, "sums", "k s", "b,6")
	expect(t, "big", "k", "b")
	expect(t, "a", "n", "3")
}

func TestAnAppendingInsertCannotGainInputs(t *testing.T) {
	const job = `create table t with (connector = 'file', url = 't*.csv', watch = '1s');
		create table d with (connector = 'file', url = 'd*.csv', watch = '1s');
		create table unread with (connector = 'file', url = 'd*.csv', watch = '1s');
		create table o (v int) with (connector = 'file', url = 'o', format = 'csv');
		create table log with (connector = 'file', url = 'log', format = 'csv', changes = true);
		create materialized view a as select k, count(*) n from d group by k;
		insert into log select * from a;
		insert into o select v from t;`
	for _, c := range []struct{ was, now, refused string }{
		{"select v from t;", "select v from t; insert into o select 2 * v from t;", `rows of "t"`},
		{"from t;", "from t join d using (k);", `rows of "d"`},
		{"select * from a;", "select * from a union all select k, 2 * n from a;", `rows of "a"`},
		{"from t;", "from t join unread using (k);", ""},
		{"select v from t;", "select v + 1 from t where v > 0;", ""},
	} {
		t.Chdir(t.TempDir())
		write(t, "t1.csv", "k,v\na,1\n")
		write(t, "d1.csv", "k\na\n")
		if err := start(t, sqljob.Parse("shop.sql", job, nil), false); err != nil {
			t.Fatal(err)
		}
		err := start(t, sqljob.Parse("shop.sql", strings.Replace(job, c.was, c.now, 1), nil), true)
		if (err == nil) != (c.refused == "") || !strings.Contains(fmt.Sprint(err), c.refused) {
			t.Errorf("%s: got the error %v, want %q", c.now, err, c.refused)
		}
	}
}

func TestAFinishedJobNeedsNoInput(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "in.jsonl", `{"p": {"a": 1}}`+"\n")
	for range 2 {
		job := sqljob.Parse("shop.sql", "create materialized view v as select p->>'a' a from '${in}'", map[string]string{"in": "in.jsonl"})
		if _, err := run.Run(t.Context(), job, run.Options{Bucket: "state", Partitions: 2}); err != nil {
			t.Fatal(err)
		}
		expect(t, "v", "a", "1")
		os.Remove("in.jsonl")
	}
}

func TestSQLInAGoJob(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "in.csv", "k,v\na,1\nb,2\nb,3\n")
	if err := sqljob.Function("shout", func(s string) string { return strings.ToUpper(s) + "!" }); err != nil {
		t.Fatal(err)
	}
	job := sabot.NewJob("shop")
	script := sqljob.New(job)
	script.Table("t", job.Source("in", file.Source{URL: "in.csv"}).Filter(sabot.Col("v").Gt(0)))
	script.Table("large", script.Query("sums", "select shout(k) k, sum(v)::int s from t group by 1").Filter(sabot.Col("s").Gt(1)))
	script.Exec("more.sql", "create materialized view v as select * from large")
	if err := start(t, job, false); err != nil {
		t.Fatal(err)
	}
	expect(t, "v", "k s", "B!,5")
}

func TestErrorsHavePositions(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "in.csv", "k,v\na,1\n")
	const out = "create table o with (connector = 'file', url = 'out');\n"
	for text, want := range map[string]string{
		out + "insert into o select count(*) from 'in.csv'": "a.sql:2:1: the rows of this query can change",
		out + "insert into o select kk from 'in.csv'":       "a.sql:2:22: ",
		out + "select 1": "a.sql:2:1: the result of this query goes nowhere",
		out + "insert into o select * from '${missing}'":                              `a.sql:2:29: parameter "missing" is not defined`,
		out + "insert into o select 1; set max_bat = '1%'":                            `did you mean "max_bad"`,
		"create table o with (connector = 'file', uri = 'x'); insert into o select 1": `a.sql:1:42: file cannot have the key "uri"`,
		"create view v as table v; create materialized view m as table v":             "reads itself",
		"create materialized view m as table m":                                       "reads itself",
		out:                                                                           "the job has no result",
	} {
		if err := start(t, sqljob.Parse("a.sql", text, nil), false); sabot.KindOf(err) != sabot.Invalid || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want %q", text, err, want)
		}
	}
}

func TestAFlinkFunctionMustBeRegistered(t *testing.T) {
	const job = "create function twice as 'com.example.Twice'; create materialized view v as select twice(1)"
	if _, err := sqljob.Parse("shop.sql", job, nil).Plan(); err == nil || !strings.Contains(err.Error(), "sqljob.Function") {
		t.Fatalf("an unknown function gives the error %v", err)
	}
	if err := sqljob.Function("thrice", func(n int64) int64 { return 3 * n }); err != nil {
		t.Fatal(err)
	}
	if _, err := sqljob.Parse("shop.sql", strings.ReplaceAll(job, "twice", "thrice"), nil).Plan(); err != nil {
		t.Fatal(err)
	}
}

func TestChangeEventsWithOtherSpellingsAndConstraints(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "in.jsonl", `{"op": "c", "after": {"Id": 1, "madeAt": 1714606200000, "Tag": {"Name": "a"}}}
		{"op": "c", "after": {"Id": 2, "madeAt": 1714606200000, "Tag": {"Name": "b"}}}
		{"op": "c", "after": {"Id": 3, "Tag": {"Name": "c"}}}
		{"op": "u", "after": {"Id": 2, "Tag": {"Name": "b"}}}
`)
	const job = `set time zone 'Japan'; set max_bad = '100%'; set dead_letters.file.url = 'bad';
		create table t (id int primary key, madeat timestamptz not null, tag struct(name text))
			with (connector = 'file', url = 'in.jsonl', debezium = true);
		create materialized view v as select id, madeat::date::text d, tag.name from t`
	if err := start(t, sqljob.Parse("shop.sql", job, nil), false); err != nil {
		t.Fatal(err)
	}
	expect(t, "v", "id d name", "1,2024-05-02,a")
	if files, _ := filepath.Glob("bad/*.parquet"); len(files) == 0 {
		t.Error("there are no dead letters")
	}
}

func TestAComputedWatermarkOrdersWindowFunctions(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "in.csv", "ms,v\n2000,5\n1000,2\n3000,9\n")
	const job = `create table t (ms bigint, v int, at as to_timestamp(ms, 'ms'), watermark for at as at - interval '5s')
			with (connector = 'file', url = 'in.csv');
		create materialized view steps as select v - lag(v) over (order by at) step from t;
		create table o with (connector = 'file', url = 'o', format = 'csv');
		insert into o select * from steps` // refused if its rows could change
	if err := start(t, sqljob.Parse("shop.sql", job, nil), false); err != nil {
		t.Fatal(err)
	}
	expect(t, "steps", "step", "3 4 null")
}

// Planning asks a source only for its columns, so the start is the first to sample its records.
func TestAStartReportsTheErrorOfANewSource(t *testing.T) {
	t.Chdir(t.TempDir())
	const first = `create table t with (connector = 'file', url = '*.csv', watch = '1s');
		create materialized view a as select count(*) n from t;`
	const added = `create table e (id text primary key) with (connector = 'file', url = '*.jsonl', debezium = true);
		create materialized view b as table e;`
	write(t, "1.csv", "k\na\n")
	write(t, "1.jsonl", `{"op":"c","after":"{}","source":{"connector":"mongodb"}}`)
	for _, situation := range []string{"a new job", "an edit"} {
		err := start(t, sqljob.Parse("shop.sql", first+added, nil), false)
		if text := fmt.Sprint(err); !strings.Contains(text, `source "e" (`) || !strings.Contains(text, "ExtractNewDocumentState") {
			t.Errorf("%s fails with %v, want the error of the source e", situation, err)
		}
		play(t, first)
	}
}
