package binder

import (
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// hypotheticalRank binds a call such as rank(5) WITHIN GROUP (ORDER BY n): the rank that a row with
// these values would have in the group. That only takes counting the rows that sort before it.
func (k *block) hypotheticalRank(tree *parser.Call, f plan.AggFunc) plan.Expr {
	switch {
	case !f.IsRanking() || f == plan.RowNumberFunc || f == plan.NtileFunc:
		k.fail(tree, sqlstate.UndefinedFunction, "%s needs an OVER clause instead of WITHIN GROUP", tree.Name)
	case len(tree.Args) != len(tree.WithinGroup):
		k.fail(tree, sqlstate.UndefinedFunction, "%s needs one argument for each key of WITHIN GROUP", tree.Name)
	case tree.Distinct || tree.OrderBy != nil:
		k.fail(tree, sqlstate.SyntaxError, "WITHIN GROUP cannot be combined with DISTINCT or ORDER BY")
	}
	inner := clause{name: "another aggregate"}
	c := call{at: tree, order: k.sortKeys(inner, tree.WithinGroup, nil)}
	if tree.Filter != nil {
		c.filter = new(k.condition(clause{name: "FILTER"}, tree.Filter))
	}
	owner := k.ownerOf(tree, c)

	// The rows compare lexicographically. tied holds for those that equal the arguments so far.
	all := plan.Lit(true)
	if c.filter != nil {
		all = plan.Coalesce(*c.filter, false)
	}
	before, tied := plan.Lit(false), all
	var keys []any
	for i, key := range c.order {
		arg := k.in(inner, tree.Args[i])
		if len(arg.Columns()) > 0 {
			if owner != k {
				k.unsupported(tree.Args[i], "an argument that is not a constant in a rank of an outer query")
			}
			k.grouping.direct = append(k.grouping.direct, item{expr: arg, at: tree.Args[i]})
		}
		precedes, equals := k.compareInOrder(key, arg)
		before, tied = before.Or(tied.And(precedes)), tied.And(equals)
		algebra.CheckSize(before)
		keys = append(keys, key.expr)
	}

	count := func(filter plan.Expr, distinct ...plan.Expr) plan.Expr {
		agg := plan.Agg{Func: plan.CountAgg, Distinct: distinct != nil}
		return k.register(&owner.grouping.calls, call{at: tree, agg: agg, args: distinct, filter: &filter})
	}
	switch f {
	case plan.RankFunc:
		return count(before).Add(1)
	case plan.DenseRankFunc:
		return count(before, plan.Call("row", keys...)).Add(1)
	case plan.PercentRankFunc:
		return plan.Cast(count(before), types.Float64).Div(plan.Call("greatest", count(all), 1))
	}
	return plan.Cast(count(before.Or(tied)).Add(1), types.Float64).Div(count(all).Add(1))
}

// compareInOrder returns the conditions that a sort key precedes a value, and that it equals it.
// Neither is ever null.
func (k *block) compareInOrder(key sortKey, value plan.Expr) (precedes, equals plan.Expr) {
	at := *key.at.Pos()
	compare := func(op string) plan.Expr {
		return k.expr(&parser.Operation{Span: at, Op: op, Args: []parser.Expr{&bound{at, key.expr}, &bound{at, value}}})
	}
	op, byNulls := "<", key.expr.IsNotNull()
	if key.descending {
		op = ">"
	}
	if key.nullsFirst {
		byNulls = value.IsNotNull()
	}
	bothNull := key.expr.IsNull().And(value.IsNull())
	return plan.Coalesce(compare(op), byNulls), plan.Coalesce(compare("="), bothNull)
}
