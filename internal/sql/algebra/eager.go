package algebra

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/plan"
)

// eagerAggregation splits an aggregation over a join in two (Yan and Larson, "Eager Aggregation and Lazy
// Aggregation", VLDB 1995). The facts, which are the input that refers to a key of the other, are first grouped
// by all their columns that the join and the keys read. The rows of such a group have the same matches, so its
// partial results can stand for them. The join then stores a row for each group, and a change of the other
// input, the dimension, no longer passes each fact.
//
// The rewrite is exact even if the key is not unique. If a key has only a few facts, it costs more
// CPU time than it saves.
type eagerAggregation struct {
	*optimizer
	aggregation *Node
	join        *Node
	side        int                  // the input of the join with the facts
	definitions map[string]plan.Expr // of the columns that the aggregation reads, over those of the join
}

// aggregateEagerly returns an aggregation with a partial one below its join, or else n.
func (o *optimizer) aggregateEagerly(n *Node) *Node {
	if e, ok := o.planEagerAggregation(n); ok && !e.join.sharesFacts {
		return e.split()
	}
	return n
}

// planEagerAggregation reports whether n is an aggregation that should be split.
func (o *optimizer) planEagerAggregation(n *Node) (e eagerAggregation, ok bool) {
	if n.Op != AggregateOp || n.Preferred != "" || !o.applies(plan.EagerAggregationRule) {
		return e, false
	}
	join, inputs := o.joinBelow(n)
	filterMayFail := func(a plan.Agg) bool { return a.Filter != nil && !o.IsTotal(*a.Filter) }
	// A partial group would count as one failure, and the join would no longer keep facts from failing.
	if join == nil || !o.IsTotal(slices.Concat(inputs, join.Exprs)...) || slices.ContainsFunc(n.Aggs, filterMayFail) {
		return e, false
	}
	e = eagerAggregation{optimizer: o, aggregation: n, join: join, definitions: map[string]plan.Expr{}}
	for _, input := range inputs {
		e.definitions[input.Name] = input.As("")
	}
	for e.side = range join.Inputs {
		if e.paysOff() && !slices.ContainsFunc(n.Aggs, e.prevents) {
			return e, true
		}
	}
	return e, false
}

// joinBelow returns the inner or left join that only an aggregation reads, through projections, and the named
// expressions that the aggregation needs of it. It returns nil if there is no such join.
func (o *optimizer) joinBelow(aggregation *Node) (join *Node, inputs []plan.Expr) {
	n := aggregation.Inputs[0]
	inputs = Refs(slices.Compact(slices.Sorted(slices.Values(aggregation.reads()))))
	for ; n.Op == ProjectOp && o.parents[n] <= 1; n = n.Inputs[0] {
		definitions := definitionsOf(n)
		if slices.ContainsFunc(inputs, func(e plan.Expr) bool { return !isCheapToRepeat(e, definitions) }) {
			return nil, nil
		}
		inputs = Substitute(inputs, definitions)
	}
	changesType := func(e plan.Expr) bool { // a literal adapts to the expression into which it has moved
		t, err := o.TypeOf(e)
		return err != nil || !arrow.TypeEqual(t, o.Type(e.Name))
	}
	isJoin := n.Op == JoinOp && (n.Kind == plan.InnerJoin || n.Kind == plan.LeftJoin)
	if !isJoin || o.parents[n] > 1 || !n.Has(ColumnsOf(inputs...)...) || slices.ContainsFunc(inputs, changesType) {
		return nil, nil
	}
	return n, inputs
}

func (e eagerAggregation) facts() *Node     { return e.join.Inputs[e.side] }
func (e eagerAggregation) dimension() *Node { return e.join.Inputs[1-e.side] }

// padsFacts reports whether a row of the dimension without facts is joined with nulls.
func (e eagerAggregation) padsFacts() bool { return e.join.Kind == plan.LeftJoin && e.side == 1 }

// sourcesOf returns the columns of the join on which columns of the aggregation's input depend.
func (e eagerAggregation) sourcesOf(columns []string) []string {
	return ColumnsOf(Substitute(Refs(columns), e.definitions)...)
}

// partialKeys returns the columns by which the facts are grouped.
func (e eagerAggregation) partialKeys() []string {
	read := slices.Concat(e.join.reads(), e.sourcesOf(e.aggregation.Keys))
	keys, _ := partition(read, func(c string) bool { return e.facts().Has(c) })
	return slices.Compact(slices.Sorted(slices.Values(keys)))
}

// reference returns the equalities by which the facts refer to the dimension. It returns nil if there are none,
// or if the join may not have to store the facts.
func (e eagerAggregation) reference() []joinKey {
	tables := Scans(e.dimension())
	if covering, _ := e.estimates.coveredKey(e.join, 1-e.side); covering != nil {
		// If the dimension never changes, the join need not store a fact that has found its row.
		if !slices.ContainsFunc(tables, func(scan *Node) bool { return scan.Table.Changing }) {
			return nil
		}
		return covering
	}
	// Files often declare no key. The input by which a view groups is then taken for the dimension, unless a
	// watermark may let the join discard its rows.
	hasKey := slices.ContainsFunc(tables, func(scan *Node) bool { return scan.Table.Key != nil })
	hasTime := slices.ContainsFunc(Scans(e.join), func(scan *Node) bool { return scan.Table.EventTime != "" })
	groups := slices.ContainsFunc(e.sourcesOf(e.aggregation.Keys), func(c string) bool { return e.dimension().Has(c) })
	isViewOfJob := e.Arrangements != nil
	if !isViewOfJob || hasKey || hasTime || !groups {
		return nil
	}
	equalities, _ := joinKeys(e.join)
	return equalities
}

