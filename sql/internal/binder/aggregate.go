package binder

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/sql/internal/algebra"
	"github.com/sabot-stream/sabot/sql/parser"
)

// register adds a call to a list unless it is there, and returns the column of its result.
func (b *Binder) register(calls *[]call, c call) plan.Expr {
	if i := slices.IndexFunc(*calls, c.equal); i >= 0 {
		return plan.Col((*calls)[i].agg.Name)
	}
	t, narrow := b.resultType(c)
	c.agg.Name = b.New(string(c.agg.Func), t)
	*calls, b.narrow[c.agg.Name] = append(*calls, c), narrow
	return plan.Col(c.agg.Name)
}

func (b *Binder) resultType(c call) (t arrow.DataType, narrow bool) {
	switch f := c.agg.Func; {
	case f == plan.PercentRankFunc || f == plan.CumeDistFunc:
		return types.Float64, false
	case f.IsRanking() || f == plan.CountAgg:
		return types.Int64, f == plan.NtileFunc
	case f.IsNavigation() && c.args == nil:
		return types.Boolean, false
	}
	arg := b.MustTypeOf(c.args[0])
	if arg.ID() == arrow.NULL {
		arg = types.String
	}
	t = arg
	if !c.agg.Func.IsNavigation() {
		t = aggfunc.ResultType(c.agg.Func, arg)
	}
	if t == nil {
		b.fail(c.at, sqlstate.UndefinedFunction, "%s cannot take a value of type %s", c.agg.Func, types.Name(arg))
	}
	switch c.agg.Func {
	case plan.MinAgg, plan.MaxAgg:
		b.check(c.at, sqlstate.UndefinedFunction, types.CheckOrderable(arg))
	case plan.ArgMinAgg, plan.ArgMaxAgg:
		b.check(c.at, sqlstate.UndefinedFunction, types.CheckOrderable(b.MustTypeOf(c.args[1])))
	}
	return t, c.agg.Func != plan.SumAgg && !c.agg.Counts() && b.isNarrow(c.args[0])
}

