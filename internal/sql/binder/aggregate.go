package binder

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// register adds a call to a list unless it is there, and returns the column of its result.
func (b *Binder) register(calls *[]call, c call) plan.Expr {
	if i := slices.IndexFunc(*calls, c.equal); i >= 0 {
		return plan.Col((*calls)[i].agg.Name)
	}
	c.agg.Name = b.New(string(c.agg.Func), b.resultType(c))
	b.jsonCollations[c.agg.Name] = b.jsonCollation(c.args...)
	*calls = append(*calls, c)
	return plan.Col(c.agg.Name)
}

func (b *Binder) resultType(c call) (t arrow.DataType) {
	switch f := c.agg.Func; {
	case f == plan.PercentRankFunc || f == plan.CumeDistFunc:
		return types.Float64
	case f == plan.NtileFunc:
		return types.Int32
	case f.IsRanking() || f == plan.CountAgg:
		return types.Int64
	case f.IsNavigation() && c.args == nil:
		return types.Boolean
	}
	arg := b.MustTypeOf(c.args[0])
	if arg.ID() == arrow.NULL {
		arg = types.String
	}
	t = arg
	if !c.agg.Func.IsNavigation() {
		t = aggfunc.ResultType(c.agg, arg)
	}
	if t == nil {
		b.fail(c.at, sqlstate.UndefinedFunction, "%s cannot take a value of type %s", c.agg.Func, types.Name(arg))
	}
	switch c.agg.Func {
	case plan.MinAgg, plan.MaxAgg, plan.PercentileDiscAgg:
		b.checkOwnOrder(c.at, c.args[0])
	case plan.ArgMinAgg, plan.ArgMaxAgg:
		b.checkOwnOrder(c.at, c.args[1])
	}
	return t
}

// checkOwnOrder fails unless the values of e have the order of their type.
func (b *Binder) checkOwnOrder(at node, e plan.Expr) {
	b.check(at, sqlstate.UndefinedFunction, types.CheckOrderable(b.MustTypeOf(e)))
	if b.hasJSON(e) {
		b.refuseJSONOrder(at)
	}
}

// aggregateCall binds an aggregate.
func (k *block) aggregateCall(tree *parser.Call) plan.Expr {
	c := k.arguments(tree, clause{name: "another aggregate"})
	owner := k.ownerOf(tree, c)
	for i := 0; tree.OrderBy == nil && tree.WithinGroup == nil && !tree.Distinct && i < len(owner.order); i++ {
		o := owner.order[i]
		c.order = append(c.order, sortKey{plan.Col(o.Column), o.Descending, o.NullsFirst, tree})
	}
	return k.expandAggregate(tree, c, &owner.grouping.calls)
}

// ownerOf returns the query that computes an aggregate: the innermost one whose columns it reads.
func (k *block) ownerOf(tree *parser.Call, c call) *block {
	owner := k
	columns, subqueries := k.inputsOf(algebra.ColumnsOf(c.exprs()...))
	// In the body of a function, a parameter counts as a constant.
	for s := k.scope; s != nil && s.function == nil; s = s.outer {
		if o := s.block; o != nil && slices.ContainsFunc(columns, func(c string) bool {
			return o.input.Has(c) || o.deferred[c] != nil
		}) {
			owner = o
			break
		}
	}
	for _, column := range subqueries {
		owner.deferred[column] = k.deferred[column]
	}
	if !owner.clause.aggregates {
		k.fail(tree, sqlstate.GroupingError, "the aggregate %s is not allowed in %s", tree.Name, owner.clause.name)
	}
	return owner
}

// checkComparable fails unless the user may group rows by e.
func (b *Binder) checkComparable(at node, e plan.Expr) {
	b.check(at, sqlstate.UndefinedFunction, types.CheckComparable(b.MustTypeOf(e)))
}

// inputsOf replaces the deferred columns in a list with the columns that they read, at any depth.
func (k *block) inputsOf(columns []string) (inputs, deferred []string) {
	for i := 0; i < len(columns); i++ {
		switch c, d := columns[i], k.deferred[columns[i]]; {
		case d == nil:
			inputs = append(inputs, c)
		case slices.Contains(deferred, c):
		case d.right != nil:
			deferred, columns = append(deferred, c), append(columns, sortedKeys(d.right.Free())...)
		default:
			deferred, columns = append(deferred, c), append(columns, d.value.Columns()...)
		}
	}
	return inputs, deferred
}

