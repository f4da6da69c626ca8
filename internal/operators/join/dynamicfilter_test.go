package join

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
	"github.com/sabot-stream/sabot/objstate"
)

// netOutput sums the signs of the rows that a join emits, and of its failures.
type netOutput struct {
	operator.Collector
	net     map[string]int64
	emitted int
}

func (o *netOutput) add(prefix string, b *batch.Batch, i int) {
	for _, c := range b.Cols {
		prefix += fmt.Sprint(" ", optest.PlainValue(c, i))
	}
	o.net[prefix] += operator.SignAt(b.Signs, int32(i))
	if o.net[prefix] == 0 {
		delete(o.net, prefix)
	}
}

func (o *netOutput) Emit(b *batch.Batch) error {
	defer b.Release()
	o.emitted += b.Len()
	return operator.Each(b, func(i int32) error {
		o.add("row", b, int(i))
		return nil
	})
}

func (o *netOutput) Dead(b *batch.Batch, i int, _ error) error {
	o.add("failure", b, i)
	return nil
}

// untimedRig runs a join without event times. Its oracle is a new unsorted join over the rows that
// are present.
type untimedRig struct {
	t       *testing.T
	r       *rand.Rand
	disk    *optest.Disk
	node    *operator.Node
	feeds   [2]*optest.Feed
	op      operator.Operator
	present [2][][]any
	out     netOutput
}

func newUntimedRig(t *testing.T, r *rand.Rand, s *plan.JoinSpec, valueTypes [2]arrow.DataType) *untimedRig {
	g := &untimedRig{t: t, r: r, out: netOutput{net: map[string]int64{}}}
	g.node = &operator.Node{Spec: &plan.Node{Kind: plan.KindJoin, Name: "join", Join: s, Inputs: []int{0, 1}}}
	for i, typ := range valueTypes {
		in := operator.RowType{Key: []string{"k"}, Columns: arrow.NewSchema([]arrow.Field{
			{Name: "k", Type: types.Int64}, {Name: "x", Type: typ, Nullable: true}, {Name: "y", Type: typ, Nullable: true},
		}, nil)}
		in.All, in.Changelog = in.Names(), s.Names[i] == s.DynamicFilter || r.IntN(3) > 0
		g.node.In, g.feeds[i] = append(g.node.In, in), optest.NewFeed(t, in.Columns, 0)
	}
	var err error
	if g.node.Out, err = (Kind{}).Bind(g.node.Spec, g.node.In); err != nil {
		t.Fatal(err)
	}
	g.disk = optest.NewDisk(t, g.node.In[0].KeyFields())
	return g
}

func (g *untimedRig) open(n *operator.Node, disk *optest.Disk) operator.Operator {
	op, err := Kind{}.Open(n, operator.Lane{Store: disk.Resume(), Now: time.Now})
	if err != nil {
		g.t.Fatal(err)
	}
	return op
}

func (g *untimedRig) Open() { g.op = g.open(g.node, g.disk) }

func (g *untimedRig) Mark() (back func()) {
	present, net := [2][][]any{slices.Clone(g.present[0]), slices.Clone(g.present[1])}, maps.Clone(g.out.net)
	return func() {
		g.present, g.out.net = [2][][]any{slices.Clone(present[0]), slices.Clone(present[1])}, maps.Clone(net)
	}
}

func (g *untimedRig) CurrentWatermark() base.Time { return base.NoTime }

func (g *untimedRig) send(op operator.Operator, in int, rows [][]any, signs []int8, out operator.Collector) {
	plain := make([]optest.Row, len(rows))
	for i, row := range rows {
		plain[i].Vals = row
	}
	b := g.feeds[in].Batch(plain, nil)
	b.Times, b.Signs = nil, signs
	if err := op.Batch(in, b, out); err != nil {
		g.t.Fatal(err)
	}
}

func (g *untimedRig) flush() {
	if f, holdsRows := g.op.(*dynamicFilter); holdsRows {
		if err := f.Flush(&g.out); err != nil {
			g.t.Fatal(err)
		}
	}
}

func (g *untimedRig) value(in int) any {
	n := g.r.Int64N(14) - 4
	if g.r.IntN(4) == 0 { // sort keys of other lengths
		n <<= g.r.IntN(40)
	}
	switch t := g.feeds[in].Schema.Field(1).Type; {
	case g.r.IntN(12) == 0:
		return nil
	case t == types.Float64 && n == 9:
		return math.NaN()
	case t == types.Float64:
		return float64(n) / 2
	case t == arrow.BinaryTypes.String:
		return fmt.Sprint(n)
	}
	return n
}