// aggregateCall binds an aggregate. It belongs to the innermost query whose columns it reads.
func (k *block) aggregateCall(tree *parser.Call) plan.Expr {
	c := k.arguments(tree, clause{name: "another aggregate"})
	owner := k
	columns, subqueries := k.inputsOf(algebra.ColumnsOf(c.exprs()...))
	for s := k.scope; s != nil; s = s.outer {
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
	for i := 0; tree.OrderBy == nil && tree.WithinGroup == nil && !tree.Distinct && i < len(owner.order); i++ {
		o := owner.order[i]
		c.order = append(c.order, sortKey{plan.Col(o.Column), o.Descending, o.NullsFirst, tree})
	}
	return k.expandAggregate(tree, c, &owner.grouping.calls)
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
	c := call{at: tree, agg: plan.Agg{Func: aggregates[tree.Name], Distinct: tree.Distinct}}
	args, want := tree.Args, 1
	switch f := c.agg.Func; {
	case f == plan.CountAgg && len(args) == 0, f == plan.ModeAgg:
		want = 0
	case f == plan.StringAgg, f == jsonObjectAgg, f == plan.ArgMinAgg, f == plan.ArgMaxAgg, aggfunc.IsPaired(f):
		want = 2
	}
	if len(args) != want {
		k.fail(tree, sqlstate.UndefinedFunction, "%s takes %d arguments, not %d", tree.Name, want, len(args))
	}
	c.args = k.exprs(args)
	if tree.Filter != nil {
		inner.name = "FILTER"
		c.filter = new(k.condition(inner, tree.Filter))
	}
	if aggfunc.IsOrderedSet(c.agg.Func) != (len(tree.WithinGroup) == 1) {
		k.fail(tree, sqlstate.WrongObjectType,
			"WITHIN GROUP (ORDER BY value) goes with mode, percentile_cont and percentile_disc")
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
	if tree.Distinct && c.order == nil && c.args != nil && types.Orderable(k.MustTypeOf(c.args[0])) {
		c.order = []sortKey{{expr: c.args[0], at: tree}} // Postgres sorts to find the duplicates
	}
	return c
}

// expandAggregate expresses an aggregate with the types of Postgres through those of the engine.
func (k *block) expandAggregate(tree *parser.Call, c call, calls *[]call) plan.Expr {
	switch c.agg.Func {
	case plan.ArrayAgg:
		return k.register(calls, c)
	case plan.JSONAgg:
		return k.zoned(plan.Call("to_jsonb", k.register(calls, c.with(plan.ArrayAgg, c.args...))))
	case jsonObjectAgg:
		return k.jsonObject(c, calls)
	case plan.StringAgg:
		return k.stringAgg(tree, c, calls)
	case plan.PercentileContAgg, plan.PercentileDiscAgg:
		return k.percentile(tree, c, calls)
	case plan.ModeAgg:
		return k.register(calls, c.ofOrderedSet())
	}
	c.order = nil
	if aggfunc.IsPaired(c.agg.Func) {
		return k.pairStatistic(c, calls)
	}
	if c.args == nil {
		return k.register(calls, c)
	}
	x := c.args[0]
	t := k.MustTypeOf(x)
	exact, wide := types.IsExact(t), x
	if types.IsInteger(t) && !k.isNarrow(x) {
		wide = numeric(x)
	}
	switch f := c.agg.Func; {
	case f == plan.SumAgg && t.ID() == arrow.FLOAT32:
		return plan.Cast(k.register(calls, c), t)
	case f == plan.SumAgg:
		return k.register(calls, c.with(f, wide))
	case f == plan.AvgAgg && exact:
		sum, count := k.register(calls, c.with(plan.SumAgg, wide)), k.register(calls, c.with(plan.CountAgg, x))
		return numeric(sum).Div(plan.Call("nullif", count, 0))
	case exact && (f == plan.StdDevAgg || f == plan.StdDevPopAgg || f == plan.VarSampAgg || f == plan.VarPopAgg):
		return k.register(calls, c.with(f, k.Convert(x, types.Numeric)))
	case f == plan.MinAgg || f == plan.MaxAgg || f == plan.BoolAndAgg || f == plan.BoolOrAgg:
		c.agg.Distinct = false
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

// jsonObject parses the text of the members, of which the last wins among those with the same key. A
// null key leaves the text invalid, which is an error as in Postgres.
func (k *block) jsonObject(c call, calls *[]call) plan.Expr {
	text := func(e plan.Expr) plan.Expr {
		return plan.Coalesce(plan.Cast(k.zoned(plan.Call("to_jsonb", e)), types.String), "null")
	}
	key := c.args[0]
	if k.MustTypeOf(key).ID() != arrow.TIMESTAMP { // whose JSON form is another string
		key = k.cast(c.at, key, types.String)
	}
	member := plan.Call("concat", text(key), ":", text(c.args[1]))
	members := plan.Call("array_to_string", k.register(calls, c.with(plan.ArrayAgg, member)), ",")
	return plan.Cast(plan.Call("||", "{", plan.Call("||", members, "}")), types.JSON)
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
	fraction, null := k.constant(tree.Args[0], "a percentile", types.Float64)
	if !(fraction.Float >= 0 && fraction.Float <= 1) {
		k.fail(tree.Args[0], sqlstate.OutOfRange, "the percentile %v is not between 0 and 1", fraction.Float)
	}
	c = c.ofOrderedSet()
	c.agg.Quantile = fraction.Float
	if null {
		return plan.If(plan.Lit(false), k.register(calls, c), nil)
	}
	return k.register(calls, c)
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
	if c.filter != nil {
		a.Filter = new(plan.Col(k.column(c.at, "filter", *c.filter)))
	}
	return a
}

func (k *block) unknownAggregate(c *parser.Call) {
	k.fail(c, sqlstate.UndefinedFunction, "there is no aggregate %q%s",
		c.Name, base.DidYouMean(c.Name, sortedKeys(aggregates)))
}