// arguments binds the arguments and clauses of an aggregate.
func (k *block) arguments(tree *parser.Call, inner clause) call {
	defer k.enter(inner)()
	signature, _ := aggfunc.Lookup(tree.Name)
	c := call{at: tree, agg: signature.Call()}
	c.agg.Distinct = tree.Distinct
	given := len(tree.Args)
	if aggfunc.IsOrderedSet(c.agg.Func) { // WITHIN GROUP has the value
		given++
	}
	if !signature.Accepts(given) {
		want := len(signature.List) - (given - len(tree.Args))
		k.fail(tree, sqlstate.UndefinedFunction, "%s takes %d arguments, not %d", tree.Name, want, len(tree.Args))
	}
	c.args = k.exprs(tree.Args)
	switch {
	case c.agg.Func == plan.MinAgg, c.agg.Func == plan.MaxAgg:
		c.args = mapped(c.args, k.asText)
	case c.agg.Func == plan.CountAgg && !tree.Distinct:
		c.args = mapped(c.args, k.presenceOf)
	case signature.ByTime:
		c = k.byEventTime(c)
	case c.agg.Func == plan.QuantileAgg:
		c.args = c.args[:1]
		c.agg.Quantile, _ = k.fraction(tree.Args[1])
	}
	if tree.Filter != nil {
		inner.name = "FILTER"
		c.filter = new(k.condition(inner, tree.Filter))
	}
	if aggfunc.IsOrderedSet(c.agg.Func) != (len(tree.WithinGroup) == 1) {
		state := sqlstate.WrongObjectType
		if aggfunc.IsOrderedSet(c.agg.Func) { // Postgres looks for a function with as many arguments
			state = sqlstate.UndefinedFunction
		}
		k.fail(tree, state,
			"WITHIN GROUP (ORDER BY value) goes with mode, percentile_cont, percentile_disc and the ranks")
	}
	if tree.OrderBy != nil && tree.WithinGroup != nil {
		k.fail(tree, sqlstate.SyntaxError, "WITHIN GROUP cannot be combined with ORDER BY")
	}
	c.order = k.sortKeys(inner, slices.Concat(tree.OrderBy, tree.WithinGroup), nil)
	if tree.Distinct && (tree.WithinGroup != nil || aggfunc.IsPaired(c.agg.Func)) {
		k.unsupported(tree, tree.Name+" with DISTINCT")
	}
	for _, key := range c.order {
		if tree.Distinct && !algebra.Equal(key.expr, c.args[0]) {
			k.fail(key.at, sqlstate.InvalidColumnRef, "with DISTINCT, an aggregate can only be ordered by its argument")
		}
	}
	if (tree.Distinct || c.agg.Func == plan.ApproxDistinctAgg) && c.args != nil {
		k.checkComparable(tree, c.args[0])
	}
	if tree.Distinct && c.order == nil && c.args != nil && k.canSort(c.args[0]) {
		c.order = []sortKey{{expr: c.args[0], at: tree}} // Postgres sorts to find the duplicates
	}
	return c
}

// byEventTime binds first or last as arg_min or arg_max, because rewrites know only columns.
func (k *block) byEventTime(c call) call {
	times := slices.DeleteFunc(slices.Clone(k.input.Columns()), func(column string) bool { return !k.eventTimes[column] })
	if len(times) != 1 {
		k.fail(c.at, sqlstate.UndefinedFunction, "%s needs one table with a WATERMARK: otherwise use arg_min or arg_max",
			c.agg.Func)
	}
	c.agg.IsByEventTime = true
	if c.agg.Func == plan.FirstAgg {
		return c.with(plan.ArgMinAgg, c.args[0], plan.Col(times[0]))
	}
	return c.with(plan.ArgMaxAgg, c.args[0], plan.Col(times[0]))
}

