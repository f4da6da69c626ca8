package parser

import (
	"fmt"
	"strings"
)

// createIndex parses the rest of a CREATE INDEX.
func (p *parser) createIndex() *CreateIndex {
	p.take("concurrently") // no index blocks the writes to its view
	index := &CreateIndex{IfNotExists: p.take("if", "not", "exists")}
	if index.IfNotExists && p.sees("on") {
		p.expected("the name of the index")
	}
	if !p.sees("on") {
		index.Name = new(p.ident())
	}
	p.expect("on")
	p.take("only")
	index.Table = p.qualifiedName()
	if p.take("using") && p.takeAny("btree", "hash") == "" { // A sorted index finds equal values too.
		index.Method = p.ident().Normalized()
	}
	p.expect("(")
	index.Keys = separated(p, p.indexKey)
	p.expect(")")
	if p.take("include") {
		if !p.sees("(") {
			p.expected(`"("`)
		}
		index.Include = p.columnList()
	}
	if !p.take("nulls", "distinct") && p.sees("nulls") {
		p.unsupported("NULLS NOT DISTINCT is not supported: remove it, or replace the nulls in the view with coalesce")
	}
	if p.take("with") {
		p.options()
	}
	p.skipTablespace()
	if p.take("where") {
		index.Where = p.expr()
	}
	return index
}

// indexKey skips an operator class, because an index always has the order of ORDER BY.
func (p *parser) indexKey() SortKey {
	e := p.expr()
	if p.peek(0).kind == word && !p.sees("asc") && !p.sees("desc") && !p.sees("nulls") {
		p.qualifiedName()
		if p.sees("(") {
			p.options()
		}
	}
	return p.directionOf(e)
}

// GenerateName returns a free name for an index of a view, of the form that Postgres generates, such as
// orders_city_total_idx.
func (c *CreateIndex) GenerateName(view string, isTaken func(string) bool) string {
	parts := []string{view}
	for _, key := range c.Keys {
		part := "expr"
		if name, ok := key.Expr.(*Name); ok {
			part = Ident{Identifier: name.Parts[0]}.Normalized()
		}
		parts = append(parts, part)
	}
	stem := strings.Join(parts, "_") + "_idx"
	name := stem
	for i := 1; isTaken(name); i++ {
		name = fmt.Sprint(stem, i)
	}
	return name
}

// UnsupportedPart names what keeps a job from building the index, and the remedy. It returns a nil
// position if a job can build it.
func (c *CreateIndex) UnsupportedPart() (at *Span, message string) {
	if c.Method != "" {
		return &c.Span, "the only index method is btree: remove USING"
	}
	for _, key := range c.Keys {
		if name, ok := key.Expr.(*Name); !ok || len(name.Parts) > 1 {
			return key.Expr.Pos(), "an index takes only the names of columns: add the expression to the view " +
				"as a column, and index that"
		}
	}
	if c.Where != nil {
		return c.Where.Pos(), "a partial index is not supported: remove WHERE, or put the condition into a " +
			"materialized view and index that"
	}
	return nil, ""
}

// WhyOmitted returns why a job accepts a client's index without building it, or "". Such an index
// would only have made queries faster, so a dump need not fail because of it.
func (c *CreateIndex) WhyOmitted() string {
	if c.Unique {
		return ""
	}
	_, message := c.UnsupportedPart()
	return message
}
