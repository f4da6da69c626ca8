package binder

import (
	"slices"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// block binds one SELECT. It first binds all expressions over the columns of FROM, and collects their
// subqueries, aggregates and window functions. It then stacks the operators on node, in the order in which
// SQL evaluates the clauses.
type block struct {
	*Binder
	scope  *scope
	input  *algebra.Node // the result of FROM
	node   *algebra.Node // the operators so far
	clause clause
	order  []plan.Order // of the rows of node, for operators without an order of their own

	replaced      map[parser.Expr]plan.Expr
	subqueryNames map[*parser.Subquery]string
	subqueries    map[string]plan.Expr // by text
	mentions      map[string][]node    // by column, for errors
	deferred      map[string]*deferred // by column
	computed      []plan.Expr          // the expressions that node has as columns

	rivals    *rivals // nil until the first expression
	branches  []branch
	invoked   []invoked
	groupedBy groupWindow
	grouping  grouping
	windows   windows
	sets      []setCall
	// groupedSets are the calls that precede the aggregation, because GROUP BY reads them.
	groupedSets []setCall

	// patternCall binds the special functions of MATCH_RECOGNIZE. It is nil in other blocks.
	patternCall func(*parser.Call) (e plan.Expr, ok bool)
}

// clause says what an expression may contain.
type clause struct {
	name                      string
	aggregates, windows, sets bool
}

// deferred is a column that is added to the plan when an operator first reads it. A subquery therefore
// runs before the aggregation if an aggregate reads it, and otherwise after it.
type deferred struct {
	at    node
	value plan.Expr     // either this,
	right *algebra.Node // or a subquery with at most one row
}

func (b *Binder) newBlock(at node, input *algebra.Node, s *scope) *block {
	if b.work++; b.work > maxBlocks {
		b.fail(at, sqlstate.TooComplex, "the statement has more than %d queries, counting those in views", maxBlocks)
	}
	s.block = &block{
		Binder:        b,
		scope:         s,
		input:         input,
		node:          input,
		replaced:      map[parser.Expr]plan.Expr{},
		subqueryNames: map[*parser.Subquery]string{},
		subqueries:    map[string]plan.Expr{},
		mentions:      map[string][]node{},
		deferred:      map[string]*deferred{},
	}
	return s.block
}

// enter sets the current clause until the returned function is called.
func (k *block) enter(c clause) (leave func()) {
	was := k.clause
	k.clause = c
	return func() { k.clause = was }
}

// mention records a reference to a column where it would have to be grouped.
func (k *block) mention(column string, at node) {
	for s := k.scope; s != nil; s = s.outer {
		if s.block != nil && s.block.clause.aggregates {
			s.block.mentions[column] = append(s.block.mentions[column], at)
		}
	}
}

// ready returns e over the columns of node, after it has added the deferred columns that e reads.
func (k *block) ready(at node, e plan.Expr) plan.Expr {
	e = k.grouping.rewrite(e)
	for _, c := range e.Columns() {
		k.provide(at, c)
	}
	return e
}

func (k *block) provide(at node, column string) {
	switch d := k.deferred[column]; {
	case k.node.Has(column):
	case d == nil && k.input.Has(column) && k.usingValues[column].Op != "":
		// The aggregation has dropped the column, but may have kept those that it is computed from.
		k.node = k.node.Extend(k.ready(at, k.usingValues[column]).As(column))
	case d == nil:
		if k.input.Has(column) {
			k.ungrouped(at, column)
		}
		for _, s := range k.groupedSets {
			if s.list.Name == column {
				k.fail(at, sqlstate.GroupingError, "GROUP BY has only an expression over this set-returning function: "+
					"group by the call itself, or move it to FROM")
			}
		}
	case d.right == nil:
		value := k.ready(d.at, d.value)
		k.node = k.node.Extend(value.As(column))
	default:
		k.apply(d.at, plan.LeftJoin, d.right)
	}
}

// apply joins node with a subquery.
func (k *block) apply(at node, kind plan.JoinKind, right *algebra.Node, on ...plan.Expr) {
	for _, c := range sortedKeys(right.Free()) {
		k.provide(at, c)
	}
	for i, e := range on {
		on[i] = k.ready(at, e)
	}
	k.node = k.Apply(kind, k.node, right, on...)
}

// column returns a column of node with the value of e.
func (k *block) column(at node, hint string, e plan.Expr) string {
	if e = k.ready(at, e); e.Op == plan.OpCol && k.node.Has(e.Column) {
		return e.Column
	}
	i := slices.IndexFunc(k.computed, func(c plan.Expr) bool { return algebra.Equal(c, e) && k.node.Has(c.Name) })
	if i >= 0 {
		return k.computed[i].Name
	}
	e = k.define(hint, e)
	k.computed = append(k.computed, e)
	// Independent expressions share a projection.
	if last := k.node; last.Op == algebra.ProjectOp && last.PassesThrough(e.Columns()) {
		k.node = last.Inputs[0].Project(append(slices.Clip(last.Exprs), e)...)
	} else {
		k.node = last.Extend(e)
	}
	return e.Name
}

func (k *block) filter(at node, condition plan.Expr) {
	condition = k.ready(at, condition)
	k.node = k.node.Filter(condition)
}

// later returns a column that will have the value of e.
func (k *block) later(at node, hint string, e plan.Expr) plan.Expr {
	if e.Op == plan.OpCol {
		return e
	}
	column := k.define(hint, e)
	k.deferred[column.Name] = &deferred{at: at, value: column}
	return plan.Col(column.Name)
}

// branch is a part of an expression that is evaluated only under a condition.
type branch struct {
	parser.Span
	condition func() plan.Expr
}

// guard is the condition under which a subquery is needed.
type guard struct {
	block     *block
	subquery  *parser.Subquery
	source    string
	condition *plan.Expr // bound on first use
}

// ungrouped reports a column that is read after the aggregation has dropped it.
func (k *block) ungrouped(at node, column string) {
	name := column
	for _, c := range k.scope.columns {
		if c.Column == column {
			name = c.Name
		}
	}
	for _, mention := range k.mentions[column] {
		if mention.Pos().Start >= at.Pos().Start && mention.Pos().End <= at.Pos().End {
			at = mention
		}
	}
	k.fail(at, sqlstate.GroupingError, "the column %q must be in GROUP BY or inside an aggregate", name)
}
