package operators_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/codec/changecodec"
	"github.com/sabot-stream/sabot/internal/operators"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// editRig feeds rows to an aggregation. Their last column is the number of edits so far.
type editRig struct {
	optest.RowGenerator
	t     *testing.T
	node  *operator.Node
	kind  operator.Kind
	disk  *optest.Disk
	input *optest.Feed
	op    operator.Operator
	edits int64
	rows  []optest.Row
}

func (g *editRig) CurrentWatermark() base.Time { return base.NoTime }

func (g *editRig) Open() {
	var err error
	g.op, err = g.kind.Open(g.node, operator.Lane{Store: g.disk.Resume(), Now: func() time.Time { return time.Unix(0, 0) }})
	must(g.t, err)
}

func (g *editRig) Mark() func() {
	if f, ok := g.op.(operator.Flusher); ok {
		must(g.t, f.Flush(&optest.Discard{}))
	}
	rows := slices.Clone(g.rows)
	return func() { g.rows = slices.Clone(rows) }
}

func (g *editRig) Step(string) {
	rows := g.Rows()
	for i := range rows {
		rows[i].Vals = append(rows[i].Vals, g.edits)
	}
	g.rows = append(g.rows, rows...)
	must(g.t, g.op.Batch(0, g.input.Batch(rows, nil), &optest.Discard{}))
}

func (g *editRig) results() []string {
	g.Mark()
	if operators.CanScan(g.node.Spec) {
		return replayAll(g.t, g.op, g.disk).Text()
	}
	got := optest.NewTally(g.t, g.node.Out.Timed)
	must(g.t, g.op.Watermark(base.EndOfTime, got))
	return got.Text()
}

// editedAggregates returns every aggregate, including DISTINCT ones that share their sets.
func editedAggregates(in *arrow.Schema) []plan.Agg {
	aggs := optest.EveryAgg(in)
	for i, c := range in.Fields()[1:] {
		for k, filter := range []*plan.Expr{nil, new(plan.Col("i").Gt(0)), new(plan.Col("i").Lt(2))} {
			aggs = append(aggs, plan.Agg{Func: plan.CountAgg, Column: c.Name, Distinct: true, Filter: filter,
				Name: fmt.Sprint("kinds", i, "_", k)})
		}
		for _, f := range []plan.AggFunc{plan.PercentileDiscAgg, plan.ModeAgg, plan.ArrayAgg} {
			aggs = append(aggs, plan.Agg{Func: f, Column: c.Name, Quantile: 0.5, Name: fmt.Sprint(f, i)})
		}
	}
	for _, f := range []plan.AggFunc{plan.CorrAgg, plan.RegrCountAgg} {
		aggs = append(aggs, plan.Agg{Func: f, Column: "i", By: "i", Name: string(f)})
	}
	return append(aggs, plan.Agg{Func: plan.BitAndAgg, Column: "i", Name: "bits"})
}

// An added aggregate is like one whose filter has rejected all earlier rows, and a removed one has
// no effect on the others. Compactions merge the segments of all versions.
func TestAggregatesAreAddedAndRemoved(t *testing.T) {
	window := func(w plan.WindowSpec) func([]plan.Agg) plan.Spec {
		return func(aggs []plan.Agg) plan.Spec { w.Aggs = aggs; return w }
	}
	for name, specOf := range map[string]func([]plan.Agg) plan.Spec{
		"groups":   func(aggs []plan.Agg) plan.Spec { return plan.AggregateSpec{Aggs: aggs} },
		"tumbling": window(plan.WindowSpec{Kind: plan.TumblingWindow, Size: time.Hour, Slide: time.Hour}),
		"hopping":  window(plan.WindowSpec{Kind: plan.HoppingWindow, Size: 2 * time.Hour, Slide: time.Hour}),
		"sessions": window(plan.WindowSpec{Kind: plan.SessionWindow, Gap: time.Hour}),
		"count":    window(plan.WindowSpec{Kind: plan.CountWindow, Rows: 1 << 20}),
		"clock":    window(plan.WindowSpec{Kind: plan.ClockWindow, Size: time.Hour, Slide: time.Hour}),
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range optest.Seeds(10) {
				checkEdits(t, seed, specOf)
			}
		})
	}
}

