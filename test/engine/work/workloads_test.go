package work

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/bench/harness/nexmarkgen"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/connectors/nexmark"
	"github.com/sabot-stream/sabot/examples/nexmark/queries"
	nexmarksql "github.com/sabot-stream/sabot/examples/nexmark/sql"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

func workloads(t *testing.T) []workload {
	events := t.TempDir()
	past := time.Date(1999, 1, 1, 0, 0, 0, 0, time.UTC) // virtual time starts in 2000
	source := nexmark.Source{Events: 200_000, Rate: 1000, Seed: 1, Start: past}
	if err := nexmarkgen.Generate(t.Context(), source, events, file.Parquet); err != nil {
		t.Fatal(err)
	}
	var all []workload
	for _, q := range []string{"q4", "q8", "q19", "q20"} {
		p := queries.Params{Query: q, EventsDir: events, Output: "out"}
		all = append(all, nexmarkQuery(q+"-go", queries.Job, p), nexmarkQuery(q+"-sql", nexmarksql.Job, p))
	}
	all = append(all, []workload{
		{"changing-join", changingJoin},
		star(1),
		star(32),
		{"idle-commit", idleCommit},
		{"wide-start", wideStart},
		firstBuild("many-groups", "select cents, count(*), sum(shop) from sales group by cents"),
		firstBuild("logarithm", "select sum(ln(cents + 1.5)) from sales"),
	}...)

	// A naive plan for any of these would read all sales of a shop for each change.
	for _, q := range []struct{ name, query string }{
		{"sum-of-join", "select area, sum(cents) from sales join shops on shops.id = shop group by area"},
		{"distinct", "select shop, count(distinct cents) from sales group by shop"},
		{"maximum", "select shop, max(cents) from sales group by shop"},
		{"median", "select shop, percentile_disc(0.5) within group (order by cents) from sales group by shop"},
		{"top", "select id from sales order by cents desc, id limit 5"},
		{"running-sum", "select id, sum(cents) over (partition by shop order by id) from sales"},
		{"above-mean", "select count(*) from sales where cents > (select avg(cents) from sales)"},
		{"above-shop-mean", "select id from sales qualify cents > avg(cents) over (partition by shop)"},
		{"none-larger", `select id from sales a
			where not exists (select from sales b where b.shop = a.shop and b.cents > a.cents)`},
	} {
		all = append(all, fewChanges(q.name, q.query), coldChanges(q.name+"-cold", q.query))
	}
	return all
}

func nexmarkQuery(name string, build func(queries.Params) *sabot.Job, p queries.Params) workload {
	return workload{name, func(t *testing.T, o run.Options, measure func(func())) {
		o.Checkpoint = 53 * time.Millisecond // about five batches
		job := build(p)
		measure(func() {
			if _, err := run.Run(t.Context(), job, o); err != nil {
				t.Fatal(err)
			}
		})
	}}
}

// changingJoin fills both tables of a join, and then updates them in turn.
func changingJoin(t *testing.T, o run.Options, measure func(func())) {
	j := start(t, o, "select sales.id, area, cents from sales join shops on shops.id = shop")
	measure(func() {
		for round := range 4 {
			j.upsert("shops", 0, 1000, func(id int) string { return shop(id + round) })
			j.upsert("sales", 2000*round, 8000, func(id int) string { return sale((id+round)%1000, id) })
		}
	})
}

// star fills a delta join of four tables. Small batches would multiply its allocations on many lanes.
func star(lanes int) workload {
	return workload{fmt.Sprintf("star-%d-lanes", lanes), func(t *testing.T, o run.Options, measure func(func())) {
		o.Lanes = lanes
		j := start(t, o, `select a.area a, b.area b, c.area c, sum(cents) from sales join shops a on a.id = shop
			join shops b on b.id = cents join shops c on c.id = sales.id group by 1, 2, 3`)
		const rows = 50_000
		j.upsert("shops", 0, rows, shop)
		measure(func() { j.upsert("sales", 0, rows, func(id int) string { return sale(7*id%rows, 11*id%rows) }) })
	}}
}

// idleCommit commits single rows beside many views that do not change.
func idleCommit(t *testing.T, o run.Options, measure func(func())) {
	views := []string{"select area, count(*) from shops group by area"}
	for i := range 50 {
		views = append(views, fmt.Sprintf("select cents %% %d as rest, count(*) from sales group by 1", i+2))
	}
	j := start(t, o, views...)
	j.upsert("sales", 0, 100, func(id int) string { return sale(0, id) })
	measure(func() {
		for id := range 20 {
			j.upsert("shops", id, 1, shop)
		}
	})
}

