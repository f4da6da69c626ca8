package aggfunc

import (
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
	"github.com/sabot-stream/sabot/objstate"
)

// oneGroup runs an aggregate over a column v, and stores its state after each change.
type oneGroup struct {
	t      *testing.T
	schema *arrow.Schema
	result arrow.DataType
	agg    aggregate
	acc    []objstate.Column
}

func newOneGroup(t *testing.T, a plan.Agg, typ arrow.DataType, ctx Context) *oneGroup {
	g := &oneGroup{t: t, result: ResultType(a, typ)}
	g.schema = arrow.NewSchema([]arrow.Field{{Name: "v", Type: typ, Nullable: true}}, nil)
	a.Column = "v"
	var err error
	if g.agg, err = newAggregate(a, g.schema, ctx); err != nil {
		t.Fatal(err)
	}
	for _, f := range g.agg.accumulators() {
		g.acc = append(g.acc, objstate.OneSlot(f))
	}
	keys := optest.NewDisk(t, []arrow.Field{{Type: types.Int64}}).Resume().Keys()
	if m := multisetOf(g.agg); m != nil {
		m.table = keys.Ordered(objstate.Spec{Name: "values", Schema: []arrow.Field{operator.CopiesColumn}})
	}
	if s, ok := g.agg.(*distinctSpellings); ok {
		s.values.table = keys.Entries(objstate.Spec{Name: "values", Schema: spellingsSchema()})
	}
	key := rowkey.AppendInt64(nil, 0)
	keys.Slots([]uint64{0}, rowkey.Column{Bytes: key, Offsets: []int32{0, int32(len(key))}}, nil, nil)
	return g
}

func (g *oneGroup) apply(sign int8, values ...string) *oneGroup {
	for _, text := range values {
		v, ok := types.Parse(g.schema.Field(0).Type, text)
		if !ok {
			g.t.Fatalf("cannot parse %q", text)
		}
		in := batch.NewBuilder(g.schema)
		in.Append(0, v)
		b := batch.New(g.schema, in.Build(), 1, nil)
		b.Signs = []int8{sign}
		g.agg.Bind(b)
		g.agg.update(g.acc, []int32{0}, []uint32{0})
		b.Release()
		for i := range g.acc {
			if c := &g.acc[i]; c.Object(0) != nil {
				c.Strings[0] = string(c.Object(0).Append(nil))
				c.DropObjects()
			}
		}
	}
	return g
}

func (g *oneGroup) want(situation, want string) {
	g.t.Helper()
	out := batch.NewBuilder(arrow.NewSchema([]arrow.Field{{Type: g.result, Nullable: true}}, nil))
	emitAll(g.agg, g.acc, []uint32{0}, out, 0)
	c, got := out.Build()[0], "null"
	defer c.Release()
	if c.IsValid(0) {
		got = types.Format(g.result, vector.ValueAt(c, 0))
	}
	if got != want {
		g.t.Errorf("%s: got %s, want %s", situation, got, want)
	}
}