// expandAggregate registers the calls that an operator computes for c, and returns its result.
func (k *block) expandAggregate(tree *parser.Call, c call, calls *[]call) plan.Expr {
	signature, _ := aggfunc.Lookup(string(c.agg.Func))
	switch f := c.agg.Func; {
	case f == plan.ArrayAgg:
		return k.register(calls, c)
	case f == plan.StringAgg:
		return k.stringAgg(tree, c, calls)
	case signature.OfList != "":
		value := c.args[0]
		if slices.Contains(signature.List, aggfunc.Paired) {
			value = plan.Call("row", c.args[0], c.args[1])
		}
		result := k.inZone(tree, plan.Call(signature.OfList, k.register(calls, c.with(plan.ArrayAgg, value))))
		k.typeOf(tree, result)
		return result
	case f == plan.ModeAgg:
		return k.register(calls, c.ofOrderedSet())
	case aggfunc.IsOrderedSet(f):
		return k.percentile(tree, c, calls)
	case f == plan.MinAgg || f == plan.MaxAgg || f == plan.BoolAndAgg || f == plan.BoolOrAgg:
		c.agg.Distinct = false
	case (f == plan.SumAgg || f == plan.AvgAgg) && k.MustTypeOf(c.args[0]).ID() == arrow.TIME64:
		c.args = []plan.Expr{k.cast(tree, c.args[0], types.Interval)}
	}
	c.order = nil
	if aggfunc.IsPaired(c.agg.Func) {
		return k.pairStatistic(c, calls)
	}
	return k.register(calls, c)
}

// pairStatistic binds corr and its relatives, which take floats.
func (k *block) pairStatistic(c call, calls *[]call) plan.Expr {
	args := slices.Clone(c.args)
	for i, arg := range args {
		if t := k.MustTypeOf(k.infer(arg, types.Float64)); !types.IsNumeric(t) && !isUntyped(arg) {
			k.fail(c.at, sqlstate.UndefinedFunction, "%s cannot take a value of type %s", c.agg.Func, types.Name(t))
		}
		args[i] = k.cast(c.at, arg, types.Float64)
	}
	if c.agg.Func == plan.RegrCountAgg { // a plain count is faster
		return k.register(calls, c.with(plan.CountAgg, plan.If(args[1].IsNotNull(), args[0], nil)))
	}
	return k.register(calls, c.with(c.agg.Func, args...))
}

// stringAgg joins a list. A separator that is not constant is stored in front of its value.
func (k *block) stringAgg(tree *parser.Call, c call, calls *[]call) plan.Expr {
	if arrow.TypeEqual(k.MustTypeOf(c.args[0]), types.Binary) {
		inHex := func(e plan.Expr) plan.Expr { return plan.Call("encode", k.cast(tree, e, types.Binary), "hex") }
		c.args = mapped(c.args, inHex)
		if c.agg.Distinct { // the only sort key is the value
			c.order = []sortKey{{c.args[0], c.order[0].descending, c.order[0].nullsFirst, tree}}
		}
		return plan.Call("decode", k.stringAgg(tree, c, calls), "hex")
	}
	value, separator := c.args[0], plan.Coalesce(c.args[1], "")
	if t := k.MustTypeOf(value); !types.IsText(t) && t.ID() != arrow.NULL {
		k.fail(tree, sqlstate.UndefinedFunction, "string_agg takes strings, not %s: cast the value to text",
			types.Name(t))
	}
	if t := k.MustTypeOf(value); types.IsPadded(t) || types.HasKeyForm(t) {
		// The function takes text, so char(n) loses its padding, and DISTINCT respects the case of citext.
		text := plan.Cast(value, types.String)
		if c.agg.Distinct {
			c.order = slices.Clone(c.order)
			for i := range c.order {
				c.order[i].expr = text
			}
		}
		value = text
	}
	present := value.IsNotNull()
	if c.filter != nil {
		present = c.filter.And(present)
	}
	c.filter = &present
	if len(separator.Columns()) == 0 {
		return plan.Call("array_to_string", k.register(calls, c.with(plan.ArrayAgg, value)), separator)
	}
	if c.agg.Distinct {
		k.unsupported(tree, "string_agg with DISTINCT and a separator that is not a constant")
	}
	for _, tieBreaker := range []plan.Expr{value, separator} {
		if !types.Orderable(k.MustTypeOf(tieBreaker)) { // Sabot lacks its collation
			tieBreaker = plan.Call("collate", tieBreaker, "C")
		}
		c.order = append(c.order, sortKey{expr: tieBreaker, at: tree})
	}
	parts := k.register(calls, c.with(plan.ArrayAgg, plan.Call("||", separator, value)))
	first := k.register(calls, c.with(plan.ArrayAgg, plan.Call("length", separator))).Index(1)
	return plan.Call("substr", plan.Call("array_to_string", parts, ""), first.Add(1))
}

