package binder

import (
	"math"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

func (b *Binder) query(q *parser.Query, outer *scope) Relation {
	r, page := b.sorted(q, outer)
	return b.limited(q, r, page)
}

// Page is the range of rows that OFFSET and LIMIT select.
type Page struct {
	Offset int64
	Limit  int64 // negative: all
}

// sorted binds a query up to its ORDER BY.
func (b *Binder) sorted(q *parser.Query, outer *scope) (r Relation, page Page) {
	if q.With != nil {
		outer = b.with(q, outer)
	}
	if s, ok := q.Body.(*parser.Select); ok {
		r = b.selectBlock(s, q.OrderBy, outer)
	} else {
		r = b.body(q.Body, outer)
		if q.OrderBy != nil {
			r = b.orderOutputs(r, q.OrderBy, outer)
		}
	}
	if q.WithTies && q.OrderBy == nil {
		b.fail(q, sqlstate.SyntaxError, "WITH TIES needs an ORDER BY clause")
	}
	k := b.newBlock(q, algebra.Unit(), &scope{outer: outer})
	if hasColumns(q.Offset, outer) || hasColumns(q.Limit, outer) {
		return b.limitedByRow(q, r, outer), Page{Limit: -1}
	}
	return r, Page{Offset: k.count(q.Offset, "an OFFSET", 0, sqlstate.NegativeOffset),
		Limit: k.count(q.Limit, "a LIMIT", -1, sqlstate.NegativeLimit)}
}

func (b *Binder) with(q *parser.Query, outer *scope) *scope {
	named := map[string]bool{}
	_ = parser.Walk(q, func(n parser.Statement, _ int) error { // the visitor never fails
		if t, ok := n.(*parser.TableRef); ok {
			named[t.Name[0].Normalized()] = true
		}
		return nil
	})
	s := &scope{outer: outer, ctes: map[string]Relation{}}
	for i, cte := range q.With {
		name := cte.Name.Normalized()
		restore := b.unevaluatedIf(!named[name])
		if cte.Recursive {
			b.refuseForwardReferences(cte, q.With[i+1:])
		}
		var r Relation
		if cte.Recursive && references(cte.Query, name) > 0 {
			earlier := b.Recursions
			r = b.recursive(cte, s, b.body)
			if references(q, name) == 1 { // nothing else reads it, so it need not end
				b.Recursions = earlier
			}
		} else {
			r = b.query(cte.Query, s)
		}
		restore()
		if s.ctes[name].Node != nil {
			b.fail(&cte.Name, sqlstate.DuplicateAlias, "WITH defines %q twice", name)
		}
		r.Outputs = b.renamed(r.Outputs, cte.Columns)
		s.ctes[name] = r
	}
	return s
}

func (b *Binder) body(body parser.QueryBody, outer *scope) Relation {
	switch n := body.(type) {
	case *parser.Select:
		return b.selectBlock(n, nil, outer)
	case *parser.SetOperation:
		return b.setOperation(n, outer)
	case *parser.Values:
		return b.values(n, outer, nil)
	}
	return b.query(body.(*parser.Query), outer)
}

// orderOutputs sorts the result of a query that is not a SELECT.
func (b *Binder) orderOutputs(r Relation, keys []parser.SortKey, outer *scope) Relation {
	k := b.newBlock(keys[0].Expr, r.Node, &scope{outer: outer, columns: r.Outputs})
	var items []item
	for _, o := range r.Outputs {
		items = append(items, item{o.Name, plan.Col(o.Column), keys[0].Expr})
	}
	order := k.sortKeys(clause{name: "ORDER BY"}, keys, items)
	r.Order, r.incidental = k.orderColumns(order), false
	r.Node = k.node
	return r
}

// count binds the argument of LIMIT or OFFSET.
func (k *block) count(tree parser.Expr, what string, absent int64, negative sqlstate.Code) int64 {
	if tree == nil {
		return absent
	}
	v, null := k.constant(tree, what, types.Int64)
	if null {
		return absent
	}
	if v.Int < 0 {
		k.fail(tree, negative, "%s must not be negative", what)
	}
	return min(v.Int, math.MaxInt64/2)
}

// hasColumns reports whether an expression, which may be nil, has a subquery or a name.
func hasColumns(tree parser.Expr, s *scope) (found bool) {
	_ = parser.Walk(tree, func(n parser.Statement, _ int) error { // the visitor never fails
		switch n.(type) {
		case *parser.Name, *parser.Subquery:
			found = true
		case *parser.Parameter: // the argument of a function may be a column
			found = found || s.enclosingFunction() != nil
		}
		return nil
	})
	return found
}

// limitedByRow applies a LIMIT or OFFSET that is not a constant, by numbering the rows.
func (b *Binder) limitedByRow(q *parser.Query, r Relation, outer *scope) Relation {
	window, number, bounded := b.numbered(q, r)
	k := b.newBlock(q, window, &scope{outer: outer})
	count := func(tree parser.Expr, absent int64) plan.Expr {
		if tree == nil {
			return plan.Lit(absent)
		}
		n := plan.Coalesce(k.cast(tree, k.in(clause{name: "LIMIT or OFFSET"}, tree), types.Int64), absent)
		return n.Div(plan.If(n.Lt(0), 0, 1)) // division by zero rejects a negative number
	}
	offset := count(q.Offset, 0)
	k.filter(q, number.Gt(offset).And(bounded.Sub(offset).Le(count(q.Limit, math.MaxInt64))))
	r.Node = k.node
	return r
}

// numbered returns the rows of r with their numbers, and the value that LIMIT bounds.
func (b *Binder) numbered(q *parser.Query, r Relation) (window *algebra.Node, number, bounded plan.Expr) {
	window = &algebra.Node{Op: algebra.WindowOp, Inputs: []*algebra.Node{r.Node}, Order: r.Order, Frame: defaultFrame}
	window.Aggs = []plan.Agg{{Func: plan.RowNumberFunc, Name: b.New("row_number", types.Int64)}}
	if q.WithTies {
		window.Aggs = append(window.Aggs, plan.Agg{Func: plan.RankFunc, Name: b.New("rank", types.Int64)})
	}
	return window, plan.Col(window.Aggs[0].Name), plan.Col(window.Aggs[len(window.Aggs)-1].Name)
}

func (b *Binder) limited(q *parser.Query, r Relation, p Page) Relation {
	last := p.Offset + p.Limit
	switch {
	case p.Limit == 0:
		r.Node = r.Node.Filter(plan.Lit(false))
	case p.Limit > 0 && last <= algebra.MaxTop && (p.Offset == 0 || !q.WithTies):
		top := &algebra.Node{Op: algebra.TopOp, Inputs: []*algebra.Node{r.Node}, Order: r.Order, Limit: int(last)}
		top.Ties = q.WithTies
		r.Node = top
		if p.Offset > 0 {
			top.Position = b.New("row_number", types.Int64)
			r.Node = top.Filter(plan.Col(top.Position).Gt(p.Offset))
		}
	case p.Limit > 0 || p.Offset > 0:
		window, number, bounded := b.numbered(q, r)
		r.Node = window.Filter(number.Gt(p.Offset))
		if p.Limit > 0 {
			r.Node = r.Node.Filter(bounded.Le(last))
		}
	}
	return r
}