// A result is PostgreSQL's, however its values were reached.
func TestResultsOfTypes(t *testing.T) {
	nines := strings.Repeat("9", 38)
	extras := map[string][]string{ // are inserted first, and retracted
		"numeric":        {"NaN", "0.000000000000000000000000000000000000000000001", "-Infinity", "1e60", "1.00000"},
		"int32":          {"-1", "0", "8"},
		"float64":        {"NaN", "1e300", "0.1"},
		"decimal(38, 0)": {nines, nines, "-1"},
	}
	const collated = `string collate "en-US-x-icu"`
	descending := []plan.Order{{Column: "v", Descending: true}}
	for _, c := range []struct {
		agg               plan.Agg
		typ, values, want string
	}{
		{plan.Agg{Func: plan.SumAgg}, "numeric", "1.5 2.250 0 -7", "-3.250"},
		{plan.Agg{Func: plan.SumAgg}, "numeric", "", "null"},
		{plan.Agg{Func: plan.SumAgg}, "numeric", "1e40 0.5 -1e40 1", "1.5"},
		{plan.Agg{Func: plan.SumAgg}, "numeric", "1 Infinity", "Infinity"},
		{plan.Agg{Func: plan.SumAgg}, "numeric", "-Infinity Infinity", "NaN"},
		{plan.Agg{Func: plan.SumAgg, Distinct: true}, "numeric", "1.50 1.500 1", "2.50"},
		{plan.Agg{Func: plan.SumAgg}, "decimal(10, 2)", "99999999.99 0.01", "100000000.00"},
		{plan.Agg{Func: plan.SumAgg}, "decimal(38, 0)", nines + " " + nines + " " + nines, "2" + nines[1:] + "7"},
		{plan.Agg{Func: plan.SumAgg}, "decimal(38, 0)", "-" + nines + " -" + nines, "-1" + nines[1:] + "8"},
		{plan.Agg{Func: plan.AvgAgg}, "numeric", "1 2", "1.5000000000000000"},
		{plan.Agg{Func: plan.VarSampAgg}, "numeric", "1 2 4", "2.3333333333333333"},
		{plan.Agg{Func: plan.VarSampAgg}, "numeric", "1", "null"},
		{plan.Agg{Func: plan.VarPopAgg}, "numeric", "1.50 1.5", "0"},
		{plan.Agg{Func: plan.VarPopAgg}, "numeric", "1 Infinity", "NaN"},
		{plan.Agg{Func: plan.VarPopAgg, Distinct: true}, "numeric", "-1 1 1", "1.00000000000000000000"},
		{plan.Agg{Func: plan.StdDevAgg}, "numeric", "1 2 4", "1.5275252316519467"},
		{plan.Agg{Func: plan.VarPopAgg}, "float64", "1700000000001 1700000000001 1700000000002", "0.2222222222222222"},
		{plan.Agg{Func: plan.RegrSXYAgg, By: "v"}, "float64", "1e15 1000000000000002", "2"},
		{plan.Agg{Func: plan.CorrAgg, By: "v"}, "float64", "1 1", "null"},
		{plan.Agg{Func: plan.CorrAgg, By: "v"}, "float64", "1 +Inf", "NaN"},
		{plan.Agg{Func: plan.BitAndAgg}, "int32", "-2 -3", "-4"},
		{plan.Agg{Func: plan.BitOrAgg}, "int32", "1 5", "5"},
		{plan.Agg{Func: plan.BitXorAgg}, "int32", "1 5 5 5", "4"},
		{plan.Agg{Func: plan.ModeAgg}, "numeric", "10 9.50 10 9.5 1", "9.5"},
		{plan.Agg{Func: plan.ModeAgg, OrderBy: descending}, "numeric", "10.0 9.50 10 9.5 1", "10"},
		{plan.Agg{Func: plan.MinAgg}, "numeric", "10 9.50 9.5 100", "9.5"},
		{plan.Agg{Func: plan.MaxAgg}, "numeric", "-10 -9.5 -9.50", "-9.50"},
		{plan.Agg{Func: plan.MinAgg}, collated, "Bob ann Émile", "ann"},
		{plan.Agg{Func: plan.MaxAgg}, "citext", "B a b", "b"},
		{plan.Agg{Func: plan.ArgMaxAgg, By: "v"}, collated, "Zoe ann Émile", "Zoe"},
		{plan.Agg{Func: plan.PercentileDiscAgg, Quantile: 0.5}, "numeric", "10 9.50 -1", "9.50"},
		{plan.Agg{Func: plan.PercentileContAgg, Quantile: 0.25}, "numeric", "10 9.50 -1", "4.25"},
		{plan.Agg{Func: plan.ArrayAgg}, "numeric", "10 9.50 -1", "[-1,9.50,10]"},
		{plan.Agg{Func: plan.ArrayAgg, OrderBy: descending}, collated, "Bob ann Zoe", `["Zoe","Bob","ann"]`},
		{plan.Agg{Func: plan.ArrayAgg, Distinct: true}, "citext", "b A B", `["A","B"]`},
		{plan.Agg{Func: plan.CollectAgg, Distinct: true}, "citext", "b A B", `["A","B"]`},
	} {
		t.Run(string(c.agg.Func)+" of "+c.values, func(t *testing.T) {
			typ, values := types.Named(c.typ), strings.Fields(c.values)
			newOneGroup(t, c.agg, typ, Context{}).apply(1, values...).want("group", c.want)

			window := Context{InWindow: true}
			half := len(values) / 2
			a := newOneGroup(t, c.agg, typ, window).apply(1, values[half:]...)
			b := newOneGroup(t, c.agg, typ, window).apply(1, values[:half]...)
			a.agg.merge(a.acc, 0, b.acc, 0)
			a.want("merged windows", c.want)

			if c.agg.Func == plan.ArrayAgg && c.agg.OrderBy == nil {
				return // a frame has an order of its own
			}
			changelog := newOneGroup(t, c.agg, typ, Context{Changelog: true})
			if multisetOf(changelog.agg) != nil {
				changelog.apply(1, slices.Concat(extras[c.typ], values)...).apply(-1, extras[c.typ]...).want("changelog", c.want)
			}
			frame := newOneGroup(t, c.agg, typ, Context{InWindow: true, InFrames: true, Changelog: true})
			frame.apply(1, slices.Concat(extras[c.typ], values)...).apply(-1, extras[c.typ]...).want("frame", c.want)
		})
	}
}
