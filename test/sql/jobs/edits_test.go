package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

const (
	sales = "create table t with (connector = 'file', url = 't*.csv', watch = '1s');\n"
	sums  = "create materialized view sums as select k, sum(v) s, count(*) n from t where v > 0 and k <> 'x' group by k;\n"
)

func play(t *testing.T, text string) {
	t.Helper()
	if err := start(t, sqljob.Parse("shop.sql", text, nil, postgres.Connector()), false); err != nil {
		t.Fatal(err)
	}
}

// withExpiredInput runs a job over rows that its source then loses.
func withExpiredInput(t *testing.T, text string) {
	t.Chdir(t.TempDir())
	write(t, "t1.csv", "k,v\na,100\nb,50\n")
	play(t, text)
	if err := os.Remove("t1.csv"); err != nil {
		t.Fatal(err)
	}
	write(t, "t2.csv", "k,v\na,1\n")
}

func TestEditsThatComputeTheSameRowsKeepTheirState(t *testing.T) {
	const reader = "create materialized view top as select max(s) m from sums;"
	for name, c := range map[string]struct{ text, view, columns, want string }{
		"conditions swapped": {
			"create materialized view sums as select k, sum(v) s, count(*) n from t x where 'x' <> k and x.v > 0 group by 1;" + reader,
			"sums", "k s n", "a,101,2 b,50,1"},
		"names swapped": {
			strings.Replace(sums, "sum(v) s, count(*) n", "count(*) s, sum(v) n", 1) + strings.Replace(reader, "(s)", "(n)", 1),
			"sums", "k s n", "a,2,101 b,1,50"},
		"key dropped":  {strings.Replace(sums, "select k, ", "select ", 1) + reader, "sums", "s", "101 50"},
		"view renamed": {strings.ReplaceAll(sums+reader, "sums", "totals"), "totals", "k s", "a,101 b,50"},
	} {
		t.Run(name, func(t *testing.T) {
			withExpiredInput(t, sales+sums+reader)
			play(t, sales+c.text)
			expect(t, c.view, c.columns, c.want)
			expect(t, "top", "m", "101")
			play(t, sales+sums+reader)
			expect(t, "sums", "k s n", "a,101,2 b,50,1")
		})
	}
}

func TestAnAddedViewStartsFromStoredRows(t *testing.T) {
	const copied = "create materialized view copied as select k from t;"
	withExpiredInput(t, sales+sums+copied)
	const overall = "create materialized view overall as select sum(s) s from sums;"
	play(t, sales+sums+copied+overall)
	expect(t, "overall", "s", "151")

	// Neither changing it nor removing it loses anything.
	write(t, "t3.csv", "k,v\nb,2\n")
	play(t, sales+sums+copied+"create materialized view overall as select k, s from sums join copied using (k);")
	expect(t, "overall", "k s", "a,101 a,101 b,52 b,52")
	play(t, sales+sums+copied)
}

func TestALossNeedsConsent(t *testing.T) {
	const other = "create materialized view other as select count(*) n from t;"
	for name, text := range map[string]string{
		"changed": sales + other + strings.Replace(sums, "v > 0", "v > -1", 1),
		"removed": sales + other,
	} {
		t.Run(name, func(t *testing.T) {
			withExpiredInput(t, sales+sums+other)
			for range 2 { // whether or not the job has noticed the deletion
				err := start(t, sqljob.Parse("shop.sql", text, nil, postgres.Connector()), false)
				for _, want := range []string{`"sums"`, `source "t"`, "--allow-state-loss"} {
					if !strings.Contains(fmt.Sprint(err), want) {
						t.Fatalf("got the error %v, want one with %s", err, want)
					}
				}
				play(t, sales+sums+other)
			}
			if err := start(t, sqljob.Parse("shop.sql", text, nil, postgres.Connector()), true); err != nil {
				t.Fatal(err)
			}
			expect(t, "other", "n", "3")
		})
	}
}

// The value of the dropped column fails for a row, which would otherwise stay missing.
func TestDroppingAComputedColumnRebuildsItsView(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "t1.csv", "k,v\na,0\n"+strings.Repeat("b,1\n", 20))
	play(t, sales+"create materialized view v as select k, 1 / sum(v) r from t group by k")
	expect(t, "v", "k", "b")
	play(t, sales+"create materialized view v as select k from t group by k")
	expect(t, "v", "k", "a b")
}