func checkEdits(t *testing.T, seed uint64, specOf func([]plan.Agg) plan.Spec) {
	r := rand.New(rand.NewPCG(seed, 2))
	g := &editRig{RowGenerator: optest.NewRowGenerator(t, r), t: t}
	g.ExactFloats = true
	in := operator.RowType{Timed: true,
		Columns: arrow.NewSchema(append(g.Feed.Schema.Fields(), arrow.Field{Name: "edits", Type: types.Int64}), nil)}
	g.input, g.disk = optest.NewFeed(t, in.Columns, 0), optest.NewDisk(t, g.Feed.KeyFields())
	var aggs, model []plan.Agg
	var tables []*pb.Table
	for ; g.edits < 3; g.edits++ {
		for k := len(aggs) - 1; k >= 0; k-- {
			if r.IntN(3) == 0 {
				aggs, model = slices.Delete(aggs, k, k+1), slices.Delete(model, k, k+1)
			}
		}
		for k, a := range editedAggregates(g.Feed.Schema) {
			// DISTINCT aggregates come twice, so that a new one has the column and the filter of an old one.
			if (a.Distinct && g.edits > 1) || (!a.Distinct && (int64(k)+int64(seed))%3 != g.edits) {
				continue
			}
			a.Name = fmt.Sprint(a.Name, "_", g.edits)
			model = append(model, a.Where(plan.Col("edits").Ge(g.edits)))
			if g.edits > 0 {
				a.State = fmt.Sprintf("e%d-%d", g.edits, k)
			}
			aggs = append(aggs, a)
		}
		g.node, g.kind = bound(t, specOf(slices.Clone(aggs)), in)
		tables = checkTablesContinue(t, g.kind, g.node, tables)
		history := optest.NewHistory(r, g.disk, g)
		history.Run(fmt.Sprint("seed ", seed), 12)
		history.Commit()
		g.Step("")
		g.Mark()
		g.disk.Freeze(base.NoTime)()
		for k, name := range plan.StateNames(aggs) {
			aggs[k].State = name
		}
	}
	checkStateView(t, g, tables[0])
	want := &editRig{t: t, disk: optest.NewDisk(t, g.Feed.KeyFields())}
	want.node, want.kind = bound(t, specOf(model), in)
	want.Open()
	must(t, want.op.Batch(0, g.input.Batch(g.rows, nil), &optest.Discard{}))
	g.Open()
	results := want.results()
	if len(results) == 0 {
		t.Fatal("there are no results")
	}
	optest.Same(t, fmt.Sprint("seed ", seed), g.results(), results)
}

// With NullIfPartial, an added aggregate is null in exactly the windows that have earlier rows,
// even if these are compacted with later rows, or their session merges with a later one.
func TestAddedAggregatesAreNullInOpenWindows(t *testing.T) {
	for _, w := range []plan.WindowSpec{
		{Kind: plan.HoppingWindow, Size: 20 * time.Microsecond, Slide: 10 * time.Microsecond},
		{Kind: plan.SessionWindow, Gap: 5 * time.Microsecond},
		{Kind: plan.CountWindow, Rows: 1 << 20},
	} {
		t.Run(string(w.Kind), func(t *testing.T) {
			for seed := range optest.Seeds(10) {
				checkOpenWindows(t, seed, w)
			}
		})
	}
}

func checkOpenWindows(t *testing.T, seed uint64, w plan.WindowSpec) {
	r := rand.New(rand.NewPCG(seed, 3))
	g := &editRig{RowGenerator: optest.NewRowGenerator(t, r), t: t}
	in := operator.RowType{Timed: true,
		Columns: arrow.NewSchema(append(g.Feed.Schema.Fields(), arrow.Field{Name: "edits", Type: types.Int64}), nil)}
	g.input, g.disk = optest.NewFeed(t, in.Columns, 0), optest.NewDisk(t, g.Feed.KeyFields())
	w.Aggs = []plan.Agg{{Func: plan.MinAgg, Column: "edits", Name: "first"}}
	g.node, g.kind = bound(t, w, in)
	g.Open()
	g.Step("")
	g.Mark()
	g.disk.Freeze(base.NoTime)()

	g.edits++
	w.Aggs = append(w.Aggs, plan.Agg{Func: plan.MinAgg, Column: "edits", Name: "added", State: "e1", NullIfPartial: true})
	g.node, g.kind = bound(t, w, in)
	optest.NewHistory(r, g.disk, g).Run(fmt.Sprint("seed ", seed), 12)
	results := g.results()
	if len(results) == 0 {
		t.Fatal("there are no results")
	}
	for _, row := range results {
		if !strings.Contains(row, " 0 <nil>]") && !strings.Contains(row, " 1 1]") {
			t.Errorf("seed %d: got %s, want null exactly if the window has rows from before the edit", seed, row)
		}
	}
}

