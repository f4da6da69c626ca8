package statement

import (
	"cmp"
	"slices"
	"strings"
)

// ColumnAction is the effect of ALTER TABLE on a column.
type ColumnAction uint8

// The actions.
const (
	Add    ColumnAction = iota
	Modify              // gives it a new definition
	Drop
	Rename     // may also give it a new definition
	SetDefault // Parse returns none, but lets them affect the columns that the statement adds
)

// ColumnChange is a clause of ALTER TABLE that concerns a column.
type ColumnChange struct {
	Name        string
	Action      ColumnAction
	Definition         // for Add and Modify
	NewName     string // for Rename
	IfNotExists bool   // for Add
}

// constraintWords follow ADD or DROP in place of a column. All are reserved.
var constraintWords = []string{"index", "key", "unique", "fulltext", "spatial", "constraint", "foreign", "check"}

// harmlessOptions begin the table options that keep all values. The options may follow one another
// without a comma.
var harmlessOptions = []string{
	"algorithm", "lock", "force", "comment", "auto_increment", "row_format", "key_block_size", "compression",
	"encryption", "stats_persistent", "stats_auto_recalc", "stats_sample_pages",
}

func (p *parser) alter() {
	p.accept("online")
	ignore := p.accept("ignore") // MariaDB then deletes the rows that violate a new index
	p.accept("online")
	if !p.accept("table") {
		return
	}
	p.accept("if", "exists")
	c := Change{Table: p.name()}
	if ignore {
		c.Effect = Rewrites
	}
	p.skipLockTimeout()
	for i := 1; i < len(p.tokens); i++ {
		c.Versions = c.Versions || (p.tokens[i-1].is("system") && p.tokens[i].is("versioning"))
	}
	if !p.partitionCommand(&c) {
		for _, clause := range p.split() {
			p.tokens = clause
			effect := p.alterClause(&c)
			c.Effect = max(c.Effect, effect)
		}
	}
	c.combineClauses()
	p.changes = append(p.changes, c)
}

// combineClauses accounts for the clauses that affect a new column, in any order. MariaDB applies them
// before it fills the column, as in ADD n int, ALTER n SET DEFAULT 5.
func (c *Change) combineClauses() {
	for i := range c.Columns {
		for _, other := range c.Columns {
			mayFill := other.Action == SetDefault || other.Action == Modify
			if added := &c.Columns[i]; added.Action == Add && mayFill && strings.EqualFold(other.Name, added.Name) {
				added.Fills = true
			}
		}
	}
	c.Columns = slices.DeleteFunc(c.Columns, func(column ColumnChange) bool { return column.Action == SetDefault })
}

// alterClause records the columns that a clause changes, and returns its effect on the other
// values.
func (p *parser) alterClause(c *Change) Effect {
	switch {
	case p.accept("drop", "partition"), p.accept("truncate", "partition"):
		return Rewrites // in a place where partitionCommand does not expect it
	case p.accept("add"):
		return p.add(c)
	case p.accept("drop"):
		return p.dropFromTable(c)
	case p.accept("modify"):
		c.modify(p.column(), p.tokens)
	case p.accept("change"):
		if from, to := p.column(), p.next().text; from == to {
			c.modify(from, p.tokens)
		} else {
			c.rename(from, to)
		}
	case p.accept("rename", "column"):
		from := p.column()
		p.accept("to")
		c.rename(from, p.next().text)
	case p.accept("rename", "index"), p.accept("rename", "key"), p.accept("disable", "keys"),
		p.accept("enable", "keys"): // these concern only indexes
	case p.accept("alter"): // anything but a default concerns the visibility, or the enforcement of a check
		name := p.column()
		if p.accept("set", "default") {
			c.Columns = append(c.Columns, ColumnChange{Name: name, Action: SetDefault})
		}
	case p.accept("rename"):
		p.acceptAny("to", "as")
		p.changes = append(p.changes, Change{Table: p.name(), Effect: Replaces})
		return Replaces
	case p.acceptAny("exchange", "convert"):
		if p.skipPast("table") { // rows move between a partition and that table
			p.changes = append(p.changes, Change{Table: p.name(), Effect: Replaces})
		}
		return Rewrites
	default:
		return p.tableOptions(c)
	}
	return KeepsRows
}

func (p *parser) add(c *Change) Effect {
	c.Cascades = c.Cascades || cascades(p.tokens)
	switch {
	case slices.ContainsFunc(p.tokens, func(t token) bool { return t.is("primary") }),
		p.accept("system", "versioning"), p.accept("period", "for"):
		return Rewrites
	case p.acceptAny(constraintWords...), p.accept("partition"):
		return KeepsRows
	}
	p.accept("column")
	ifNotExists := p.accept("if", "not", "exists")
	columns := []tokens{p.tokens}
	if list := p.group(); list != nil {
		columns = list.split()
	}
	for _, column := range columns {
		name := column.next().text
		c.Columns = append(c.Columns, ColumnChange{Name: name, Action: Add, Definition: parseDefinition(column),
			IfNotExists: ifNotExists})
	}
	return KeepsRows
}

func (p *parser) dropFromTable(c *Change) Effect {
	switch {
	case p.accept("primary"), p.accept("system", "versioning"), p.accept("period", "for"):
		return Rewrites
	case p.acceptAny(constraintWords...):
		p.accept("key") // of FOREIGN KEY
		p.accept("if", "exists")
		name := p.next().text
		c.Constraints = append(c.Constraints, name)
		if (token{text: name}).is("primary") {
			return Rewrites
		}
	default:
		c.Columns = append(c.Columns, ColumnChange{Name: p.column(), Action: Drop})
	}
	return KeepsRows
}

func (p *parser) tableOptions(c *Change) Effect {
	for len(p.tokens) > 0 {
		p.accept("default")
		c.Reformats = c.Reformats || p.peek().is("row_format")
		isEngine := p.accept("engine")
		isCharset := !isEngine && (p.accept("character", "set") || p.acceptAny("charset", "collate"))
		if !isEngine && !isCharset && !p.acceptAny(harmlessOptions...) {
			return Rewrites
		}
		p.accept("=")
		switch value := (token{text: p.next().text}); {
		case isEngine && !value.is("innodb"):
			return Rewrites
		case isCharset:
			c.Charset = cmp.Or(CharsetOf(value.text), "binary")
		}
	}
	return KeepsRows
}

// column reads the name of a column, with the optional words before it.
func (p *parser) column() string {
	p.accept("column")
	p.accept("if", "exists")
	return p.next().text
}

// cascades reports whether a clause has a referential action that changes rows.
func cascades(clause tokens) bool {
	for clause.skipPast("on") {
		if clause.acceptAny("delete", "update") && clause.peek().is("cascade", "set") {
			return true
		}
	}
	return false
}

func (c *Change) modify(name string, definition tokens) {
	c.Columns = append(c.Columns, ColumnChange{Name: name, Action: Modify, Definition: parseDefinition(definition)})
}

func (c *Change) rename(from, to string) {
	c.Columns = append(c.Columns, ColumnChange{Name: from, Action: Rename, NewName: to})
}
