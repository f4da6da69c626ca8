package parser

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// Rename is ALTER with RENAME TO or SET SCHEMA.
type Rename struct {
	Span
	Kind       string // "table", "view", "materialized view", "index" or "schema"
	IfExists   bool
	Name       []Ident
	To         Ident
	SetsSchema bool // To is a schema
}

// alter parses ALTER.
func (p *parser) alter() Statement {
	start := p.at
	p.expect("alter")
	s := &Rename{Kind: p.takeAny("table", "view", "materialized view", "index", "schema")}
	if s.Kind != "" {
		s.IfExists = p.take("if", "exists")
		p.take("only")
		s.Name = p.qualifiedName()
		s.SetsSchema = s.Kind != "index" && s.Kind != "schema" && p.take("set", "schema")
		if s.SetsSchema || p.take("rename", "to") {
			s.To = p.ident()
			return s
		}
	}
	p.at = start
	p.unsupported("ALTER is not supported, except with RENAME TO and SET SCHEMA: change a view with CREATE OR REPLACE")
	return nil
}

// Identifiers returns the normalized parts of a name.
func Identifiers(name []Ident) []plan.Identifier {
	parts := make([]plan.Identifier, len(name))
	for i, id := range name {
		parts[i] = plan.Identifier{Name: id.Normalized(), Quoted: id.Quoted}
	}
	return parts
}

// Spelling returns the key of a name in plan.Bindings.
func Spelling(name []Ident) plan.NameList {
	parts := make([]string, len(name))
	for i, id := range name {
		parts[i] = id.Normalized()
	}
	return plan.ListOf(parts...)
}

// TablesOf returns the references of a query to tables and views, but not those to queries of WITH.
func TablesOf(q *Query) (tables []*TableRef) {
	type scope struct {
		depth int
		from  map[string]int // the offset from which each name of the WITH is visible
	}
	var scopes []scope
	_ = Walk(q, func(node Statement, depth int) error { // the visitor never fails
		for len(scopes) > 0 && scopes[len(scopes)-1].depth >= depth {
			scopes = scopes[:len(scopes)-1]
		}
		switch n := node.(type) {
		case *Query:
			s := scope{depth, map[string]int{}}
			for _, cte := range n.With {
				s.from[cte.Name.Normalized()] = cte.Query.End
				if cte.Recursive {
					s.from[cte.Name.Normalized()] = 0
				}
			}
			scopes = append(scopes, s)
		case *TableRef:
			defines := func(s scope) bool {
				from, ok := s.from[n.Name[0].Normalized()]
				return ok && from <= n.Start
			}
			if len(n.Name) > 1 || !slices.ContainsFunc(scopes, defines) {
				tables = append(tables, n)
			}
		}
		return nil
	})
	return tables
}
