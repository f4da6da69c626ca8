package binder

import (
	"cmp"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// New returns a binder for a statement in the given text.
func New(env Env, source string) *Binder {
	b := &Binder{Columns: algebra.NewColumns(), env: env, source: source, bare: map[string]bool{},
		eventTimes: map[string]bool{}, procTimes: map[string]bool{}, bindExpr: (*block).lower}
	b.unreadLists, b.usingValues = map[*parser.Select]bool{}, map[string]plan.Expr{}
	b.windowBounds = map[string]windowBound{}
	b.bindUserTable = (*Binder).userTable
	b.jsonCollations = map[string]string{}
	b.lowerBounds = map[string]lowerBound{}
	b.excluded = map[string]string{}
	b.zoneName = cmp.Or(env.Zone, "UTC")
	if calendar.IsUTC(env.Zone) {
		b.env.Zone = "" // Without conversions, more queries can use windows and indexes.
	}
	b.writtenIn(env.LiteralZone)
	return b
}

// Query binds a query.
func (b *Binder) Query(q *parser.Query) (r Relation, err error) {
	defer parser.Catch(&err)
	if r, err = b.PlainView(q); err != nil {
		return r, err
	}
	return b.withoutExcluded(q, r), nil
}

// PlainView is like Query for a view that its readers inline. The result may depend on excluded columns, so
// it only serves to describe the view.
func (b *Binder) PlainView(q *parser.Query) (r Relation, err error) {
	defer parser.Catch(&err)
	b.noteBareNames(q)
	b.noteCollations(q)
	return b.query(q, nil).result(), nil
}

// QueryPage is like Query for a caller that reads the result once. If the query has no order, that caller
// applies the page itself. It then gets the first rows of the input, and can stop early.
func (b *Binder) QueryPage(q *parser.Query) (r Relation, page Page, err error) {
	defer parser.Catch(&err)
	b.noteBareNames(q)
	b.noteCollations(q)
	r, page = b.sorted(q, nil)
	// The caller stops only after a whole batch, which would be thousands of external calls.
	canStopEarly := r.result().Order == nil && !r.Node.EndsInCalls()
	if !q.WithTies && (canStopEarly || page.Limit < 0) {
		return b.withoutExcluded(q, r.result()), page, nil
	}
	return b.withoutExcluded(q, b.limited(q, r, page).result()), Page{Limit: -1}, nil
}

// Computed binds a computed column of a table. Columns has a named expression for each field of the table,
// and the result is in terms of those expressions.
func (b *Binder) Computed(t *algebra.Table, columns []plan.Expr,
	tree parser.Expr) (_ plan.Expr, _ arrow.DataType, err error) {
	defer parser.Catch(&err)
	from := b.scan(t, t.Name, parser.Alias{})
	k := b.newBlock(tree, from.node, from.names)
	value := b.define("computed", k.in(clause{name: "a computed column"}, tree))
	return algebra.Rewrite(value, func(e plan.Expr) (plan.Expr, bool) {
		if e.Op != plan.OpCol {
			return e, false
		}
		i := slices.Index(from.node.Columns(), e.Column)
		if e.Column == algebra.Now {
			b.fail(tree, sqlstate.Unsupported, "a computed column cannot follow the clock: for the time at which a row "+
				"arrives, write AS proctime()")
		}
		if i < 0 {
			b.unsupported(tree, "a subquery or a set-returning function in a computed column")
		}
		return columns[i].As(""), true
	}), b.Type(value.Name), nil
}

// FixedInterval evaluates a constant interval without months.
func (b *Binder) FixedInterval(tree parser.Expr) (d time.Duration, err error) {
	defer parser.Catch(&err)
	v, null := b.newBlock(tree, algebra.Unit(), &scope{}).constant(tree, "an interval", types.Interval)
	if null {
		b.unsupported(tree, "a null interval")
	}
	return b.duration(tree, v), nil
}
