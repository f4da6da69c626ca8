package algebra

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/eventtime"
)

// MaxTop is the largest limit for a top-N operator. Beyond it, a window function numbers the rows.
const MaxTop = 1 << 20

// topN turns a filter on row_number, rank or dense_rank into a top-N operator, which keeps only the
// first rows. As a window function, one new first value would renumber the whole partition.
func topN(filter *Node) *Node {
	if filter.Op != FilterOp {
		return filter
	}
	w := filter.Inputs[0]
	if w.Op != WindowOp || len(w.Aggs) != 1 {
		return filter
	}
	f := w.Aggs[0].Func
	if f != plan.RowNumberFunc && f != plan.RankFunc && f != plan.DenseRankFunc {
		return filter
	}
	rank := w.Aggs[0].Name
	for i, condition := range filter.Exprs {
		bounds := eventtime.Comparisons(condition)
		at := slices.IndexFunc(bounds, func(e plan.Expr) bool {
			return e.Args[0].Column == rank && e.Args[1].Lit.Kind == "int64"
		})
		if at < 0 {
			continue
		}
		limit := bounds[at].Args[1].Lit.Int
		if bounds[at].Op == plan.OpLt {
			limit--
		}
		if limit < 1 || limit > MaxTop {
			continue
		}
		top := &Node{Op: TopOp, Inputs: w.Inputs, Keys: w.Keys, Order: w.Order, Limit: int(limit), Position: rank}
		rest := filter.Exprs
		top.Ties = f != plan.RowNumberFunc
		top.Dense = f == plan.DenseRankFunc && limit > 1 // both ranks are 1 for the same rows
		if len(bounds) == 1 || (limit == 1 && condition.Op == plan.OpEq) {
			rest = slices.Delete(slices.Clone(rest), i, i+1)
		}
		if limit > 1 {
			return top.Filter(rest...)
		}
		top.Position = ""
		return top.Extend(plan.Lit(1).As(rank)).Filter(rest...)
	}
	return filter
}
