package binder

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
)

// expr binds and type-checks an expression of the current clause.
func (k *block) expr(tree parser.Expr) plan.Expr { return k.bindExpr(k, tree) }

func (k *block) exprs(trees []parser.Expr) (all []plan.Expr) {
	for _, tree := range trees {
		all = append(all, k.expr(tree))
	}
	return all
}

// in binds an expression of a clause.
func (k *block) in(c clause, tree parser.Expr) plan.Expr {
	defer k.enter(c)()
	return k.expr(tree)
}

// condition binds an expression that must be a bool.
func (k *block) condition(c clause, tree parser.Expr) plan.Expr {
	e := k.asCondition(k.in(c, tree))
	if t := k.MustTypeOf(e); t.ID() != arrow.BOOL && !isUntyped(e) && t.ID() != arrow.NULL {
		k.fail(tree, sqlstate.DatatypeMismatch, "the condition of %s must be a boolean, not %s", c.name, types.Name(t))
	}
	return k.cast(tree, e, types.Boolean)
}

// constant binds and computes an argument that must be known before the query runs.
func (k *block) constant(tree parser.Expr, what string, t arrow.DataType) (v types.Value, null bool) {
	e := k.in(clause{name: what}, tree)
	if len(e.Columns()) > 0 {
		k.unsupported(tree, what+" that is not a constant")
	}
	return k.evaluate(tree, k.cast(tree, e, t))
}
