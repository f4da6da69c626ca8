package recovery

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/internal/web"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/view"
)

// newChanging declares tables, given as "name (columns)", each with the key id.
func newChanging(t *testing.T, statements string, tables ...string) *runtest.Workspace {
	c := runtest.NewWorkspace(t, "", nil)
	c.Text = ""
	for _, table := range tables {
		name, _, _ := strings.Cut(table, " ")
		c.Text += fmt.Sprintf("create table %s with (connector = 'file', url = 'DIR/%s/*.jsonl', watch = '1s', "+
			"debezium = true, key = array['id']);\n", table, name)
		c.Put(name+"/0.jsonl", "")
	}
	c.Text += statements + "\nset job = 'j';\n"
	return c
}

// numbered returns a row for each number from first to last, which replaces each # in the pattern.
func numbered(pattern string, first, last int) (rows []string) {
	for i := first; i <= last; i++ {
		rows = append(rows, strings.ReplaceAll(pattern, "#", fmt.Sprint(i)))
	}
	return rows
}

const (
	stockTable = "stock (id int, cents int, units int)"
	perUnit    = "create materialized view v as select id, cents / units as c from stock;"
)

// Checkpoints fall between the orders and their lines, but the job is still catching up then.
func TestRowsThatAwaitTheirPartnersDoNotFail(t *testing.T) {
	c := newChanging(t, `create materialized view v as
		select id, cents / (select count(*) from lines where ord = orders.id) as c from orders;`,
		"orders (id int, cents int)", "lines (id int, ord int)")
	c.Upsert("orders", numbered(`"id": #, "cents": 100`, 1, 1200)...)
	c.Upsert("lines", numbered(`"id": #, "ord": #`, 1200, 1200)...)
	c.Upsert("lines", numbered(`"id": 9#, "ord": #`, 1, 1199)...)
	err := c.Turn(func(o *run.Options) { o.Rate, o.Checkpoint, o.FailOnBadRecord = 8000, 10*time.Millisecond, true })
	if err != nil {
		t.Fatal(err)
	}
	c.WantView("v", 1200, 0, "")
	c.WantLetters(0, 0)
}

func TestRepairEndsAFailure(t *testing.T) {
	c := newChanging(t, perUnit+"set dead_letters.file.url = 'DIR/dead'; set dead_letters.file.format = 'jsonl';", stockTable)
	c.Upsert("stock", `"id": 1, "cents": 5, "units": 0`, `"id": 2, "cents": 5, "units": 0`, `"id": 3, "cents": 5, "units": 1`)
	c.Expect("run --until-idle", 0, "fails on 2 current rows")
	c.WantView("v", 1, 2, "division by zero")
	c.WantLetters(2, 0)

	c.Upsert("stock", `"id": 1, "cents": 5, "units": 1`)
	c.MustTurn()
	c.WantView("v", 2, 1, "division by zero")
	c.WantLetters(1, 1)
	if out := c.Expect("dead-letters ls", 0, `key {"id":2}`, "Repaired, or ended by an edit: 1 earlier failure"); strings.Contains(out, `"id":1`) {
		t.Errorf("the repaired row is listed as failing:\n%s", out)
	}
	id := strings.Fields(c.Expect("dead-letters ls --repaired", 0, `key {"id":1}`))[5]
	c.Expect("dead-letters show "+id, 0, "state: repaired")

	// The same row fails again, and the other is deleted.
	c.Upsert("stock", `"id": 1, "cents": 5, "units": 0`)
	c.Delete("stock", 2)
	c.MustTurn()
	c.WantLetters(1, 2)
	c.Expect("dead-letters ls", 0, `key {"id":1}`)

	c.Delete("stock", 1)
	c.MustTurn()
	c.WantView("v", 1, 0, "")
	c.WantLetters(0, 3)
	if published := c.Lines("dead"); len(published) != 3 {
		t.Errorf("the sink of dead letters has %q, want the three failures and no repair", published)
	}
}

