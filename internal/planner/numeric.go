package planner

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
)

// followNumeric rewrites the expressions over aggregates that the projection n computes. In
// PostgreSQL, a sum of bigints and a mean of exact numbers are numeric. Here they are int64 and
// float64, which would truncate quotients and round halves to even.
func (b *binder) followNumeric(n *Node) {
	operator := b.nodes[n.Spec.Inputs[0]]
	for operator.Spec.Kind == plan.KindProject { // drops temporary columns
		operator = b.nodes[operator.Spec.Inputs[0]]
	}
	r := numericRewrite{actual: scopeOf(n), postgres: scopeOf(n)}
	for _, a := range operator.Spec.Aggs() {
		argument := scopeOf(operator).typeOf(plan.Col(a.Column))
		if i := slices.Index(r.actual.names(), a.Name); i >= 0 && returnsNumeric(a.Func, argument.ID()) {
			r.postgres[i].Type = &arrow.Decimal128Type{Precision: 38}
		}
	}
	for i, e := range n.Spec.Project {
		n.Spec.Project[i] = r.apply(e)
	}
}

// returnsNumeric reports whether PostgreSQL's aggregate returns numeric for this argument type.
func returnsNumeric(f plan.AggFunc, argument arrow.Type) bool {
	switch f {
	case plan.SumAgg:
		return argument == arrow.INT64 || argument == arrow.UINT64
	case plan.AvgAgg, plan.StdDevAgg, plan.StdDevPopAgg, plan.VarSampAgg, plan.VarPopAgg:
		return arrow.IsInteger(argument) || arrow.IsDecimal(argument)
	}
	return false
}

// numericRewrite has the columns of an operator's output, with their types here and in PostgreSQL.
type numericRewrite struct{ actual, postgres scope }

// apply must be idempotent, because the first pass may start over with its own output.
func (r numericRewrite) apply(e plan.Expr) plan.Expr {
	e.Args = slices.Clone(e.Args)
	for i, arg := range e.Args {
		e.Args[i] = r.apply(arg)
	}
	switch {
	case e.Op == plan.OpDiv && r.standsForNumeric(e, arrow.IsInteger):
		e.Args[0] = plan.Expr{Op: plan.OpCast, Args: []plan.Expr{e.Args[0]}, Type: plan.AnyDecimal}
	case e.Func == "round" && len(e.Args) == 1 && r.standsForNumeric(e.Args[0], arrow.IsFloating):
		e.Args = append(e.Args, plan.Lit(0)) // with digits, halves are rounded away from zero
	case e.Op == plan.OpCast && arrow.IsInteger(r.actual.typeOf(e).ID()) && e.Args[0].Func != "round" &&
		r.standsForNumeric(e.Args[0], arrow.IsFloating):
		e.Args[0] = plan.Call("round", e.Args[0], 0)
	}
	return e
}

// standsForNumeric reports whether e has a type of the given kind here, but is numeric in PostgreSQL.
func (r numericRewrite) standsForNumeric(e plan.Expr, kind func(arrow.Type) bool) bool {
	t := r.postgres.typeOf(e)
	return kind(r.actual.typeOf(e).ID()) && types.IsExact(t) && !types.IsInteger(t)
}