func TestReadersNeverSeeHalfOfABuild(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "t1.csv", "k,v\n"+strings.Repeat("a,1\n", 2000))
	play(t, sales+sums)
	edited := sales + strings.Replace(sums, "sum(v)", "sum(2 * v)", 1) + "create materialized view added as select count(*) n from t"
	ctx, stop := context.WithCancel(t.Context())
	stopped := make(chan error)
	go func() {
		_, err := run.Run(ctx, sqljob.Parse("shop.sql", edited, nil, postgres.Connector()), run.Options{Bucket: "state", Rate: 50,
			Checkpoint: 10 * time.Millisecond, Log: slog.New(slog.DiscardHandler)})
		stopped <- err
	}()
	tier.Wait(t, "a part of the new rows to be committed", func() bool {
		sources := open(t).Manifest().Sources
		return sources[0].Name == "t.2" && sources[0].Splits[0].Rows > 0
	})
	stop()
	if err := <-stopped; !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	expect(t, "sums", "k s", "a,2000")
	if _, err := read(t, "added", "n"); sabot.KindOf(err) != sabot.Retry || !strings.Contains(err.Error(), "% done") {
		t.Errorf("reading the added view gives the error %v, want its progress", err)
	}
	play(t, edited)
	expect(t, "sums", "k s", "a,4000")
	expect(t, "added", "n", "2000")
	if build := open(t).Manifest().Build; build != nil {
		t.Errorf("the manifest still has the build %v", build)
	}
}

