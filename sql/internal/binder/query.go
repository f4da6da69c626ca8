package binder

import (
	"math"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/sql/internal/algebra"
	"github.com/sabot-stream/sabot/sql/parser"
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
		outer = b.with(q.With, outer)
	}
	if s, ok := q.Body.(*parser.Select); ok {
		r = b.selectBlock(s, q.OrderBy, outer)
	} else if r = b.body(q.Body, outer); q.OrderBy != nil {
		r = b.orderOutputs(r, q.OrderBy, outer)
	}
	if q.WithTies && q.OrderBy == nil {
		b.fail(q, parser.SyntaxError, "WITH TIES needs an ORDER BY clause")
	}
	k := b.newBlock(q, algebra.Unit(), &scope{outer: outer})
	return r, Page{Offset: k.count(q.Offset, "an OFFSET", 0), Limit: k.count(q.Limit, "a LIMIT", -1)}
}

func (b *Binder) with(ctes []parser.CTE, outer *scope) *scope {
	s := &scope{outer: outer, ctes: map[string]Relation{}}
	for _, cte := range ctes {
		r, name := b.query(cte.Query, s), cte.Name.Normalized()
		if s.ctes[name].Node != nil {
			b.fail(&cte.Name, parser.DuplicateAlias, "WITH defines %q twice", name)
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
	r.Order = k.orderColumns(order)
	r.Node = k.node
	return r
}

// count binds the argument of LIMIT or OFFSET.
func (k *block) count(tree parser.Expr, what string, absent int64) int64 {
	if tree == nil {
		return absent
	}
	v, null := k.constant(tree, what, types.Int64)
	if null {
		return absent
	}
	if v.Int < 0 {
		k.fail(tree, parser.DataException, "%s must not be negative", what)
	}
	return min(v.Int, math.MaxInt64/2)
}

func (b *Binder) limited(q *parser.Query, r Relation, p Page) Relation {
	last := p.Offset + p.Limit
	switch {
	case p.Limit == 0:
		r.Node = r.Node.Filter(plan.Lit(false))
	case p.Limit > 0 && last <= algebra.MaxTop && (p.Offset == 0 || !q.WithTies):
		top := &algebra.Node{Op: algebra.TopOp, Inputs: []*algebra.Node{r.Node}, Order: r.Order, Limit: int(last)}
		if r.Node, top.Ties = top, q.WithTies; p.Offset > 0 {
			top.Position = b.New("row_number", types.Int64)
			r.Node = top.Filter(plan.Col(top.Position).Gt(p.Offset))
		}
	case p.Limit > 0 || p.Offset > 0:
		number := plan.Agg{Func: plan.RowNumberFunc, Name: b.New("row_number", types.Int64)}
		bounded := number
		window := &algebra.Node{Op: algebra.WindowOp, Inputs: []*algebra.Node{r.Node}, Order: r.Order,
			Frame: defaultFrame}
		if window.Aggs = []plan.Agg{number}; q.WithTies {
			bounded = plan.Agg{Func: plan.RankFunc, Name: b.New("rank", types.Int64)}
			window.Aggs = append(window.Aggs, bounded)
		}
		if r.Node = window.Filter(plan.Col(number.Name).Gt(p.Offset)); p.Limit > 0 {
			r.Node = r.Node.Filter(plan.Col(bounded.Name).Le(last))
		}
	}
	return r
}
