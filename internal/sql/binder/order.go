package binder

import (
	"slices"
	"strconv"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

func (k *block) sortKeys(c clause, keys []parser.SortKey, items []item) (all []sortKey) {
	for _, key := range keys {
		e := k.outputOrExpr(c, key.Expr, items)
		k.check(key.Expr, sqlstate.UndefinedFunction, types.CheckOrderable(k.MustTypeOf(e)))
		all = append(all, sortKey{e, key.Descending, key.NullsFirst, key.Expr})
	}
	return all
}

// outputOrExpr binds an expression in which a number or a plain name may denote an item of the select
// list. items is nil where that is not so.
func (k *block) outputOrExpr(c clause, tree parser.Expr, items []item) plan.Expr {
	if i := k.outputIndex(c, tree, items); i >= 0 {
		return items[i].expr
	}
	return k.in(c, tree)
}

// outputIndex returns the index of the item that a number or a plain name denotes, or -1.
func (k *block) outputIndex(c clause, tree parser.Expr, items []item) int {
	switch n := tree.(type) {
	case *parser.Literal:
		if items == nil {
			break
		}
		position, err := strconv.Atoi(n.Text)
		if err != nil || n.Kind != parser.NumberLiteral {
			k.fail(n, sqlstate.SyntaxError, "a constant in %s must be the position of a column", c.name)
		}
		if position < 1 || position > len(items) {
			k.fail(n, sqlstate.InvalidColumnRef, "%s position %d is not in the select list", c.name, position)
		}
		return position - 1
	case *parser.Name:
		found := Find(items, func(i item) string { return i.name }, n.Parts[0])
		if len(n.Parts) > 1 || found == nil {
			break
		}
		exact := plan.Identifier{Name: parser.Ident{Identifier: n.Parts[0]}.Normalized(), Quoted: true}
		if items[found[0]].name != exact.Name && Find(k.scope.columns, outputName, exact) != nil {
			break // Postgres would not find the output, whose name is in another case.
		}
		if slices.ContainsFunc(found, func(i int) bool { return !algebra.Equal(items[i].expr, items[found[0]].expr) }) {
			k.fail(n, sqlstate.AmbiguousColumn, "%s %q is ambiguous", c.name, n.Parts[0].Name)
		}
		return found[0]
	}
	return -1
}

// orderColumns computes sort keys as columns. A repeated key has no effect, and is dropped.
func (k *block) orderColumns(keys []sortKey) (order []plan.Order) {
	for _, key := range keys {
		if k.hasJSON(key.expr) {
			key.expr = k.jsonSortKey(key.at, key.expr)
		}
		column := k.column(key.at, "order", key.expr)
		if !slices.ContainsFunc(order, func(o plan.Order) bool { return o.Column == column }) {
			order = append(order, plan.Order{Column: column, Descending: key.descending, NullsFirst: key.nullsFirst})
		}
	}
	return order
}