func TestAStatementKeepsThePlanOfItsFirstStart(t *testing.T) {
	const job = sales + `create materialized view v as select count(*) n
		from t a, t b, (values ('a')) c (k) where a.k = b.k and b.k = c.k`
	firstRun := func(disabled ...string) (fingerprint string) {
		t.Chdir(t.TempDir())
		write(t, "t1.csv", "k,v\na,1\nb,1\n")
		_, err := run.Run(t.Context(), sqljob.Parse("shop.sql", job, nil, postgres.Connector()), run.Options{Bucket: "state", Partitions: 2,
			UntilIdle: true, DisableRules: append(disabled, plan.DeltaJoinRule), Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		return open(t).Manifest().Fingerprint
	}
	optimized, plain := firstRun(), firstRun(plan.JoinOrderRule)
	if optimized == plain {
		t.Fatal("the rule has no effect on the query")
	}
	if err := os.Remove("t1.csv"); err != nil {
		t.Fatal(err)
	}
	write(t, "t2.csv", "k,v\na,1\n")
	play(t, job)
	expect(t, "v", "n", "4")
	if open(t).Manifest().Fingerprint != plain {
		t.Error("the job has other operators")
	}
}

func TestTheFirstSizesDecideThePlan(t *testing.T) {
	const job = `create table f (a int, b int) with (connector = 'file', url = 'f*.csv', watch = '1s');
		create table a (id int primary key) with (connector = 'file', url = 'a*.csv', watch = '1s');
		create table b (id int primary key, a int) with (connector = 'file', url = 'b*.csv', watch = '1s');
		create materialized view v as select count(*) n from f join b on f.b = b.id join a on b.a = a.id`
	dimension := func(from, to int) string {
		rows := "id,a\n"
		for id := from; id < to; id++ {
			rows += fmt.Sprint(id, ",1\n")
		}
		return rows
	}
	firstRun := func(facts, references int) (fingerprint string) {
		t.Chdir(t.TempDir())
		write(t, "f1.csv", "a,b\n"+strings.Repeat("1,1\n", facts))
		write(t, "a1.csv", "id\n1\n")
		write(t, "b1.csv", dimension(0, references))
		play(t, job)
		expect(t, "v", "n", fmt.Sprint(facts))
		return open(t).Manifest().Fingerprint
	}
	fewFacts, manyFacts := firstRun(1, 500), firstRun(500, 2)
	if fewFacts == manyFacts {
		t.Fatal("the sizes have no effect on the query")
	}
	write(t, "b2.csv", dimension(2, 5000))
	write(t, "f2.csv", "a,b\n1,4999\n")
	play(t, job)
	expect(t, "v", "n", "501")
	if open(t).Manifest().Fingerprint != manyFacts {
		t.Error("the job has other operators")
	}
}

// A window needs the event times of the view's rows, so it computes them again.
func TestAWindowOverAnEarlierView(t *testing.T) {
	t.Chdir(t.TempDir())
	const job = `create table t (at timestamptz, v int, watermark for at as at) with (connector = 'file', url = 't*.csv', watch = '1s');
		create materialized view large as select at, v from t where v > 1;`
	write(t, "t1.csv", "at,v\n2026-01-01T00:10:00Z,2\n2026-01-01T00:20:00Z,1\n2026-01-01T01:10:00Z,3\n")
	play(t, job)
	const added = `create materialized view hourly as select sum(v) s from tumble(large, at, interval '1 hour') group by window_start, window_end;
		create materialized view latest as select max(at) = '2026-01-01T02:10:00Z' is_new from large;`
	play(t, job+added)
	expect(t, "hourly", "s", "2 3")
	write(t, "t2.csv", "at,v\n2026-01-01T02:10:00Z,4\n")
	play(t, job+added)
	expect(t, "hourly", "s", "2 3 4")
	expect(t, "latest", "is_new", "true")
}

func TestColumnsAreDerivedFromStoredAggregates(t *testing.T) {
	tier.Integration(t)
	define := func(columns string) string {
		return fmt.Sprintf(`%screate materialized view v as select %s from t group by k having count(*) < 5;
			create materialized view all_keys as select %s from t having count(*) < 5;
			create materialized view reader as select count(*) n, sum(x) x from v;`, sales, columns,
			strings.TrimPrefix(columns, "k, "))
	}
	withExpiredInput(t, define("k, sum(v) / 10 x"))
	for _, c := range []struct{ columns, names, want, reader string }{
		{"k, sum(v) x", "k x", "a,101 b,50", "2,151"},
		{"k, sum(v) + 1 x, sum(v) s", "k x s", "a,102,101 b,51,50", "2,153"},
		{"k, 100 / (sum(v) - 50)::int x", "k x", "a,1", "1,1"}, // it fails for b
		{"k, 7 x", "k x", "a,7 b,7", "2,14"},
		{"k, (sum(v) * 2)::int x", "k x", "a,202 b,100", "2,302"},
	} {
		play(t, define(c.columns))
		expect(t, "v", c.names, c.want)
		expect(t, "reader", "n x", c.reader)
	}
	expect(t, "all_keys", "x", "302")

	// The count is stored for HAVING, but no maximum is.
	write(t, "t3.csv", "k,v\nb,1\n")
	text := strings.Replace(define("k, sum(v) x"), "k, sum(v) x", "upper(k) k, sum(v) * count(*) x", 1)
	play(t, text)
	expect(t, "v", "k x", "A,202 B,102")
	err := start(t, sqljob.Parse("shop.sql", define("k, max(v) x"), nil, postgres.Connector()), false)
	if !strings.Contains(fmt.Sprint(err), "--allow-state-loss") {
		t.Errorf("got the error %v, want a request for the flag", err)
	}
}

// The argument of the dropped aggregate fails for a row, which the other aggregate therefore lacks.
func TestDroppingAFailingAggregateRebuildsItsView(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "t1.csv", "k,v\na,0\n"+strings.Repeat("a,1\n", 20))
	play(t, sales+"create materialized view v as select k, count(*) n, sum(1 / v) r from t group by k")
	expect(t, "v", "n", "20")
	play(t, sales+"create materialized view v as select k, count(*) + 0 n from t group by k")
	expect(t, "v", "n", "21")
}

func TestAFileThatVanishesDuringABuildStopsIt(t *testing.T) {
	sales := strings.Replace(sales, "watch =", "order = 'name', watch =", 1) // the second file waits for the first
	edited := sales + strings.Replace(sums, "v > 0", "v > -1", 1)
	for name, next := range map[string]string{"resumed": edited, "rolled back": sales + sums} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			write(t, "t1.csv", "k,v\n"+strings.Repeat("a,1\n", 2000))
			write(t, "t2.csv", "k,v\nb,1\n")
			play(t, sales+sums)
			ctx, stop := context.WithCancel(t.Context())
			stopped := make(chan error)
			go func() {
				_, err := run.Run(ctx, sqljob.Parse("shop.sql", edited, nil, postgres.Connector()), run.Options{Bucket: "state", Rate: 50, Lanes: 1,
					Log: slog.New(slog.DiscardHandler)})
				stopped <- err
			}()
			tier.Wait(t, "the build to begin", func() bool { return open(t).Manifest().Build != nil })
			stop()
			if err := errors.Join(<-stopped, os.Remove("t2.csv")); !errors.Is(err, context.Canceled) {
				t.Fatal(err)
			}
			err := start(t, sqljob.Parse("shop.sql", next, nil, postgres.Connector()), false)
			if !strings.Contains(fmt.Sprint(err), "--allow-state-loss") {
				t.Fatalf("got the error %v, want a request for the flag", err)
			}
			expect(t, "sums", "k s", "a,2000 b,1")
			if err := start(t, sqljob.Parse("shop.sql", next, nil, postgres.Connector()), true); err != nil {
				t.Fatal(err)
			}
			expect(t, "sums", "k s", "a,2000")
		})
	}
}

