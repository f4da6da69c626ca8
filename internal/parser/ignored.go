package parser

import (
	"slices"
	"strings"
)

// Dumps and the hooks of dbt also concern statistics, storage, owners and privileges. A view of a
// job has none of these.

// Ignored is a statement that is accepted, and has no effect.
type Ignored struct {
	Span
	Tag string // its command tag
}

// ignoredTag returns the tag of the next statement if that is an Ignored, and otherwise "".
func (p *parser) ignoredTag() string {
	switch {
	case p.sees("analyze"), p.sees("vacuum"), p.sees("grant"):
		return strings.ToUpper(p.peek(0).key)
	case p.sees("comment", "on", "index"):
		return "COMMENT"
	case p.sees("alter", "materialized", "view") && p.seesIgnoredAction(3):
		return "ALTER MATERIALIZED VIEW"
	case p.sees("alter", "table"), p.sees("alter", "view"), p.sees("alter", "schema"):
		if p.seesIgnoredAction(2) {
			return "ALTER " + strings.ToUpper(p.peek(1).key)
		}
	}
	return ""
}

// seesIgnoredAction reports whether only OWNER TO or CLUSTER ON follows the name that begins i tokens ahead.
func (p *parser) seesIgnoredAction(i int) bool {
	for p.peek(i+1).key == "." {
		i += 2
	}
	action, after := p.peek(i+1).key+" "+p.peek(i+2).key, p.peek(i+4)
	return (action == "owner to" || action == "cluster on") && (after.kind == end || after.key == ";")
}

func (p *parser) ignored() *Ignored {
	s := &Ignored{Tag: p.ignoredTag()}
	for p.peek(0).kind != end && !p.sees(";") {
		if p.sees("create", "materialized") || p.sees("drop") { // A missing semicolon must not hide an edit.
			p.expected(`";"`)
		}
		p.next()
	}
	return s
}

// viewOptions parses the clauses between the name of a materialized view and AS.
func (p *parser) viewOptions() (options []Option) {
	p.take("using", "heap")
	if p.take("with") {
		options = slices.DeleteFunc(p.options(), isStorageParameter)
	}
	p.skipTablespace()
	return options
}

func isStorageParameter(o Option) bool {
	return o.Name == "fillfactor" || o.Name == "parallel_workers" || strings.HasPrefix(o.Name, "toast") ||
		strings.Contains(o.Name, "vacuum_")
}

func (p *parser) skipTablespace() {
	if p.take("tablespace") {
		p.ident()
	}
}
