package algebra

import (
	"slices"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// needEventTime returns the joins that compare an event time of streams, and so may discard old rows or keep that
// time in their result, and the streams below them. nodes must be in postorder.
func needEventTime(nodes []*Node) map[*Node]bool {
	times := map[string]bool{} // the event times, and the columns that are computed from them
	readsTime := func(e plan.Expr) bool {
		return slices.ContainsFunc(e.Columns(), func(c string) bool { return times[c] })
	}
	isStream := map[*Node]bool{}
	for _, n := range nodes {
		isStream[n] = slices.ContainsFunc(n.Inputs, func(in *Node) bool { return isStream[in] })
		if n.Op == ScanOp {
			isStream[n] = scanTraits(n).offsets != nil
			for column := range scanTraits(n).offsets {
				times[column] = true
			}
		}
		for _, e := range n.Exprs {
			if n.Op == ProjectOp && readsTime(e) {
				times[e.Name] = true
			}
		}
	}
	comparesTime := func(e plan.Expr) bool {
		a, _ := shifted(e.Args[0])
		b, _ := shifted(e.Args[1])
		return times[a.Column] || times[b.Column]
	}
	needs := map[*Node]bool{}
	for _, n := range slices.Backward(nodes) {
		if n.Op == JoinOp && isStream[n.Inputs[0]] && isStream[n.Inputs[1]] {
			needs[n] = needs[n] || slices.ContainsFunc(comparisons(n.Exprs...), comparesTime)
		}
		for _, in := range n.Inputs {
			needs[in] = needs[in] || (needs[n] && isStream[in])
		}
	}
	return needs
}

// AsOf returns an as-of join, which matches each left row with the nearest right row. keys has the equated
// columns of both inputs. compare has the form left op right, for two columns and one of < <= > >=.
func AsOf(left, right *Node, keys [2][]string, compare plan.Expr, keepUnmatched bool) *Node {
	n := &Node{Op: AsOfOp, Inputs: []*Node{left, right}, Exprs: []plan.Expr{compare}, KeepEmpty: keepUnmatched}
	for i := range keys[0] {
		n.Exprs = append(n.Exprs, plan.Col(keys[0][i]).Eq(plan.Col(keys[1][i])))
	}
	return n
}

// Lookup returns a join with the rows that a table has when each left row arrives. Unless right is a scan
// of a table whose connector has lookups, the job stores its rows.
func Lookup(left, right *Node, on []plan.Expr, keepUnmatched bool) *Node {
	if right.HasConnectorLookups() {
		right = right.with()
		right.Lookup = true
	}
	return &Node{Op: LookupOp, Inputs: []*Node{left, right}, Exprs: Conjuncts(on...), KeepEmpty: keepUnmatched}
}

// HasConnectorLookups reports whether n is a scan of a table whose connector can look rows up.
func (n *Node) HasConnectorLookups() bool { return n.Op == ScanOp && n.Table.Lookup != nil }

// joinsCurrentRows reports whether n is a lookup in rows that the job stores.
func (n *Node) joinsCurrentRows() bool { return n.Op == LookupOp && !n.Inputs[1].Lookup }

// asOf keeps an as-of join over event times. For other inputs, it sorts both inputs together to find the
// time of each match, and joins on that time.
func (p *timePlanner) asOf(n *Node) *Node {
	left, right, compare := n.Inputs[0], n.Inputs[1], n.Exprs[0]
	at, version := compare.Args[0].Column, compare.Args[1].Column
	if n.Change != "" { // it has no other form, so the lowering refuses inputs that do not suit it
		if p.traits[left].canBeEventTime(at) {
			n.Inputs[0] = p.withEventTime(left, at)
		}
		p.traits[n] = p.traits[n.Inputs[0]]
		return n
	}
	if compare.Op == plan.OpGe && p.traits[left].canBeEventTime(at) && p.traits[right].canBeEventTime(version) {
		n.Inputs = []*Node{p.withEventTime(left, at), p.withEventTime(right, version)}
		p.traits[n] = p.traits[n.Inputs[0]]
		return n
	}
	t := p.Type(at)
	key, match, isLeft := p.New("time", t), p.New("version", t), p.New("is_left", types.Boolean)
	sides := [2][]plan.Expr{
		append(Refs(left.Columns()), plan.Col(at).As(key), plan.Cast(nil, t).As(match), plan.Lit(true).As(isLeft)),
		{plan.Col(version).As(key), plan.Col(version).As(match), plan.Lit(false).As(isLeft)},
	}
	sorted := &Node{Op: WindowOp, Frame: plan.Frame{Start: plan.FrameBound{Unbounded: true}}}
	newest := &Node{Op: TopOp, Inputs: []*Node{right}, Keys: []string{version}, Limit: 1, Greatest: true}
	for _, c := range left.Columns() {
		sides[1] = append(sides[1], plan.Cast(nil, p.Type(c)).As(c))
	}
	for _, e := range n.Exprs[1:] {
		shared := p.New("key", p.Type(e.Args[0].Column))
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
	nearest := plan.Agg{Func: plan.MaxAgg, Column: match, Name: p.New("nearest", t)}
	if forward {
		nearest.Func = plan.MinAgg
	}
	sorted.Aggs = []plan.Agg{nearest}
	kind := map[bool]plan.JoinKind{false: plan.InnerJoin, true: plan.LeftJoin}[n.KeepEmpty]
	on := append(slices.Clone(n.Exprs[1:]), plan.Col(nearest.Name).Eq(plan.Col(version)))
	return p.derive(sorted.Filter(plan.Col(isLeft)).Join(kind, newest, on...))
}
