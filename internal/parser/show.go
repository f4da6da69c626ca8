package parser

// ShowTables is SHOW TABLES.
type ShowTables struct {
	Span
	Schema *Ident // nil for all schemas
}

// ShowCreate is SHOW CREATE.
type ShowCreate struct {
	Span
	Kind string // "table", "view", "materialized view", or empty for any
	Name []Ident
}

func (p *parser) show() Statement {
	switch {
	case p.take("tables", "from"):
		return &ShowTables{Schema: new(p.ident())}
	case p.take("tables"):
		return &ShowTables{}
	case p.take("create"):
		kind := p.takeAny("table", "view", "materialized view")
		return &ShowCreate{Kind: kind, Name: p.qualifiedName()}
	}
	return &Show{Name: p.settingName()}
}