func (g *untimedRig) Step(name string) {
	for range 1 + g.r.IntN(4) {
		in := g.r.IntN(2)
		var rows [][]any
		var signs []int8
		for range g.r.IntN(8) {
			if at := &g.present[in]; g.node.In[in].Changelog && len(*at) > 0 && g.r.IntN(2) == 0 {
				i := g.r.IntN(len(*at))
				rows, signs = append(rows, (*at)[i]), append(signs, -1)
				*at = slices.Delete(*at, i, i+1)
				continue
			}
			row := []any{g.r.Int64N(2), g.value(in), g.value(in)}
			rows, signs, g.present[in] = append(rows, row), append(signs, 1), append(g.present[in], row)
		}
		g.send(g.op, in, rows, signs, &g.out)
	}
	g.flush()

	node, spec, join := *g.node, *g.node.Spec, *g.node.Spec.Join
	node.Spec, spec.Join = &spec, &join
	join.DynamicFilter, join.Sorted = "", false
	oracle, want := g.open(&node, optest.NewDisk(g.t, node.In[0].KeyFields())), netOutput{net: map[string]int64{}}
	for in, rows := range g.present {
		g.send(oracle, in, rows, nil, &want)
	}
	if !maps.Equal(g.out.net, want.net) {
		g.t.Fatalf("%s:\nthe output has %v\nand should have %v", name, g.out.net, want.net)
	}
}

func dynamicSpec(how plan.JoinKind, names [2]string, where plan.Expr) *plan.JoinSpec {
	return &plan.JoinSpec{How: how, Names: names, Where: &where, DynamicFilter: "bounds",
		Select: []plan.Expr{plan.Col("rows.x").As("x"), plan.Col("rows.y").As("y")}}
}

func TestDynamicFilterHistories(t *testing.T) {
	x, lo, hi := plan.Col("rows.x"), plan.Col("bounds.x"), plan.Col("bounds.y")
	ofAnyType := []plan.Expr{x.Gt(lo), lo.Ge(x), x.Ne(lo), x.Ge(lo).And(x.Lt(hi))}
	mayFail := []plan.Expr{plan.Lit(12).Div(x).Le(lo), x.Gt(lo).And(x.Le(plan.Lit(12).Div(hi)))}
	for seed := range optest.Seeds(150) {
		r := rand.New(rand.NewPCG(seed, 10))
		valueTypes := [][2]arrow.DataType{{types.Int64, types.Int64}, {types.Int64, types.Float64},
			{types.Float64, types.Int64}, {arrow.BinaryTypes.String, arrow.BinaryTypes.String}}[r.IntN(4)]
		where := ofAnyType[r.IntN(len(ofAnyType))]
		if valueTypes[0] != arrow.BinaryTypes.String && r.IntN(2) == 0 {
			where = mayFail[r.IntN(len(mayFail))]
		}
		how := []plan.JoinKind{plan.InnerJoin, plan.LeftJoin, plan.SemiJoin, plan.AntiJoin}[r.IntN(4)]
		names := [2]string{"rows", "bounds"}
		if how == plan.InnerJoin && r.IntN(2) == 0 {
			names = [2]string{"bounds", "rows"}
		}
		g := newUntimedRig(t, r, dynamicSpec(how, names, where), valueTypes)
		optest.NewHistory(r, g.disk, g).Run(fmt.Sprintf("seed %d (%s, %s)", seed, how, where.Text()), 40)
	}
}

func TestDynamicFilterReadsOnlyBetweenBounds(t *testing.T) {
	spec := dynamicSpec(plan.InnerJoin, [2]string{"rows", "bounds"}, plan.Col("rows.x").Gt(plan.Col("bounds.x")))
	g := newUntimedRig(t, rand.New(rand.NewPCG(0, 0)), spec, [2]arrow.DataType{types.Int64, types.Float64})
	g.Open()
	var rows [][]any
	for n := range int64(50_000) {
		rows = append(rows, []any{int64(0), n, n})
	}
	g.send(g.op, 1, [][]any{{int64(0), 20_000.5, nil}}, nil, &g.out)
	g.flush()
	g.send(g.op, 0, rows, nil, &g.out)
	g.disk.Freeze(base.NoTime)()

	g.disk.Memory, g.out.emitted = objstate.NewMemory(1<<20), 0
	g.Open()
	g.send(g.op, 1, [][]any{{int64(0), 20_000.5, nil}}, []int8{-1}, &g.out)
	g.send(g.op, 1, [][]any{{int64(0), 20_010.5, nil}}, nil, &g.out)
	g.flush()
	if blocks := g.disk.Store.Stats().Blocks; g.out.emitted != 10 || blocks > 4 {
		t.Errorf("the move emitted %d rows and read %d blocks, want 10 and at most 4", g.out.emitted, blocks)
	}
}
