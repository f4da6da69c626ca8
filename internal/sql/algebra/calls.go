package algebra

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// An external call may be slow, and may answer differently each time. Until predicates have been pushed down,
// it is part of an expression that no rewrite copies. It then gets a projection of its own.

// Calls reports whether n or a node below it calls the external function with the given ID.
func (n *Node) Calls(id string) bool {
	var calls func(plan.Expr) bool
	calls = func(e plan.Expr) bool {
		if e.Func == plan.External {
			if called, _, _ := e.ExternalParts(); called == id {
				return true
			}
		}
		return slices.ContainsFunc(e.Args, calls)
	}
	return slices.ContainsFunc(Postorder(n), func(n *Node) bool {
		return slices.ContainsFunc(n.Exprs, calls) || (n.Process != nil && n.Process.ID == id)
	})
}

// liftCalls moves the external calls of a node into projections below it.
func (o *optimizer) liftCalls(n *Node) *Node {
	switch {
	case !callsExternal(n):
		return n
	case n.Op == FilterOp:
		return o.filterWithCalls(n.Inputs[0], n.Exprs)
	case len(n.Inputs) == 1:
		n.Inputs[0], n.Exprs = o.withAnswers(n.Inputs[0], n.Exprs...)
		return n
	}
	// In the condition of a join, a call that reads one input is computed there, instead of for each pair.
	var on, after []plan.Expr
	for _, condition := range n.Exprs {
		lifted := Rewrite(condition, func(e plan.Expr) (plan.Expr, bool) {
			side := slices.IndexFunc(n.Inputs, func(in *Node) bool { return !in.Lookup && in.Has(e.Columns()...) })
			if side < 0 || !e.CallsExternal() {
				// A branch that depends on both inputs guards the calls inside it.
				return e, isBranch(e)
			}
			// The earlier conditions on that input guard the call, as in ON a.n <> 0 AND inverse(a.n) = b.n.
			guards, _ := partition(on, func(earlier plan.Expr) bool { return readsOnly(earlier, n.Inputs[side]) })
			if guards != nil {
				e = o.Convert(plan.If(combine(plan.OpAnd, guards), e, nil), o.MustTypeOf(e))
			}
			in, values := o.withAnswers(n.Inputs[side], e)
			n.Inputs[side] = in
			return values[0], true
		})
		if lifted.CallsExternal() && n.Op == JoinOp && n.Kind == plan.InnerJoin {
			after = append(after, lifted)
		} else {
			on = append(on, lifted) // the planner refuses any call that is left
		}
	}
	n.Exprs = on
	return o.filterWithCalls(n, after)
}

// filterWithCalls applies first the conditions that cannot fail. The others keep their order, because each
// may guard the next.
func (o *optimizer) filterWithCalls(in *Node, conditions []plan.Expr) *Node {
	pending, rest := partition(conditions, func(e plan.Expr) bool { return o.IsTotal(e) })
	for _, e := range rest {
		if e.CallsExternal() {
			in, pending = o.withAnswers(in.Filter(pending...), e)
		} else {
			pending = append(pending, e)
		}
	}
	return in.Filter(pending...)
}

// withAnswers appends a column for each external call in some expressions, and rewrites these to read it.
func (o *optimizer) withAnswers(in *Node, exprs ...plan.Expr) (_ *Node, lifted []plan.Expr) {
	lifter := plan.CallLifter{Define: func(call plan.Expr) string {
		if exposed, column := o.exposeAnswer(in, call); exposed != nil {
			in = exposed
			return column
		}
		answer := o.Define("answer", call)
		in = in.Extend(answer)
		return answer.Name
	}}
	for _, e := range exprs {
		lifted = append(lifted, lifter.Lift(e))
	}
	return in, lifted
}

// exposeAnswer returns n with the column of an equal call among the filters and projections at its top, or
// nil. A call in both WHERE and the select list thus has one answer.
func (o *optimizer) exposeAnswer(n *Node, call plan.Expr) (_ *Node, column string) {
	keepsArguments := n.Op == FilterOp || (n.Op == ProjectOp && n.PassesThrough(call.Columns()))
	if !keepsArguments || o.parents[n] > 1 {
		return nil, ""
	}
	if i := slices.IndexFunc(n.Exprs, func(e plan.Expr) bool { return Equal(e, call) }); i >= 0 {
		return n, n.Exprs[i].Name
	}
	in, column := o.exposeAnswer(n.Inputs[0], call)
	if in == nil {
		return nil, ""
	}
	if n.Op == ProjectOp && !n.Has(column) {
		return in.Project(append(slices.Clip(n.Exprs), plan.Col(column).As(column))...), column
	}
	return n.with(in), column
}

// EndsInCalls reports whether the projections at the top of n call an external function.
func (n *Node) EndsInCalls() bool {
	return n.Op == ProjectOp && (callsExternal(n) || n.Inputs[0].EndsInCalls())
}

// postponeCalls moves the calls of a select list after its LIMIT, as Postgres does.
func (o *optimizer) postponeCalls(top *Node) *Node {
	if top.Op != TopOp || len(top.Keys) > 0 || !top.Inputs[0].EndsInCalls() || o.parents[top.Inputs[0]] > 1 {
		return top
	}
	project := top.Inputs[0]
	in, after := project.Inputs[0], slices.Clone(project.Exprs)
	var sortKeys []plan.Expr
	for i, e := range after {
		if e.Column == e.Name || !slices.Contains(top.reads(), e.Name) {
			continue
		}
		if e.CallsExternal() || in.Has(e.Name) {
			return top
		}
		sortKeys, after[i] = append(sortKeys, e), plan.Col(e.Name).As(e.Name)
	}
	below := top.with(in.Extend(sortKeys...))
	if sortKeys == nil {
		below = o.postponeCalls(below)
	}
	return below.Project(append(after, Refs(top.defines())...)...)
}