func TestFailureOfAGlobalAggregateShowsNoInternalKey(t *testing.T) {
	c := newChanging(t, "create materialized view v as select sum(cents) / sum(units) as c from stock;", stockTable)
	c.Upsert("stock", `"id": 1, "cents": 5, "units": 0`)
	c.MustTurn()
	if out := c.Expect("dead-letters ls", 0, "the only group"); strings.Contains(out, "_all") {
		t.Errorf("the list shows the planner's key:\n%s", out)
	}
}

func TestMaxBadCountsTheRowsThatFailNow(t *testing.T) {
	const good, bad = `"id": #, "cents": 5, "units": 1`, `"id": #, "cents": 5, "units": 0`
	c := newChanging(t, perUnit, stockTable)
	c.Upsert("stock", append(numbered(bad, 1, 90), numbered(good, 91, 1000)...)...)
	c.Upsert("stock", numbered(`"id": 1, "cents": #, "units": 0`, 1, 500)...) // one busy row
	c.MustTurn()
	c.WantView("v", 910, 90, "division by zero")

	c.Upsert("stock", numbered(bad, 91, 200)...)
	for range 2 {
		err := c.Turn(nil)
		if want := "200 of the 1000 current rows"; err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("got the error %v, want %q", err, want)
		}
		c.WantView("v", 910, 90, "division by zero")
	}

	// The remedy works even if checkpoints fall between the damage and its repair.
	c.Upsert("stock", numbered(good, 1001, 1400)...)
	c.Upsert("stock", numbered(good, 1, 200)...)
	if err := c.Turn(func(o *run.Options) { o.Rate, o.Checkpoint = 2000, 10*time.Millisecond }); err != nil {
		t.Fatal(err)
	}
	c.WantView("v", 1400, 0, "")
	c.WantLetters(0, 90)
}

func TestOnBadRecordFailStopsAtACommittedFailure(t *testing.T) {
	c := newChanging(t, perUnit, stockTable)
	strict := func(o *run.Options) { o.FailOnBadRecord = true }
	c.Upsert("stock", `"id": 1, "cents": 5, "units": 0`)
	if err := c.Turn(strict); err == nil || !strings.Contains(err.Error(), `key {"id":1}`) {
		t.Fatalf("got the error %v, want one that names the row", err)
	}
	c.Upsert("stock", `"id": 1, "cents": 5, "units": 1`)
	if err := c.Turn(strict); err != nil {
		t.Fatal(err)
	}
	c.WantView("v", 1, 0, "")
}

// The pair fails when its second row arrives, and the failure ends with the retraction of the first.
func TestFailureOfAJoinCondition(t *testing.T) {
	c := newChanging(t, "create materialized view v as select a.id from a join b on a.id = b.id and 10 / (a.n - b.n) > 0;",
		"a (id int, n int)", "b (id int, n int)")
	c.Upsert("a", `"id": 1, "n": 3`)
	c.MustTurn()
	c.Upsert("b", `"id": 1, "n": 3`)
	c.MustTurn()
	c.WantLetters(1, 0)
	c.Upsert("a", `"id": 1, "n": 4`, `"id": 2, "n": 7`)
	c.Upsert("b", `"id": 2, "n": 7`)
	c.MustTurn()
	c.WantView("v", 1, 1, "division by zero")
	c.WantLetters(1, 1)
}

func TestOverflowedSumRecovers(t *testing.T) {
	for _, sum := range []struct{ name, column, call, large string }{
		{"distinct", "int", "sum(distinct (x - id) * interval '1 month')", "2000000000"},
		{"float", "float8", "sum(x)", "1e308"},
		{"mean of floats", "float8", "avg(x)", "1e308"},
		{"variance", "float8", "var_pop(x * id)", "1e200"},
		{"interval", "int", "sum(x * interval '1 month')", "2000000000"},
	} {
		t.Run(sum.name, func(t *testing.T) {
			c := newChanging(t, "create materialized view v as select g, "+sum.call+" as s from t group by g;",
				"t (id int, g int, x "+sum.column+")")
			large := `"id": #, "g": 1, "x": ` + sum.large
			c.Upsert("t", append(numbered(large, 1, 1), `"id": 9, "g": 2, "x": 10`)...)
			c.MustTurn()
			c.WantView("v", 2, 0, "")
			// Four values wrap around the accumulator, and land within its range again.
			for last := 2; last <= 4; last++ {
				c.Upsert("t", numbered(large, last, last)...)
				c.MustTurn()
				c.WantView("v", 1, 1, "overflows")
			}
			c.WantLetters(1, 0)
			for id := 2; id <= 4; id++ {
				c.Delete("t", id)
			}
			c.MustTurn()
			c.WantView("v", 2, 0, "")
			c.WantLetters(0, 1)
		})
	}
}

