package algebra

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// hoist moves a projection that may fail from an input of a join to its output, or returns nil if there is
// none. Postgres pulls up a simple subquery in FROM, so it never computes the rows that the join drops.
func (o *optimizer) hoist(join *Node) *Node {
	for side, in := range join.Inputs {
		// A projection over padded rows would not yield nulls.
		if join.Kind != plan.InnerJoin && (side == 1 || join.Kind == plan.FullJoin) {
			continue
		}
		project := o.hoistable(in)
		if project == nil {
			continue
		}
		source, other, definitions := project.Inputs[0], join.Inputs[1-side].Columns(), definitionsOf(project)
		_, costly := partition(join.Exprs, func(e plan.Expr) bool { return isCheapToRepeat(e, definitions) })
		if len(costly) > 0 || slices.ContainsFunc(source.Columns(), func(c string) bool { return slices.Contains(other, c) }) {
			continue
		}
		below := join.with(slices.Clone(join.Inputs)...)
		below.Inputs[side], below.Exprs = source, Substitute(join.Exprs, definitions)
		o.Spend(len(other) + len(project.Exprs))
		switch {
		case join.testsExistence():
			return below.Project(project.Exprs...)
		case side == 0:
			return below.Project(slices.Concat(project.Exprs, Refs(other))...)
		}
		return below.Project(slices.Concat(Refs(other), project.Exprs)...)
	}
	return nil
}

// hoistable returns n as a projection that may follow a join and should, or nil.
func (o *optimizer) hoistable(n *Node) *Node {
	switch {
	case o.parents[n] > 1, callsExternal(n): // after the join, each match would call the function
		return nil
	case n.Op == JoinOp:
		return o.hoist(n)
	case n.Op != ProjectOp || len(n.Free()) > 0: // a free column is the clock, which must be read in place
		return nil
	}
	// Postgres also computes all groups of a subquery with aggregates, and all rows of one that is shared.
	source := n
	for o.parents[source] <= 1 && (source.Op == ProjectOp || source.Op == FilterOp) {
		source = source.Inputs[0]
	}
	if o.parents[source] > 1 || (source.Op != ScanOp && source.Op != JoinOp) || !o.projectionMayFail(n) {
		return nil
	}
	return n
}
