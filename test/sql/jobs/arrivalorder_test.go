package jobs_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// The rows of each run arrive in the order of their ids, so a query that runs once can order by those.
func TestFunctionsAndPatternsInOrderOfArrivalOnlyAppend(t *testing.T) {
	for name, query := range map[string]string{
		"lag":  "select id, lag(v) over w a, sum(v) over w::int b, rank() over w c from t window w as (partition by k order by ORDER)",
		"lead": "select id, lead(v) over w a, max(v) over (w rows 2 preceding) b from t window w as (partition by k order by ORDER)",
		"nulls": "select id, last_value(nullif(v % 3, 0)) ignore nulls over w a, lag(nullif(v % 3, 0)) ignore nulls over w b " +
			"from t window w as (partition by k order by ORDER)",
		"no key": "select id, lag(v) over (order by ORDER) a, max(v) over (order by ORDER rows 2 preceding) b from t",
		"pattern": "select * from t match_recognize (partition by k order by ORDER measures x.id as id, count(*) as n " +
			"pattern (x y+) define y as v > prev(v))",
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			r := rand.New(rand.NewPCG(1, 2))
			script := "create table t (id int, k int, v int, p as proctime()) with (connector = 'file', url = 't*.csv');" + outTable +
				"insert into out " + strings.ReplaceAll(query, "ORDER", "p")
			const runs = 4
			for i := range runs {
				text := "id,k,v\n"
				for id := range 40 {
					text += fmt.Sprintf("%d,%d,%d\n", 40*i+id, r.IntN(5), r.IntN(10))
				}
				write(t, fmt.Sprintf("t%d.csv", i), text)
				options := run.Options{Bucket: "state", Partitions: 2, UntilIdle: i < runs-1}
				if _, err := run.Run(t.Context(), sqljob.Parse("shop.sql", script, nil), options); err != nil {
					t.Fatal(err)
				}
			}
			want := answer(t, "create view t as select id::int, k::int, v::int from 't*.csv';"+strings.ReplaceAll(query, "ORDER", "id"))
			if got := answer(t, "select * from 'out/*.parquet'"); !slices.Equal(got, want) || len(want) < 20 {
				t.Errorf("got  %q\nwant %q", got, want)
			}
		})
	}
}

func TestTheOrderOfArrivalEndsAtAnotherKey(t *testing.T) {
	t.Chdir(t.TempDir())
	writeEvents(t, 1, "10:00,1", "10:01,3", "10:02,1")
	const first = "(select distinct on (id) * from events order by id, proctime())"
	const view = eventsTable + "create materialized view v as select distinct on (id % 2) id from " + first + " order by id % 2, "
	refusal(t, view+"proctime()", "or order them by the WATERMARK column")
	play(t, view+"at")
	expect(t, "v", "id", "1")
}

func TestTheOrderOfArrivalEndsAtTheWatermark(t *testing.T) {
	t.Chdir(t.TempDir())
	writeEvents(t, 1, "10:30,1", "10:00,3", "13:00,5")
	const insert = eventsTable + outTable + `insert into out select distinct on (k) k, id from
		(select *, id % 2 k, lag(id) over (partition by id % 2 order by at) l from events) where l is distinct from 0 order by k, `
	refusal(t, insert+"proctime()", "or order them by the WATERMARK column")
	play(t, insert+"at")
	expectOut(t, "id", "3")
}

