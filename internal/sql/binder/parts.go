package binder

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// This file has the bound parts of a SELECT, which a block collects before it builds the operators.

// node is any part of a syntax tree.
type node interface{ Pos() *parser.Span }

// bound is a part of a syntax tree that has been bound already.
type bound struct {
	parser.Span
	expr plan.Expr
}

// item is a bound item of a select list.
type item struct {
	name string
	expr plan.Expr
	at   node
}

// sortKey is a bound item of ORDER BY.
type sortKey struct {
	expr                   plan.Expr
	descending, nullsFirst bool
	at                     node
}

func sameSortKey(a, b sortKey) bool {
	return a.descending == b.descending && a.nullsFirst == b.nullsFirst && algebra.Equal(a.expr, b.expr)
}

// call is an aggregate or window function of the engine, whose arguments are not yet columns.
type call struct {
	at     node
	agg    plan.Agg    // its Name is the column of the result
	args   []plan.Expr // the value, and the key of arg_min and arg_max
	filter *plan.Expr
	order  []sortKey
}

func (c call) exprs() []plan.Expr {
	all := slices.Clone(c.args)
	for _, key := range c.order {
		all = append(all, key.expr)
	}
	if c.filter != nil {
		all = append(all, *c.filter)
	}
	return all
}

func (c call) equal(d call) bool {
	a, b := c.agg, d.agg
	return a.Func == b.Func && a.Distinct == b.Distinct && a.N == b.N && a.Quantile == b.Quantile &&
		len(c.args) == len(d.args) && slices.EqualFunc(c.order, d.order, sameSortKey) &&
		slices.EqualFunc(c.exprs(), d.exprs(), algebra.Equal)
}

// with returns c with another function and other arguments.
func (c call) with(f plan.AggFunc, args ...plan.Expr) call {
	c.agg.Func, c.agg.OfList, c.args = f, "", args
	return c
}

// ofOrderedSet returns c with the key of WITHIN GROUP as its argument.
func (c call) ofOrderedSet() call {
	c.args = []plan.Expr{c.order[0].expr}
	if !c.order[0].descending {
		c.order = nil
	}
	return c
}

// grouping is the aggregation of a SELECT.
type grouping struct {
	keys    []item  // the distinct expressions of GROUP BY
	sets    [][]int // indices into keys
	calls   []call
	masks   []mask
	columns []string // of the keys, once the aggregation is built

	// direct has the arguments of hypothetical ranks that read columns. They are computed for each row,
	// so they must be the same for all rows of a group.
	direct []item
}

func (g *grouping) index(e plan.Expr) int {
	return slices.IndexFunc(g.keys, func(key item) bool { return algebra.Equal(key.expr, e) })
}

// rewrite replaces the keys in an expression with their columns, once the aggregation is built. A constant
// stays, unless some grouping set makes it null.
func (g *grouping) rewrite(e plan.Expr) plan.Expr {
	if g.columns == nil {
		return e
	}
	return algebra.Rewrite(e, func(part plan.Expr) (plan.Expr, bool) {
		i := g.index(part)
		if i < 0 || (len(part.Columns()) == 0 && (len(g.sets) == 1 || !algebra.Equal(part, e))) {
			return part, false
		}
		return plan.Col(g.columns[i]), true
	})
}

// mask is a call of grouping().
type mask struct {
	column string
	args   []item
}

// groupWindow is a window function in GROUP BY.
type groupWindow struct {
	function string
	args     []plan.Expr
	*algebra.TimeWindow
}

// windows holds the OVER clauses of a SELECT.
type windows struct {
	named []parser.NamedWindow
	all   []*window
}

func (ws *windows) defines(column string) bool {
	return slices.ContainsFunc(ws.all, func(w *window) bool {
		return slices.ContainsFunc(w.calls, func(c call) bool { return c.agg.Name == column })
	})
}

// window is a distinct OVER clause with its functions.
type window struct {
	after     *window // computes a column that this one reads; may be nil
	at        node
	partition []plan.Expr
	order     []sortKey
	frame     plan.Frame
	calls     []call
}

// setCall is a list whose elements become rows.
type setCall struct {
	at   node
	list plan.Expr // named after the column of its elements
}