func (k *block) percentile(tree *parser.Call, c call, calls *[]call) plan.Expr {
	if list, ok := tree.Args[0].(*parser.Operation); ok && list.Op == "array" && list.Args != nil {
		var values []any
		for _, fraction := range list.Args {
			values = append(values, k.percentile(&parser.Call{Args: []parser.Expr{fraction}}, c, calls))
		}
		rows := c.with(plan.CountAgg, c.order[0].expr)
		rows.order = nil
		return plan.If(k.register(calls, rows).Gt(0), plan.Call("array", values...), nil)
	}
	varies := len(k.expr(tree.Args[0]).Columns()) > 0
	if varies || (c.agg.Func == plan.PercentileContAgg && types.IsInterval(k.MustTypeOf(c.order[0].expr))) {
		return k.percentileOfList(tree.Args[0], c, calls)
	}
	fraction, null := k.fraction(tree.Args[0])
	c = c.ofOrderedSet()
	c.agg.Quantile = fraction
	if null {
		return plan.If(plan.Lit(false), k.register(calls, c), nil)
	}
	return k.register(calls, c)
}

// percentileOfList selects a percentile from the sorted values of a group, after the aggregation.
// The fraction may then depend on the keys of the group.
func (k *block) percentileOfList(tree parser.Expr, c call, calls *[]call) plan.Expr {
	value, continuous := c.order[0].expr, c.agg.Func == plan.PercentileContAgg
	if t := k.MustTypeOf(value); continuous && !types.IsInterval(t) {
		k.resultType(c.ofOrderedSet()) // fails unless the value is a number
		value = k.cast(c.at, value, types.Float64)
	}
	present := value.IsNotNull()
	if c.filter != nil {
		present = c.filter.And(present)
	}
	c.filter = &present
	list := k.register(calls, c.with(plan.ArrayAgg, value))

	fraction := k.cast(tree, k.expr(tree), types.Float64)
	valid := plan.Call("assert", plan.Coalesce(fraction.Ge(0).And(fraction.Le(1)), true),
		"the percentile is not between 0 and 1", string(sqlstate.OutOfRange))
	fraction = plan.If(valid, fraction, nil)
	size := plan.Call("cardinality", list)
	at := func(index plan.Expr) plan.Expr { return plan.Call("subscript", list, plan.Cast(index, types.Int64)) }
	if !continuous {
		return at(plan.If(fraction.Eq(0), 1.0, plan.Call("ceil", fraction.Mul(size))))
	}
	rank := fraction.Mul(size.Sub(1))
	below := plan.Call("floor", rank)
	low, high := at(below.Add(1)), at(below.Add(2))
	return plan.If(rank.Eq(below), low, low.Add(high.Sub(low).Mul(rank.Sub(below))))
}

// fraction evaluates the constant that selects a percentile.
func (k *block) fraction(tree parser.Expr) (fraction float64, null bool) {
	v, null := k.constant(tree, "a percentile", types.Float64)
	if !(v.Float >= 0 && v.Float <= 1) {
		k.fail(tree, sqlstate.OutOfRange, "the percentile %v is not between 0 and 1", v.Float)
	}
	return v.Float, null
}

// columnsFor computes the arguments of a call as columns of node.
func (k *block) columnsFor(c call) plan.Agg {
	a := c.agg
	guarded := func(e plan.Expr) plan.Expr { // an argument must not fail for a row that the filter rejects
		if c.filter == nil || e.Op == plan.OpCol {
			return e
		}
		return plan.If(*c.filter, e, nil)
	}
	for i, target := range []*string{&a.Column, &a.By}[:len(c.args)] {
		*target = k.column(c.at, "argument", k.sameType(c.args[i], guarded(c.args[i])))
	}
	order := slices.Clone(c.order)
	for i := range order {
		order[i].expr = k.sameType(order[i].expr, guarded(order[i].expr))
	}
	a.OrderBy = k.orderColumns(order)
	a.DerivedOrder = len(order) == 1 && k.hasJSON(order[0].expr) && algebra.Equal(c.order[0].expr, c.args[0])
	if c.filter != nil {
		a.Filter = new(plan.Col(k.column(c.at, "filter", *c.filter)))
	}
	return a
}

func (k *block) unknownAggregate(c *parser.Call) {
	if other := aggfunc.Replacement(c.Name); other != "" {
		k.fail(c, sqlstate.UndefinedFunction, "there is no aggregate %q: use %s", c.Name, other)
	}
	if slices.Contains(kernel.Functions(), c.Name) {
		k.fail(c, sqlstate.WrongObjectType, "there is no aggregate %q%s", c.Name, base.DidYouMean(c.Name, aggfunc.Names()))
	}
	k.unknownFunction(c, "aggregate", c.Name, aggfunc.Names())
}
