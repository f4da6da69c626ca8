package join

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
	"github.com/sabot-stream/sabot/plan"
)

// Comparisons of numbers select the same pairs as the program for the whole condition, also where values are null.
func TestPairTests(t *testing.T) {
	schema := arrow.NewSchema([]arrow.Field{{Name: "k", Type: types.Int64}, {Name: "n", Type: types.Int64, Nullable: true},
		{Name: "t", Type: types.Timestamp, Nullable: true}}, nil)
	compare := []func(a, b plan.Expr) plan.Expr{
		func(a, b plan.Expr) plan.Expr { return a.Eq(b) }, func(a, b plan.Expr) plan.Expr { return a.Ne(b) },
		func(a, b plan.Expr) plan.Expr { return a.Lt(b) }, func(a, b plan.Expr) plan.Expr { return a.Le(b) },
		func(a, b plan.Expr) plan.Expr { return a.Gt(b) }, func(a, b plan.Expr) plan.Expr { return a.Ge(b) },
	}
	for seed := range optest.Seeds(200) {
		r := rand.New(rand.NewPCG(seed, 1))
		numbers := []plan.Expr{plan.Col("a.n"), plan.Col("b.n"), plan.Lit(int64(2))}
		times := []plan.Expr{plan.Col("a.t"), plan.Col("b.t"), plan.Lit(time.UnixMicro(2))}
		one := func(of []plan.Expr) plan.Expr {
			i := r.IntN(2)
			return compare[r.IntN(len(compare))](of[i], of[(i+1+r.IntN(2))%3])
		}
		where := one(numbers).And(one(times))
		in := operator.RowType{Columns: schema, Key: []string{"k"}, All: []string{"k", "n", "t"}}
		n := &operator.Node{Spec: &plan.Node{Kind: plan.KindJoin, Name: "join", Inputs: []int{0, 1}, Join: &plan.JoinSpec{
			How: plan.InnerJoin, Names: [2]string{"a", "b"}, Where: &where,
		}}, In: []operator.RowType{in, in}}
		var err error
		if n.Out, err = (Kind{}).Bind(n.Spec, n.In); err != nil {
			t.Fatal(err)
		}
		feeds := [2]*optest.Feed{optest.NewFeed(t, schema, 0), optest.NewFeed(t, schema, 0)}
		var joins [2]*join
		var got [2]map[string]int
		for i := range joins {
			op, err := newJoin(n, operator.Lane{Store: optest.NewDisk(t, in.KeyFields()).Resume(), Now: time.Now})
			if err != nil {
				t.Fatal(err)
			}
			joins[i], got[i] = op.(*join), map[string]int{}
		}
		if joins[0].tests == nil {
			t.Fatalf("%v is not tested by comparisons", where)
		}
		joins[1].tests = nil
		for range 6 {
			side, rows := r.IntN(2), make([]optest.Row, r.IntN(20))
			for i := range rows {
				value := func() any {
					if r.IntN(5) == 0 {
						return nil
					}
					return r.Int64N(4)
				}
				rows[i].Vals = []any{r.Int64N(3), value(), value()}
			}
			for i, j := range joins {
				out := &optest.Recorder{T: t}
				if err := j.Batch(side, feeds[side].Batch(rows, nil), out); err != nil {
					t.Fatal(err)
				}
				for _, row := range out.Rows {
					got[i][fmt.Sprint(row)]++
				}
			}
		}
		if !maps.Equal(got[0], got[1]) {
			t.Fatalf("seed %d: %v: comparisons select\n%v\nand the program\n%v", seed, where, got[0], got[1])
		}
	}
}