// The version of a recent file says that it may still grow.
func TestAFileThatHasSettledIsNoLoss(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "t1.csv", "k,v\na,1\n")
	play(t, sales+sums)
	play(t, strings.Replace(sales, "watch =", "settle = '1ms', watch =", 1)+strings.Replace(sums, "sum(v)", "sum(2 * v)", 1))
	expect(t, "sums", "k s", "a,2")
}

func TestAScriptThatDoesNotCompileTakesNothingOver(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "t1.csv", "k,v\na,1\n")
	play(t, sales+sums)
	before := open(t).Manifest().Term
	defer launch(t, sales+sums, 0)()
	tier.Wait(t, "the job to lead", func() bool { return open(t).Manifest().Term > before })
	_, err := run.Run(t.Context(), sqljob.Parse("shop.sql", sales+strings.Replace(sums, "sum(v)", "sum(w)", 1), nil, postgres.Connector()),
		run.Options{Bucket: "state", TakeOver: true, Log: slog.New(slog.DiscardHandler)})
	if sabot.KindOf(err) != sabot.Invalid {
		t.Fatalf("got the error %v, want one about the column", err)
	}
	write(t, "t2.csv", "k,v\na,1\n")
	await(t, "sums", "k s", "a,2")
}

// A later revision infers the columns again, so its source may have other types than its twin.
func TestTwinSourcesKeepTheirOwnTypes(t *testing.T) {
	const (
		table = "create table t with (connector = 'file', url = 't*.jsonl', watch = '1s');"
		older = "create materialized view older as select v from t;"
		newer = "create materialized view newer as select v from t;"
	)
	for name, c := range map[string]struct{ first, later, older, newer string }{
		"another type":   {`1.5`, `2`, "1.5 2 2", "2 2"},
		"a wider struct": {`{"x":1}`, `{"x":2,"y":3}`, `{"x":1} {"x":2} {"x":2}`, `{"x":2,"y":3} {"x":2,"y":3}`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			write(t, "t1.jsonl", `{"v":`+c.first+"}\n")
			play(t, table+older)
			if err := os.Remove("t1.jsonl"); err != nil {
				t.Fatal(err)
			}
			for _, file := range []string{"t2.jsonl", "t3.jsonl"} {
				write(t, file, `{"v":`+c.later+`,"file":"`+file+"\"}\n")
				play(t, table+older+newer)
			}
			expect(t, "older", "v", c.older)
			expect(t, "newer", "v", c.newer)
		})
	}
}

// The view pairs takes over the aggregation of totals, together with its name. Later, totals is lowered again.
func TestAViewKeepsAnOperatorOfAnotherView(t *testing.T) {
	t.Chdir(t.TempDir())
	script := func(best, pairs string) string {
		return fmt.Sprintf(`create table orders with (connector = 'file', url = '*.csv', watch = '50ms');
			create materialized view best as %s;
			create materialized view pairs as %s;
			create materialized view totals as select k, sum(v) s from orders group by k;`, best, pairs)
	}
	const ofOrders, ofTotals = "select max(v) from orders", "select sum(s), count(*) from totals"
	const sums = "select sum(v) b, k::bigint a from orders group by k"
	write(t, "1.csv", "k,v\n1,10\n")
	play(t, script(ofOrders, "select s a, k::bigint b from totals"))
	play(t, script(ofTotals, "select k::bigint b, sum(v) a from orders group by k"))
	play(t, script(ofTotals, sums))
	play(t, script(ofOrders, sums))
	if err := os.Remove("1.csv"); err != nil { // no view can be built again
		t.Fatal(err)
	}
	for i, want := range []string{"11", "12", "13"} {
		write(t, fmt.Sprint(i+2, ".csv"), "k,v\n1,1\n")
		play(t, script(ofOrders, sums))
		expect(t, "pairs", "b", want)
		expect(t, "totals", "s", want)
	}
}