// wideStart plans and starts a join of many columns.
func wideStart(t *testing.T, o run.Options, measure func(func())) {
	var columns strings.Builder
	for i := range 400 {
		fmt.Fprintf(&columns, ", cents + %d as c%[1]d", i)
	}
	measure(func() {
		start(t, o, "select s.*, area from (select id, shop"+columns.String()+" from sales) s join shops on shops.id = shop")
	})
}

// firstBuild fills an empty view.
func firstBuild(name, query string) workload {
	return workload{name, func(t *testing.T, o run.Options, measure func(func())) {
		j := start(t, o, query)
		measure(func() { j.upsert("sales", 0, 20_000, func(id int) string { return sale(id%4, id) }) })
	}}
}

// fewChanges repeatedly lowers the largest sales in a large table that belongs to only four shops.
func fewChanges(name, query string) workload {
	return workload{name, func(t *testing.T, o run.Options, measure func(func())) {
		j := startWithSales(t, o, query)
		measure(func() {
			for round := 1; round <= 10; round++ {
				j.lowerLargestSales(round)
			}
			j.upsert("shops", 0, 1, func(int) string { return shop(1) })
		})
	}}
}

// coldChanges is one round of fewChanges after a restart, when the state is only in the bucket.
func coldChanges(name, query string) workload {
	return workload{name, func(t *testing.T, o run.Options, measure func(func())) {
		j := startWithSales(t, o, query)
		j.stop()
		measure(func() {
			j.resume()
			j.lowerLargestSales(1)
		})
	}}
}

const manySales = 20_000

func startWithSales(t *testing.T, o run.Options, query string) *runningJob {
	j := start(t, o, query, "select * from shops")
	j.upsert("shops", 0, 4, shop)
	j.upsert("sales", 0, manySales, func(id int) string { return sale(id%4, id) })
	return j
}

func (j *runningJob) lowerLargestSales(round int) {
	const changed = 8
	j.upsert("sales", manySales-changed*round, changed, func(id int) string { return sale(id%4, id/3) })
}

func shop(area int) string        { return fmt.Sprintf(`"area": "area %d"`, area%7) }
func sale(shop, cents int) string { return fmt.Sprintf(`"shop": %d, "cents": %d`, shop, cents) }

// A runningJob keeps views over the changing tables shops and sales.
type runningJob struct {
	t       *testing.T
	script  string
	options run.Options
	stop    func()

	files int
	rows  int64
}

// start runs a job with a view for each query, until the test ends.
func start(t *testing.T, o run.Options, views ...string) *runningJob {
	const options = "connector = 'file', debezium = true, watch = '307ms'"
	script := `
		create table shops (id int primary key, area text) with (url = 'shops/*.jsonl', ` + options + `);
		create table sales (id int primary key, shop int, cents int) with (url = 'sales/*.jsonl', ` + options + `);`
	for i, query := range views {
		script += fmt.Sprintf("create materialized view v%d as %s;", i, query)
	}
	if err := errors.Join(os.Mkdir("shops", 0o755), os.Mkdir("sales", 0o755)); err != nil {
		t.Fatal(err)
	}
	j := &runningJob{t: t, script: script, options: o}
	j.resume()
	return j
}

// resume runs the job from its last checkpoint, if it has one.
func (j *runningJob) resume() {
	t := j.t
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		got, err := run.Run(ctx, sqljob.Parse("work.sql", j.script, nil), j.options)
		if !errors.Is(err, context.Canceled) || got.RowsRead != j.rows || len(got.FailedResults) > 0 {
			t.Errorf("the job has read %d of %d rows: %v; failed results: %v", got.RowsRead, j.rows, err, got.FailedResults)
		}
	}()
	j.stop = func() {
		cancel()
		<-done
	}
	t.Cleanup(j.stop)
	settle()
}

// upsert writes n rows with consecutive ids, and lets the job commit them.
func (j *runningJob) upsert(table string, first, n int, members func(id int) string) {
	var events []byte
	for id := first; id < first+n; id++ {
		events = fmt.Appendf(events, `{"op": "u", "after": {"id": %d, %s}}`+"\n", id, members(id))
	}
	j.files++
	j.rows += int64(n)
	path := fmt.Sprintf("%s/%03d.jsonl", table, j.files)
	if err := errors.Join(os.WriteFile(path, events, 0o644), os.Chtimes(path, time.Now(), time.Now())); err != nil {
		j.t.Fatal(err)
	}
	settle()
}

// settle advances virtual time far enough for the job to find, read and commit a file.
func settle() {
	time.Sleep(3*time.Second + time.Microsecond)
	synctest.Wait()
}