func TestReplayEndsTheOmission(t *testing.T) {
	c := newChanging(t, `create table t (n int) with (connector = 'file', url = 'DIR/*.csv', watch = '1s', csv.null = 'NULL');
		create materialized view v as select n from t;`)
	c.Put("1.csv", "n\n1\nNA\n")
	c.MustTurn()
	c.WantView("v", 1, 1, "NA")
	c.Edit("'NULL'", "'NA'")
	c.Expect("dead-letters replay", 0, "Replayed 1 record")
	c.WantView("v", 2, 0, "")
}

func TestFailuresFollowEdits(t *testing.T) {
	c := newChanging(t, perUnit, stockTable)
	c.Upsert("stock", `"id": 1, "cents": 5, "units": 0`, `"id": 2, "cents": 5, "units": 0`)
	c.MustTurn()
	c.WantLetters(2, 0)

	// A rebuild finds the same failures again, without retracting the old ones.
	c.Expect("run --until-idle --allow-state-loss --resnapshot stock", 0)
	c.WantLetters(2, 2)

	c.Text += "create materialized view w as select cents from stock;"
	c.Upsert("stock", `"id": 1, "cents": 5, "units": 1`)
	c.MustTurn()
	c.WantView("v", 1, 1, "division by zero")
	c.WantView("w", 2, 0, "")
	c.WantLetters(1, 3)

	c.Edit("cents / units", "cents / nullif(units, 0)")
	c.Expect("run --until-idle --allow-state-loss", 0)
	c.WantView("v", 2, 0, "")
	c.WantLetters(0, 4)
}

// Each operator that accepts a changelog appears in one of these queries.
func TestStateFollowsTheCurrentRows(t *testing.T) {
	tier.Integration(t)
	queries := map[string]string{
		"clock":          "select id from t where at > now() - interval '30 days' and at < now() + interval '1 day'",
		"future":         "select id from t where at + interval '1 year' < now()",
		"groups":         "select x, count(*) as n from t group by x",
		"aggregates":     "select sum(x) as a, min(x) as b, count(distinct x) as c, max(s) as d, avg(x::float8) as e from t",
		"lists":          "select array_agg(x order by x) as a, percentile_disc(0.5) within group (order by x) as b from t",
		"distinct":       "select distinct x, s from t",
		"inner_join":     "select a.id from t a join t b on a.x = b.x",
		"full_join":      "select a.id from t a full join t b on a.x = b.x + 1",
		"anti_join":      "select id from t a where not exists (select from t b where b.x = a.x + 1)",
		"top":            "select x from t order by x desc limit 3",
		"top_by_key":     "select distinct on (x) x, id from t order by x, id",
		"over":           "select sum(x) over (order by x rows 1 preceding) as a, lag(s) over (partition by x order by id) as b from t",
		"set_operations": "select x from t except all select x + 1 from t union select id from t",
		"unnest":         "select unnest(array[x, id]) as y from t",
		"failures":       "select x / (id - 1) as y from t",
	}
	var statements strings.Builder
	for name, query := range queries {
		fmt.Fprintf(&statements, "create materialized view v_%s as %s;\n", name, query)
	}
	statements.WriteString(`create table totals with (connector = 'file', url = 'DIR/totals', changes = true);
		insert into totals select id, x from t;
		create table last with (connector = 'file', url = 'DIR/last', final = true);
		insert into last select x from t;`)
	c := newChanging(t, statements.String(), "t (id int, x int, s text, at timestamptz)")
	version, start := 1000, time.Now().UTC()
	update := func(n int) {
		var rows []string
		for range n {
			version++
			at := start.Add(time.Duration(version) * time.Millisecond).Format(time.RFC3339Nano)
			rows = append(rows, fmt.Sprintf(`"id": %d, "x": %d, "s": "s%[2]d", "at": %q`, version%10, version, at))
		}
		c.Upsert("t", rows...)
		if err := c.Turn(func(o *run.Options) { o.Partitions = 2 }); err != nil {
			t.Fatal(err)
		}
	}
	update(10)
	before := liveRows(t, c.Store())
	for range 4 {
		update(2500)
	}
	for table, rows := range liveRows(t, c.Store()) {
		if rows > before[table] {
			t.Errorf("table %s has grown from %d to %d rows", table, before[table], rows)
		}
	}
	// Rows that no query shows, and values that grow, would still take space. Each run has added a segment.
	manifest, _, _ := runtest.ListFailures(t, c.Store(), "j")
	for table, size := range checkpoint.TableSizes(manifest) {
		if size.Rows > 400 || size.Bytes > 64<<10 {
			t.Errorf("table %s stores %d rows in %d bytes", table, size.Rows, size.Bytes)
		}
	}
	if len(before) < 25 {
		t.Errorf("%d tables prove little", len(before))
	}
}