// paysOff reports whether the partial groups are likely to be far fewer than the rows that the join would store.
func (e eagerAggregation) paysOff() bool {
	covering := e.reference()
	if covering == nil || e.estimates.joinsOnKeyOf(e.join, e.side) {
		return false
	}
	var references []string
	for _, k := range covering {
		references = append(references, k.sides[e.side].Columns()...)
	}
	return !slices.ContainsFunc(e.partialKeys(), func(c string) bool {
		hasFewValues := e.Type(c).ID() == arrow.BOOL || types.IsEnum(e.Type(c))
		// A group has one of several equal values, such as 1.0 and 1.00, which an expression can tell apart.
		isExact := e.equalsByBytes(c) && !e.hasFloat(c)
		return !isExact || !(hasFewValues || slices.Contains(references, c))
	})
}

// staysAbove reports whether a reads only the dimension, and ignores how often it gets each value.
func (e eagerAggregation) staysAbove(a plan.Agg) bool {
	isExtreme := a.Func == plan.MinAgg || a.Func == plan.MaxAgg
	return isExtreme && e.dimension().Has(e.sourcesOf(a.Columns())...)
}

// prevents reports whether a cannot be computed exactly from the partial groups.
func (e eagerAggregation) prevents(a plan.Agg) bool {
	if e.staysAbove(a) {
		return false
	}
	if a.Distinct || a.OrderBy != nil || !e.facts().Has(e.sourcesOf(a.Columns())...) {
		return true
	}
	// An expression over the padding may have a value, as coalesce(x, 0) does.
	isComputed := a.Filter != nil || (a.Column != "" && e.definitions[a.Column].Op != plan.OpCol)
	if e.padsFacts() && isComputed {
		return true
	}
	switch a.Func {
	case plan.CountAgg, plan.MinAgg, plan.MaxAgg:
		return false
	case plan.SumAgg: // partial sums of floats would be rounded, and those of other types may overflow
		t := e.Type(a.Column)
		return !arrow.IsSignedInteger(t.ID()) && t.ID() != arrow.DECIMAL128
	}
	return true
}

// split returns the plan with both aggregations.
func (e eagerAggregation) split() *Node {
	keys := e.partialKeys()
	partial := e.facts().Project(Refs(keys)...).Aggregate(keys)
	joined := e.join.with(slices.Clone(e.join.Inputs)...)
	joined.Inputs[e.side] = partial
	final := joined.Project().Aggregate(e.aggregation.Keys)
	above, results := final.Inputs[0], Refs(final.Keys)
	kept := slices.Clone(final.Keys)
	for _, a := range e.aggregation.Aggs {
		if e.staysAbove(a) {
			final.Aggs, kept = append(final.Aggs, a), append(kept, a.Columns()...)
			results = append(results, plan.Col(a.Name).As(a.Name))
			continue
		}
		first, arguments := e.partialOf(a)
		partial.Aggs = append(partial.Aggs, first)
		partial.Inputs[0].Exprs = append(partial.Inputs[0].Exprs, arguments...)
		value := plan.Col(first.Name).As(first.Name)
		if e.padsFacts() && a.Column == "" { // count(*) counts a padded row
			value = e.Define("rows", plan.Coalesce(plan.Col(first.Name), 1))
		}
		second, result := e.finalOf(a, value.Name)
		above.Exprs, final.Aggs, results = append(above.Exprs, value), append(final.Aggs, second), append(results, result)
	}
	kept = slices.Compact(slices.Sorted(slices.Values(kept)))
	above.Exprs = append(above.Exprs, Substitute(Refs(kept), e.definitions)...)
	return final.Project(results...)
}

// partialOf returns the aggregate of the facts for a, and the named expressions that it reads.
func (e eagerAggregation) partialOf(a plan.Agg) (partial plan.Agg, arguments []plan.Expr) {
	partial, result := plan.Agg{Func: a.Func, Exact: true}, types.Int64
	if a.Column != "" {
		value := e.definitions[a.Column]
		if a.Func == plan.SumAgg && types.IsInteger(e.Type(a.Column)) { // only a sum of bigints cannot overflow
			value = e.Convert(value, types.Int64)
		}
		value = e.Define("argument", value)
		partial.Column, arguments = value.Name, append(arguments, value)
		result = aggfunc.ResultType(partial, e.Type(value.Name))
	}
	if a.Filter != nil {
		filter := e.Define("filter", Substitute([]plan.Expr{*a.Filter}, e.definitions)[0])
		partial.Filter, arguments = new(plan.Col(filter.Name)), append(arguments, filter)
	}
	partial.Name = e.New("partial_"+string(a.Func), result)
	return partial, arguments
}

// finalOf returns the aggregate that merges the partial results in a column, and the value of a in its terms.
func (e eagerAggregation) finalOf(a plan.Agg, partials string) (final plan.Agg, result plan.Expr) {
	final = plan.Agg{Func: a.Func, Column: partials, Exact: true}
	if a.Func == plan.CountAgg {
		final.Func, final.Exact = plan.SumAgg, false
	}
	final.Name = e.New("total", aggfunc.ResultType(final, e.Type(partials)))
	result = plan.Col(final.Name)
	if a.Func == plan.CountAgg { // the sum is null without rows, or with only padded ones
		result = plan.Coalesce(result, 0)
	}
	return final, e.Convert(result, e.Type(a.Name)).As(a.Name)
}
