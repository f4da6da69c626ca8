package parser

// Comment is COMMENT ON.
type Comment struct {
	Span
	Kind     string // "table", "view", "materialized view" or "column"
	Relation []Ident
	Column   Ident  // empty unless Kind is "column"
	Text     string // empty: remove the comment
}

// comment parses the rest of COMMENT.
func (p *parser) comment() *Comment {
	p.expect("on")
	c := &Comment{Kind: p.takeAny("table", "view", "materialized view", "column")}
	if c.Kind == "" {
		p.unsupported("COMMENT ON takes only a TABLE, a VIEW, a MATERIALIZED VIEW or a COLUMN")
	}
	c.Relation = p.qualifiedName()
	if c.Kind == "column" {
		last := len(c.Relation) - 1
		if last == 0 {
			p.expected(`"." and a column`)
		}
		c.Relation, c.Column = c.Relation[:last], c.Relation[last]
	}
	p.expect("is")
	if p.peek(0).kind == text {
		c.Text = p.next().text
	} else if !p.take("null") {
		p.expected("a string or NULL")
	}
	return c
}
