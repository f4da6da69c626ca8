package join

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
	"github.com/sabot-stream/sabot/objstate"
)

func sortedSpec(how plan.JoinKind, where plan.Expr) *plan.JoinSpec {
	s := &plan.JoinSpec{How: how, Names: [2]string{"a", "b"}, Where: &where, Sorted: true}
	s.Select = []plan.Expr{plan.Col("a.x").As("x"), plan.Col("a.y").As("y")}
	if how != plan.SemiJoin && how != plan.AntiJoin {
		s.Select = append(s.Select, plan.Col("b.x").As("bx"), plan.Col("b.y").As("by"))
	}
	return s
}

func TestRangeJoinHistories(t *testing.T) {
	ax, ay, bx, by := plan.Col("a.x"), plan.Col("a.y"), plan.Col("b.x"), plan.Col("b.y")
	ofAnyType := []plan.Expr{
		ax.Gt(bx), by.Ge(ax), plan.Call("between", ax, bx, by), bx.Gt(ax).And(bx.Le(ay)),
		ax.Le(by).And(bx.Lt(ay)), ax.Lt(bx).And(ay.Lt(by)), ay.Ne(by).And(ax.Ge(bx)).And(ax.Le(bx)),
	}
	quotient := func(e plan.Expr) plan.Expr { return plan.Lit(12).Div(e) }
	mayFail := []plan.Expr{
		quotient(ax).Le(bx), ax.Gt(bx).And(ax.Le(quotient(by))), quotient(ax).Le(by).And(bx.Lt(quotient(ay))),
		// The divisor reads all bounds, because only the oracle evaluates it for a pair with a null
		// bound.
		ax.Gt(bx).And(ax.Le(by)).And(quotient(ay.Sub(bx).Add(ax.Sub(ax)).Add(by.Sub(by))).Gt(0)),
	}
	kinds := []plan.JoinKind{plan.InnerJoin, plan.LeftJoin, plan.FullJoin, plan.SemiJoin, plan.AntiJoin}
	for seed := range optest.Seeds(200) {
		r := rand.New(rand.NewPCG(seed, 11))
		valueTypes := [][2]arrow.DataType{{types.Int64, types.Int64}, {types.Int64, types.Float64},
			{types.Float64, types.Float64}, {types.String, types.String}}[r.IntN(4)]
		how, where := kinds[r.IntN(len(kinds))], ofAnyType[r.IntN(len(ofAnyType))]
		g := newUntimedRig(t, r, sortedSpec(how, where), valueTypes)
		// If a row is never retracted, the pairs whose failures are reported depend on the order of
		// arrival.
		if valueTypes[0] != types.String && g.node.In[0].Changelog && g.node.In[1].Changelog {
			where = mayFail[r.IntN(len(mayFail))]
			*g.node.Spec.Join.Where = where
		}
		if p, _ := planJoin(g.node.Spec, g.node.In); p.ranges == nil {
			t.Fatalf("the join on %s is not sorted", where.Text())
		}
		optest.NewHistory(r, g.disk, g).Run(fmt.Sprintf("seed %d (%s, %s)", seed, how, where.Text()), 30)
	}
}

func TestAnIntervalIsFoundFromEachOfItsPoints(t *testing.T) {
	r := rand.New(rand.NewPCG(0, 0))
	key := func() []byte {
		k := make([]byte, 1+r.IntN(4))
		for i := range k {
			k[i] = []byte{0, 1, 0x3f, 0x40, 0x7f, 0x80, 0xfe, 0xff}[r.IntN(8)]
		}
		return k
	}
	for range 100_000 {
		low, high, point := key(), key(), key()
		earliest := appendEarliestLow(nil, levelOf(low, high), point)
		if bytes.Compare(point, high) <= 0 && bytes.Compare(earliest, low) > 0 {
			t.Fatalf("a probe for %x begins at %x, after the interval from %x to %x", point, earliest, low, high)
		}
	}
}

func TestARangeJoinReadsOnlyNearItsMatches(t *testing.T) {
	where := plan.Call("between", plan.Col("a.x"), plan.Col("b.x"), plan.Col("b.y"))
	for probing, probe := range [][]any{{int64(0), int64(250_005), nil}, {int64(0), int64(250_000), int64(250_009)}} {
		g := newUntimedRig(t, rand.New(rand.NewPCG(0, 0)), sortedSpec(plan.InnerJoin, where),
			[2]arrow.DataType{types.Int64, types.Int64})
		g.Open()
		var rows [][]any
		for n := range int64(50_000) {
			rows = append(rows, []any{int64(0), 10 * n, 10*n + 9})
		}
		g.send(g.op, 1-probing, rows, nil, &g.out)
		g.disk.Freeze(base.NoTime)()

		g.disk.Memory = objstate.NewMemory(1 << 20)
		g.Open()
		j := g.op.(*join)
		g.send(j, probing, [][]any{probe}, nil, &g.out)
		if read := cap(j.candidates); g.out.emitted != 1 || read > 16 {
			t.Errorf("a row of input %d has %d matches among up to %d candidates, want 1 among at most 16",
				probing, g.out.emitted, read)
		}
	}
}

func TestAStreamLooksUpRanges(t *testing.T) {
	spec := sortedSpec(plan.LeftJoin, plan.Call("between", plan.Col("a.x"), plan.Col("b.x"), plan.Col("b.y")))
	g := newUntimedRig(t, rand.New(rand.NewPCG(0, 0)), spec, [2]arrow.DataType{types.Int64, types.Int64})
	spec.Current, g.node.In[0].Changelog, g.node.In[1].Changelog = true, false, false
	g.Open()
	row := func(x, y any) []any { return []any{int64(0), x, y} }
	band := row(int64(2), int64(500))
	g.send(g.op, 1, [][]any{row(int64(0), int64(2)), band, band, row(int64(7), nil)}, nil, &g.out)
	g.send(g.op, 0, [][]any{row(int64(2), nil), row(int64(501), nil)}, nil, &g.out)
	want := map[string]int64{"row 2 <nil> 0 2": 1, "row 2 <nil> 2 500": 2, "row 501 <nil> <nil> <nil>": 1}
	if !maps.Equal(g.out.net, want) || !g.op.(*currentJoin).isSorted(1) {
		t.Errorf("the output has %v, want %v from a sorted table", g.out.net, want)
	}
}