// checkStateView shows the committed rows of a table, as a query from outside the job does.
func checkStateView(t *testing.T, g *editRig, table *pb.Table) {
	view, err := g.kind.View(g.node.Spec, table)
	must(t, err)
	schema, err := operator.FieldsOf(table.Columns)
	must(t, err)
	shown := batch.NewBuilder(arrow.NewSchema(slices.Concat(view.Subkey, view.Values), nil))
	reader := g.disk.Resume().Reader(objstate.Spec{Name: table.Name, Schema: schema})
	stored := 0
	must(t, reader.Scan(func(_, suffix []byte, rows *segment.Rows, i int) error {
		stored++
		err := view.Rows.Show(shown, 0, suffix, rows, i, operator.Instant{Watermark: base.NoTime})
		if err != nil && strings.Contains(err.Error(), "too many values") { // a memory limit has moved them
			return nil
		}
		return err
	}))
	if stored == 0 {
		t.Error("the state view is empty")
	}
}

// checkTablesContinue returns the tables of n, which must be able to use the earlier ones with their names.
func checkTablesContinue(t *testing.T, kind operator.Kind, n *operator.Node, earlier []*pb.Table) []*pb.Table {
	t.Helper()
	tables, err := kind.Tables(n)
	must(t, err)
	for _, now := range tables {
		_, err := kind.View(n.Spec, now)
		must(t, err)
		if i := slices.IndexFunc(earlier, func(was *pb.Table) bool { return was.Name == now.Name }); i >= 0 {
			if why := operators.Incompatibility(earlier[i], now); why != "" {
				t.Errorf("table %s: %s", now.Name, why)
			}
		}
	}
	return tables
}

// schemaOf parses columns of the form name:type.
func schemaOf(columns string) *arrow.Schema {
	var fields []arrow.Field
	for _, c := range strings.Fields(columns) {
		name, typ, _ := strings.Cut(c, ":")
		fields = append(fields, arrow.Field{Name: name, Type: types.Named(typ), Nullable: !strings.HasPrefix(name, "!")})
	}
	return arrow.NewSchema(fields, nil)
}

func TestCapturedTableGainsAndLosesColumns(t *testing.T) {
	for _, limit := range []int64{0, 1} { // with a limit, scans read segments
		disk := optest.NewDisk(t, schemaOf("id:int64").Fields())
		disk.Bound(limit)
		var op operator.Operator
		var feed *optest.Feed
		var tables []*pb.Table
		start := func(columns string, stored ...plan.StoredField) {
			if op != nil {
				disk.Freeze(base.NoTime)()
			}
			feed = optest.NewFeed(t, schemaOf(columns+" "+changecodec.GapsColumn+":binary "+connectors.OpColumn+":utf8"), 0)
			n, kind := bound(t, plan.NormalizeSpec{Stored: stored}, operator.RowType{Columns: feed.Schema})
			tables = checkTablesContinue(t, kind, n, tables)
			var err error
			op, err = kind.Open(n, operator.Lane{Store: disk.Resume()})
			must(t, err)
		}
		lines := func(rows ...[]any) []string {
			var all []optest.Row
			for _, vals := range rows {
				all = append(all, optest.Row{Vals: vals})
			}
			return optest.TallyOf(t, all, false).Text()
		}
		send := func(changes int, vals ...any) {
			t.Helper()
			got := optest.NewTally(t, false)
			must(t, op.Batch(0, feed.Batch([]optest.Row{{Vals: vals}}, nil), got))
			if got.N != changes {
				t.Errorf("%v causes %d changes, want %d", vals, got.N, changes)
			}
		}
		one, two, zero := int64(1), int64(2), int64(0)
		start("id:int64 a:utf8 n:int32 b:utf8")
		send(1, one, "a", one, "b", nil, connectors.OpInsert)
		send(1, two, "a", two, "b", nil, connectors.OpInsert)

		stored := []plan.StoredField{{Name: "id", Type: "int64", Column: "id"}, {Name: "a", Type: "utf8"},
			{Name: "n", Type: "int32"}, {Name: "b", Type: "utf8", Column: "b"}}
		start("id:int64 b:utf8", stored...)
		send(0, one, "b", nil, connectors.OpUpdate)

		start("id:int64 c:utf8 !n:int64 b:utf8", append(stored,
			plan.StoredField{Name: "n.2", Type: "int64", Column: "!n"}, plan.StoredField{Name: "c", Type: "utf8", Column: "c"})...)
		optest.Same(t, "old rows", replayAll(t, op, disk).Text(), lines([]any{one, nil, nil, "b"}, []any{two, nil, nil, "b"}))
		send(2, one, nil, zero, "b", nil, connectors.OpUpdate)
		send(2, two, "c", two, nil, string(changecodec.EncodeGaps(connectors.Gaps{Omitted: []int{3}})), connectors.OpUpdate)
		send(0, two, "c", two, "b", nil, connectors.OpUpdate)
		optest.Same(t, "new rows", replayAll(t, op, disk).Text(), lines([]any{one, nil, zero, "b"}, []any{two, "c", two, "b"}))
	}
}

