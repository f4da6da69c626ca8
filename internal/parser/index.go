package parser

import (
	"fmt"
	"strings"
)

// createIndex parses the rest of a CREATE INDEX.
func (p *parser) createIndex() Statement {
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
	if p.take("using") && !p.take("btree") {
		p.unsupported("the only index method is btree: remove USING")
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
	p.refuse("nulls", "NULLS [NOT] DISTINCT")
	p.refuse("with", "a storage parameter of an index")
	p.refuse("tablespace", "TABLESPACE")
	if p.take("where") {
		index.Where = p.expr()
	}
	return index
}

func (p *parser) indexKey() SortKey {
	key := p.sortKey()
	if p.peek(0).kind == word {
		p.unsupported("an operator class is not supported: an index has the order of ORDER BY")
	}
	return key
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