// The ids give the order of the input, and the values another one. Rows with one time span several files and
// runs, and the step before the query sends them through different lanes.
func TestEqualTimesKeepTheOrderOfTheInput(t *testing.T) {
	tier.Integration(t)
	const tables = `create table t (id int, k int, c int, v int, at timestamp, watermark for at as at - interval '1 minute')
			with (connector = 'file', url = 't*.csv', order = 'name', watch = '20ms');
		create table rates (c int primary key, rate int, at timestamp, watermark for at as at)
			with (connector = 'file', url = 'rates.jsonl', debezium = true);
		create table quotes (c int, rate int, at timestamp, watermark for at as at)
			with (connector = 'file', url = 'quotes.csv');
		create table fixed (c int, rate int) with (connector = 'file', url = 'fixed.csv');`
	steps := map[string]string{
		"source":   "select k, v, at from t",
		"as of":    "select k, v * rate v, t.at from t asof join quotes q on t.c = q.c and t.at >= q.at",
		"versions": "select k, v * rate v, t.at from t join rates for system_time as of t.at r using (c)",
		"lookup":   "select k, v * rate v, t.at from t join rates for system_time as of proctime() r using (c)",
		"fixed":    "select k, v * rate v, at from t join fixed using (c)",
		"over":     "select k, v * sign(row_number() over (partition by c order by at))::int v, at from t",
	}
	const view = "create materialized view %s with (emit = 'final') as "
	queries := map[string]struct{ job, once string }{
		"lags": {"select k, v a, lag(v) over (partition by k order by at) b from step",
			"select k, v a, lag(v) over (partition by k order by id) b from t"},
		"ends": {"select k, first(v) a, last(v) b from tumble(step, interval '1 minute') group by k, window_start",
			"select k, arg_min(v, id) a, arg_max(v, id) b from t group by k, at"},
		"lateness": {"select k, sum(v * n) a, 0 b from tumble(numbered, interval '1 minute', lateness => '1 minute') " +
			"group by k, window_start",
			"select k, sum(v * n) a, 0 b from (select *, row_number() over (partition by k order by id) n from t) group by k, at"},
	}
	for name, step := range steps {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			rates, quotes, fixed := "", "c,rate,at\n", "c,rate\n"
			for c := range 8 {
				rates += fmt.Sprintf(`{"op":"u","after":{"c":%d,"rate":1,"at":"2000-01-01T00:00:00"}}`+"\n", c)
				quotes, fixed = quotes+fmt.Sprintf("%d,1,2000-01-01\n", c), fixed+fmt.Sprintf("%d,1\n", c)
			}
			write(t, "rates.jsonl", rates)
			write(t, "quotes.csv", quotes)
			write(t, "fixed.csv", fixed)
			script := tables + "create view step as " + step +
				"; create view numbered as select *, row_number() over (partition by k order by at) n from step;"
			for name, query := range queries {
				script += fmt.Sprintf(view, name) + query.job + ";"
			}
			s, r := &checkedStart{T: t, bucket: mem.New()}, rand.New(rand.NewPCG(1, 2))
			const files, rows = 3, 30
			for file := range files {
				text := "id,k,c,v,at\n"
				for id := file * rows; id < (file+1)*rows; id++ {
					text += fmt.Sprintf("%d,%d,%d,%d,%s\n", id, r.IntN(3), r.IntN(8), 1+r.IntN(999), secondText(id/20*60))
				}
				write(t, fmt.Sprintf("t%d.csv", file), text)
				s.run(script, 2+file%2, 1, 0)
			}
			write(t, "t9.csv", "id,k,c,v,at\n-1,-1,0,1,2002-01-01\n-2,-1,0,1,2002-01-01\n") // they only move the watermark
			s.run(script, 2, 1, 0)
			for name, query := range queries {
				const rowsOf = "select string_agg(q::text, '' order by k, a, b) as x from (%s) q where k >= 0"
				want := answer(t, "create view t as select id::int, k::int, v::int, at from 't*.csv';"+fmt.Sprintf(rowsOf, query.once))
				expectRow(t, s.bucket, fmt.Sprintf(rowsOf, "select * from shop."+name), strings.TrimSpace(want[0]))
			}
		})
	}
}

// The edits add and remove the positions in the state of a join and of a window function, while rows wait there.
func TestStoredRowsSurviveAChangeOfTheirPositions(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "q.csv", "at,c\n1999-01-01T00:00:00Z,0\n")
	const script = eventsTable + outTable + `create table q (at timestamptz, c int, watermark for at as at)
			with (connector = 'file', url = 'q.csv');
		create view joined as select e.at, id, c from (select *, id * 0 c from events) e asof join q using (c, at);
		create view summed as select at, id, sum(id) over (partition by c order by at rows 1 preceding) s from joined;
		insert into out select `
	const plain, ordered = "s from summed", "min(s) over (partition by id order by at rows current row) s from summed"
	for i, query := range []string{plain, ordered, plain, plain} {
		writeEvents(t, i, fmt.Sprintf("1%d:00,%d", i, 1<<(2*i)), fmt.Sprintf("1%d:01,%d", i, 2<<(2*i)))
		play(t, script+query)
	}
	expectOut(t, "s", "1 12 24 3 48 6 96")
}
