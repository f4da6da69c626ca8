package algebra

import (
	"maps"
	"math"
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// orderJoins rebuilds a tree of inner joins by greedy operator ordering (Fegaras, "A New Heuristic for
// Optimizing Large Queries", 1998): it repeatedly joins the two inputs with the smallest result, among
// those of the best joinClass. Remaining ties go to the order of the text.
//
// The class precedes the estimate, because without statistics only a key bounds the size of a
// result. A selective many-to-many join therefore waits for the joins on keys. If keys lead from
// one input to all others, every join is on a key, in any order of FROM; see joinGraph.
func (o *optimizer) orderJoins(n *Node, conditions []plan.Expr) *Node {
	inputs, inner := o.flatten(n)
	conditions = append(inner, conditions...)
	conditions = append(conditions, o.transitiveBounds(inputs, conditions)...)
	if o.applies(plan.DynamicFilterRule) {
		conditions = separateBounds(conditions, inputs)
	}
	for i, in := range inputs {
		o.Spend(0)
		var own []plan.Expr
		own, conditions = partition(conditions, over(in.Columns()))
		inputs[i] = o.push(in, append(own, implied(conditions, in)...))
	}
	// The unit is the neutral element of a join.
	if tables, _ := partition(inputs, func(n *Node) bool { return n.Table != unit }); len(tables) > 0 {
		inputs = tables
	}
	for _, in := range inputs {
		o.estimates.rows(in) // records the domains
	}
	o.estimates.equate(conditions)
	g := o.newJoinGraph(inputs, conditions)
	var parts []operand
	for _, in := range inputs {
		parts = append(parts, g.newOperand(in))
	}
	if root := g.findRoot(parts); root >= 0 {
		parts[root].isRoot = true
	}
	g.weigh(parts, conditions)
	for len(parts) > 1 {
		i, j := g.bestPair(parts, conditions)
		var on []plan.Expr
		on, conditions = partition(conditions, over(slices.Concat(parts[i].Columns(), parts[j].Columns())))
		parts[i] = g.apply(parts[i], parts[j], on)
		parts = slices.Delete(parts, j, j+1)
	}
	return parts[0].Filter(conditions...)
}

// flatten returns the inputs and conditions of a tree of inner joins and filters.
func (o *optimizer) flatten(n *Node) (inputs []*Node, conditions []plan.Expr) {
	for _, in := range n.Inputs {
		if o.parents[in] > 1 || (in.Op != FilterOp && in.Kind != plan.InnerJoin) {
			inputs = append(inputs, in)
			continue
		}
		moreInputs, moreConditions := o.flatten(in)
		inputs, conditions = append(inputs, moreInputs...), append(conditions, moreConditions...)
	}
	return inputs, append(conditions, simplify(n.Exprs)...)
}

// implied returns the filters on n that follow from disjunctions over several inputs.
func implied(conditions []plan.Expr, n *Node) (filters []plan.Expr) {
	isOwn := over(n.Columns())
	for _, e := range conditions {
		if e.Op != plan.OpOr {
			continue
		}
		branches := operands(plan.OpOr, e)
		var parts []plan.Expr
		for _, b := range branches {
			own, _ := partition(Conjuncts(b), func(e plan.Expr) bool { return isOwn(e) && e.OnlyCompares() })
			if len(own) > 0 {
				parts = append(parts, combine(plan.OpAnd, own))
			}
		}
		if len(parts) == len(branches) {
			filters = append(filters, combine(plan.OpOr, parts))
		}
	}
	return filters
}

// bestPair returns the indices, in ascending order, of the two inputs to join next.
func (g *joinGraph) bestPair(inputs []operand, conditions []plan.Expr) (first, second int) {
	between := g.conditionsBetween(inputs, conditions)
	first, second = 0, 1
	best := joinRank{class: nestedLoop, rows: math.Inf(1)}
	for j := range inputs {
		for i := range j {
			on := between[[2]int{i, j}]
			if on == nil && best.class < nestedLoop {
				continue
			}
			g.Spend(1)
			rank := g.rankJoin(inputs[i], inputs[j], on)
			if rank.class == keyJoin && rank.isBefore(best) && !g.keepsRoot(inputs, i, j, on) {
				rank.class = prematureJoin
			}
			if rank.isBefore(best) {
				first, second, best = i, j, rank
			}
		}
	}
	return first, second
}

// placeExistenceJoin applies a semi or anti join to the smallest part of an optimized plan that has the
// columns of its condition. It passes only inner joins and renames, and only with a condition that cannot
// fail for the rows that they would drop.
func (o *optimizer) placeExistenceJoin(left *Node, kind plan.JoinKind, right *Node, on []plan.Expr) *Node {
	best, bestOn, path, depth := left, on, []*Node{left}, 0
	shared := slices.Collect(maps.Values(o.shared))
	for n := left; !slices.Contains(shared, n); {
		if n.Op == ProjectOp {
			on = Substitute(on, definitionsOf(n))
		} else if n.Op != JoinOp || n.Kind != plan.InnerJoin {
			break
		}
		own, _ := partition(ColumnsOf(on...), func(c string) bool { return !right.Has(c) })
		i := slices.IndexFunc(n.Inputs, func(in *Node) bool { return in.Has(own...) })
		if i < 0 || len(own) == 0 || !every(on, plan.Expr.OnlyCompares) {
			break
		}
		n = n.Inputs[i]
		path = append(path, n)
		if o.estimates.rows(n) <= o.estimates.rows(best) && o.applies(plan.JoinOrderRule) {
			best, bestOn, depth = n, on, len(path)-1
		}
	}
	result := best.Join(kind, right, bestOn...)
	for i := depth - 1; i >= 0; i-- {
		inputs := slices.Clone(path[i].Inputs)
		inputs[slices.Index(inputs, path[i+1])] = result
		result = path[i].with(inputs...)
	}
	return result
}
