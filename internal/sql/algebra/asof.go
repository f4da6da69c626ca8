package algebra

import (
	"slices"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// AsOf returns an as-of join, which matches each left row with the nearest right row. keys has the equated
// columns of both inputs. compare has the form left op right, for two columns and one of < <= > >=.
func AsOf(left, right *Node, keys [2][]string, compare plan.Expr, keepUnmatched bool) *Node {
	n := &Node{Op: AsOfOp, Inputs: []*Node{left, right}, Exprs: []plan.Expr{compare}, KeepEmpty: keepUnmatched}
	for i := range keys[0] {
		n.Exprs = append(n.Exprs, plan.Col(keys[0][i]).Eq(plan.Col(keys[1][i])))
	}
	return n
}

// ExpandAsOf returns an as-of join in its relational form, which works for any inputs. It sorts both inputs together
// to find the time of each match, and joins on that time.
func (c *Columns) ExpandAsOf(n, left, right *Node) *Node {
	compare := n.Exprs[0]
	at, version := compare.Args[0].Column, compare.Args[1].Column
	t := c.Type(at)
	key, match, isLeft := c.New("time", t), c.New("version", t), c.New("is_left", types.Boolean)
	sides := [2][]plan.Expr{
		append(Refs(left.Columns()), plan.Col(at).As(key), plan.Cast(nil, t).As(match), plan.Lit(true).As(isLeft)),
		{plan.Col(version).As(key), plan.Col(version).As(match), plan.Lit(false).As(isLeft)},
	}
	sorted := &Node{Op: WindowOp, Frame: plan.Frame{Start: plan.FrameBound{Unbounded: true}}}
	newest := &Node{Op: TopOp, Inputs: []*Node{right}, Keys: []string{version}, Limit: 1, Greatest: true}
	for _, column := range left.Columns() {
		sides[1] = append(sides[1], plan.Cast(nil, c.Type(column)).As(column))
	}
	for _, e := range n.Exprs[1:] {
		shared := c.New("key", c.Type(e.Args[0].Column))
		sides[0], sides[1] = append(sides[0], e.Args[0].As(shared)), append(sides[1], e.Args[1].As(shared))
		sorted.Keys = append(sorted.Keys, shared)
		if !slices.Contains(newest.Keys, e.Args[1].Column) {
			newest.Keys = append(newest.Keys, e.Args[1].Column)
		}
	}
	// Null times come first, so a left row with one sees no version. Among equal times, the versions come
	// first unless the comparison is strict.
	forward := compare.Op == plan.OpLt || compare.Op == plan.OpLe
	strict := compare.Op == plan.OpLt || compare.Op == plan.OpGt
	sorted.Inputs = []*Node{Union(left.Project(sides[0]...), right.Project(sides[1]...))}
	sorted.Order = []plan.Order{{Column: key, Descending: forward, NullsFirst: true},
		{Column: isLeft, Descending: strict}}
	nearest := plan.Agg{Func: plan.MaxAgg, Column: match, Name: c.New("nearest", t)}
	if forward {
		nearest.Func = plan.MinAgg
	}
	sorted.Aggs = []plan.Agg{nearest}
	kind := map[bool]plan.JoinKind{false: plan.InnerJoin, true: plan.LeftJoin}[n.KeepEmpty]
	on := append(slices.Clone(n.Exprs[1:]), plan.Col(nearest.Name).Eq(plan.Col(version)))
	return sorted.Filter(plan.Col(isLeft)).Join(kind, newest, on...)
}