// liveRows counts the rows of each state table of job j.
func liveRows(t *testing.T, b objstore.Bucket) map[string]int {
	v, err := view.Open(t.Context(), b, "j")
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	rows := map[string]int{}
	for _, table := range v.Tables() {
		rows[table.Name] = 0
		for _, err := range v.Scan(t.Context(), table.Name) {
			if err != nil {
				t.Fatal(err)
			}
			rows[table.Name]++
		}
	}
	return rows
}

// The new view is filled from the stored rows of the table, without a lane.
func TestABackfilledViewCountsItsFailures(t *testing.T) {
	c := newChanging(t, "")
	c.Text = `job: j
sources: {stock: {file: {url: DIR/stock/*.jsonl, watch: 1s, debezium: true, key: [id], columns: {id: int64, units: int64}}}}
operators: {ratios: {from: stock, select: {r: 10 % units}}}
views: {all: {from: stock}}`
	withRatios := strings.Replace(c.Text, "{all:", "{v: {from: ratios}, all:", 1)
	c.Edit("operators: {ratios: {from: stock, select: {r: 10 % units}}}\n", "")
	c.Upsert("stock", `"id": 1, "units": 0`, `"id": 2, "units": 3`)
	c.MustTurn()

	c.Text = withRatios
	c.MustTurn()
	c.WantView("v", 1, 1, "division by zero")
	c.Expect("dead-letters ls", 0, `key {"id":1}`)
	c.Upsert("stock", `"id": 1, "units": 4`)
	c.MustTurn()
	c.WantView("v", 2, 0, "")
	c.WantLetters(0, 1)
}

func TestThePageSeparatesFailingRowsFromRepairs(t *testing.T) {
	c := newChanging(t, perUnit, stockTable)
	c.Upsert("stock", numbered(`"id": #, "cents": 5, "units": 0`, 1, 3)...)
	c.MustTurn()
	c.Delete("stock", 1)
	c.MustTurn()
	var got web.DeadLetters
	getFromPage(t, c.Store(), "j/dead-letters", &got)
	if got.Total != 0 || len(got.Failing) != 1 || len(got.Repaired) != 1 {
		t.Fatalf("got %+v, want one group of failing rows and one of repairs", got)
	}
	if g := got.Failing[0]; g.Count != 2 || len(g.Newest) != 2 || g.Reason != "division by zero" {
		t.Errorf("the failing rows are %+v", g)
	}
	if g := got.Repaired[0]; g.Count != 1 || !strings.Contains(g.Newest[0].Record, `{"id":1}`) {
		t.Errorf("the repairs are %+v", g)
	}
}