func TestIncompatibility(t *testing.T) {
	type version struct {
		columns string
		spec    plan.Spec
	}
	of := func(f plan.AggFunc, column string) plan.Spec {
		return plan.AggregateSpec{Aggs: []plan.Agg{{Func: f, Column: column, Name: "x"}}}
	}
	window := func(size time.Duration) plan.Spec {
		count := []plan.Agg{{Func: plan.CountAgg, Name: "x"}}
		return plan.WindowSpec{Kind: plan.TumblingWindow, Size: size, Slide: time.Hour, Aggs: count}
	}
	top := func(n int) plan.Spec { return plan.TopSpec{N: n, By: []plan.Order{{Column: "n"}}} }
	const narrow, wide, carried = "k:int32 n:int32", "k:int64 n:int64", plan.CarriedColumn + ":binary "
	view, arranged := plan.ViewSpec{}, plan.ArrangeSpec{}
	for _, c := range []struct {
		was, now version
		want     string
	}{
		{version{narrow, of(plan.MinAgg, "n")}, version{"id:int64 m:int64", of(plan.MinAgg, "m")}, ""},
		{version{wide, of(plan.SumAgg, "n")}, version{narrow, of(plan.SumAgg, "n")}, "its key was k bigint and is k integer"},
		{version{wide, of(plan.SumAgg, "n")}, version{"k:int64 n:int32", of(plan.SumAgg, "n")}, ""},
		{version{wide, of(plan.MinAgg, "n")}, version{"k:int64 n:int32", of(plan.MinAgg, "n")},
			"its aggregate was min of n bigint and is min of n integer"},
		{version{wide, of(plan.MinAgg, "n")}, version{wide, of(plan.MaxAgg, "n")},
			"its aggregate was min of n bigint and is max of n bigint"},
		{version{wide, of(plan.SumAgg, "n")}, version{"k:int64 n:float64", of(plan.SumAgg, "n")},
			"its aggregate was sum of n bigint and is sum of n double precision"},
		{version{wide, window(time.Hour)}, version{wide, window(2 * time.Hour)}, "its size was 1h0m0s and is 2h0m0s"},
		{version{wide, window(time.Hour)}, version{wide, view}, "it belonged to another kind of operator"},
		{version{wide, top(2)}, version{wide, top(3)}, "its rows was 2 and is 3"},
		{version{narrow, view}, version{wide, view}, ""},
		{version{wide, view}, version{"k:int64 n:float64", view}, "column n was bigint and is double precision"},
		{version{wide, view}, version{"k:int64", view}, "its values were k bigint, n bigint and are k bigint"},
		{version{wide + " s:utf8", view}, version{"k:int64 s:utf8 n:int64", view}, "its column order was k, n, s and is k, s, n"},
		{version{carried + narrow, arranged}, version{carried + wide, arranged}, ""},
		{version{carried + wide, arranged}, version{carried + "n:int64 k:int64", arranged},
			"its values were k bigint, n bigint and are n bigint, k bigint"},
	} {
		table := func(v version) *pb.Table {
			n, kind := bound(t, v.spec, operator.RowType{Columns: schemaOf(v.columns), Timed: true})
			return checkTablesContinue(t, kind, n, nil)[0]
		}
		if got := operators.Incompatibility(table(c.was), table(c.now)); got != c.want {
			t.Errorf("from %+v to %+v: %q, want %q", c.was, c.now, got, c.want)
		}
	}
}

// A sorted table stores fingerprints although its input is still append-only.
func TestIncompatibilityOfFingerprints(t *testing.T) {
	sorted := &pb.Term{Name: "sort order", Value: "n"}
	for want, terms := range map[string][]*pb.Term{
		"its input was append-only and is a changelog": {rowstore.Fingerprinted()},
		"the join now compares its inputs with < or >": {sorted, rowstore.Fingerprinted()},
	} {
		if got := operators.Incompatibility(&pb.Table{}, &pb.Table{Terms: terms}); got != want {
			t.Errorf("with the terms %v: %q, want %q", terms, got, want)
		}
	}
}
