package parser

import (
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
)

// ParseScript parses statements that are separated by semicolons. If there is an error, which has the
// type *Error, it also returns the statements before it.
func ParseScript(source string) ([]Statement, error) { return ParseScriptWithin(nil, source) }

// ParseScriptWithin is like ParseScript, but ends with the first error of a limit, which may be nil.
func ParseScriptWithin(limit Limit, source string) (all []Statement, err error) {
	defer catchStop(&err)
	defer Catch(&err)
	m := &meter{limit: limit}
	tokens, scanErr := scanPrefix(source, m)
	if scanErr != nil { // keep the complete statements
		for len(tokens) > 0 && tokens[len(tokens)-1].key != ";" {
			tokens = tokens[:len(tokens)-1]
		}
		tokens = append(tokens, token{})
	}
	p := &parser{source: source, tokens: tokens, statements: true, meter: m}
	for p.peek(0).kind != end {
		if p.take(";") {
			continue
		}
		var next []Statement
		if p.takeAny("begin statement set", "execute statement set begin") != "" {
			next = p.statementSet()
		} else {
			next = []Statement{p.statement()}
		}
		if !p.sees(";") && p.peek(0).kind != end {
			p.expected(`";" or the end of the statement`)
		}
		all = append(all, next...)
	}
	return all, scanErr
}

var statementWords = strings.Fields(`select with values table create drop insert update delete truncate copy explain
	describe subscribe refresh flush set reset show`)

var unsupportedStatements = wordSet(`call cluster do import load merge notify reindex revoke`)

func (p *parser) statement() (s Statement) {
	defer p.descend()()
	first := p.peek(0)
	switch s = p.sessionStatement(); {
	case s != nil:
	case p.ignoredTag() != "":
		s = p.ignored()
	case p.seesWriteAfterWith():
		s = p.writeAfterWith()
	case first.key == "(", first.key == "table", p.seesQuery(0):
		return p.query()
	case p.take("create"):
		s = p.create()
	case p.take("drop"):
		s = p.drop()
	case p.sees("alter"):
		s = p.alter()
	case p.take("insert"):
		s = p.insert()
	case p.sees("update"), p.sees("delete"), p.sees("truncate"):
		s = p.update()
	case p.take("copy", "(", "subscribe"):
		s = p.copySubscription()
	case p.take("copy"):
		s = p.copyTo()
	case p.take("explain"):
		s = p.explain()
	case p.takeAny("describe", "desc") != "":
		s = &Describe{Query: p.queryOrTable()}
	case p.take("subscribe"):
		s = p.subscribe()
	case p.take("comment"):
		s = p.comment()
	case p.take("refresh"):
		s = p.refresh()
	case p.take("flush"):
		s = &Flush{}
	case p.take("set"):
		s = p.set()
	case p.take("reset"):
		s = &Set{Name: p.settingName()}
	case p.take("show"):
		s = p.show()
	case unsupportedStatements[first.key]:
		p.refuse(first.key, strings.ToUpper(first.key))
	default:
		p.fail("expected a statement, not %s%s", first, base.DidYouMean(first.key, statementWords))
	}
	*s.Pos() = p.spanFrom(first.Start)
	return s
}

func (p *parser) refresh() *Refresh {
	p.expect("materialized", "view")
	p.take("concurrently") // no refresh blocks readers
	s := &Refresh{Name: p.qualifiedName()}
	if p.sees("with", "no", "data") {
		p.unsupported("WITH NO DATA is not supported: a materialized view always has its rows")
	}
	p.take("with", "data")
	return s
}

// seesWriteAfterWith reports whether a WITH clause belongs to an INSERT, UPDATE or DELETE.
func (p *parser) seesWriteAfterWith() bool {
	for i, depth := 1, 0; p.sees("with") && p.peek(i).kind != end && p.peek(i).key != ";"; i++ {
		if key := p.peek(i).key; key == "(" {
			depth++
		} else if key == ")" {
			if depth--; depth == 0 && p.peek(i+1).key != "," && p.peek(i+1).key != "as" {
				return slices.Contains([]string{"insert", "update", "delete"}, p.peek(i+1).key)
			}
		}
	}
	return false
}

func (p *parser) writeAfterWith() Statement {
	with := p.with()
	if !p.take("insert") {
		s := p.update()
		s.With = with
		return s
	}
	s := p.insert()
	s.Query.With = append(with, s.Query.With...)
	return s
}

// queryOrTable parses a query, or a table or file as the query for all its rows.
func (p *parser) queryOrTable() *Query {
	if p.seesQuery(0) || p.sees("(") {
		return p.query()
	}
	return selectFrom(p.tableOrFile(), nil)
}

// selectFrom returns the query for some columns of a table, or for all if there are none.
func selectFrom(table From, columns []Ident) *Query {
	at := *table.Pos()
	body := &Select{Span: at, From: []From{table}}
	for _, c := range columns {
		body.Items = append(body.Items, SelectItem{Expr: &Name{c.Span, []plan.Identifier{c.Identifier}}})
	}
	if columns == nil {
		body.Items = []SelectItem{{Expr: &Star{Span: at}}}
	}
	return &Query{Span: at, Body: body}
}

func (p *parser) tableOrFile() From {
	first := p.peek(0)
	if first.kind == text {
		return &FileRef{Span: first.Span, URL: p.next().text}
	}
	name := p.qualifiedName()
	return &TableRef{Span: p.spanFrom(first.Start), Name: name}
}

func (p *parser) create() Statement {
	replace := p.take("or", "replace")
	temporary := p.takeAny("temporary", "temp", "local temporary", "local temp") != ""
	created := p.createKind(replace)
	switch c := created.(type) {
	case *CreateTable:
		c.Temporary = temporary
	case *CreateView:
		c.Temporary = temporary
	case *CreateFunction:
		c.Temporary = temporary
	case *CreateType:
		c.Temporary = temporary
	}
	return created
}

// createKind parses the rest of CREATE, from the word that names the kind of object.
func (p *parser) createKind(replace bool) Statement {
	p.refuse("recursive", "CREATE RECURSIVE VIEW")
	if p.take("unique", "index") {
		index := p.createIndex()
		index.Unique = true
		return index
	}
	if p.take("function") {
		return p.createFunction(replace)
	}
	if p.take("aggregate") {
		return p.createAggregate(replace)
	}
	if p.take("schema") {
		return &CreateSchema{IfNotExists: p.take("if", "not", "exists"), Name: p.ident()}
	}
	if p.take("mirror") {
		return p.createMirror()
	}
	switch kind := p.takeAny("table", "view", "materialized view", "index", "type", "domain", "extension"); kind {
	case "type":
		return p.createEnum()
	case "domain":
		return p.createDomain()
	case "extension":
		p.take("if", "not", "exists")
		if p.takeAny("citext", "plpython3u", "jsonb_plpython3u") == "" {
			p.unsupported("CREATE EXTENSION is not supported, except for citext and plpython3u, which are built in")
		}
		return &CreateExtension{}
	case "table":
		return p.createTable()
	case "index":
		return p.createIndex()
	case "":
		if t := p.peek(0); t.kind == word {
			p.refuse(t.key, "CREATE "+strings.ToUpper(t.key))
		}
		p.expected(`"table", "view" or "materialized view"`)
		return nil
	default:
		v := &CreateView{Materialized: kind != "view", Replace: replace, IfNotExists: p.take("if", "not", "exists")}
		v.Name, v.Columns = p.qualifiedName(), p.columnList()
		if v.Materialized {
			v.Options = p.viewOptions()
		}
		p.expect("as")
		v.Query = p.query()
		p.takeAny("with data", "with no data") // The REFRESH that must follow finds the view built.
		return v
	}
}

func (p *parser) createTable() Statement {
	t := &CreateTable{IfNotExists: p.take("if", "not", "exists"), Name: p.qualifiedName()}
	if p.take("(") {
		p.until(")", func() { p.tableElement(t) })
	}
	if p.take("with") {
		t.Options = p.options()
	}
	if p.take("as") {
		t.As = p.query()
	}
	return t
}

func (p *parser) createMirror() Statement {
	m := &CreateMirror{Name: p.ident()}
	p.expect("from")
	m.From = p.options()
	if p.take("to") {
		m.To = p.options()
	}
	if p.take("with") {
		m.Options = p.options()
	}
	for p.sees("for") {
		m.Overrides = append(m.Overrides, p.mirrorOverride())
	}
	return m
}

func (p *parser) mirrorOverride() (o MirrorOverride) {
	start := p.next().Start
	p.expect("tables")
	p.expect("(")
	p.until(")", func() {
		if p.peek(0).kind != text {
			p.expected("a pattern in single quotes, such as 'public.orders'")
		}
		o.Tables = append(o.Tables, p.next().text)
	})
	if !p.sees("to") && !p.sees("with") {
		p.expected("TO or WITH")
	}
	if p.take("to") {
		o.To = p.options()
	}
	if p.take("with") {
		o.Options = p.options()
	}
	o.Span = p.spanFrom(start)
	return o
}

func (p *parser) tableElement(t *CreateTable) {
	if p.take("constraint") {
		p.ident()
	}
	switch {
	case p.take("*"):
		t.Infers = true
	case p.take("primary", "key"):
		p.primaryKey(t, p.columnList())
	case p.take("watermark", "for"):
		t.Watermark = &Watermark{Column: p.ident()}
		if p.sees(".") {
			p.fail("a watermark needs a top-level column: compute one from the field, as in (ts AS meta.ts, " +
				"WATERMARK FOR ts AS ts)")
		}
		p.expect("as")
		t.Watermark.Expr = p.expr()
	case p.sees("like") && p.peek(2).key == ")":
		p.refuse("like", "LIKE in CREATE TABLE")
	case p.sees("unique", "("), p.sees("check", "("), p.sees("foreign", "key"):
		p.refuse(p.peek(0).key, "the constraint "+strings.ToUpper(p.peek(0).key))
	default:
		t.Columns = append(t.Columns, p.columnDefinition(t))
	}
}

func (p *parser) primaryKey(t *CreateTable, columns []Ident) {
	if t.PrimaryKey != nil || columns == nil {
		p.fail("a table has one primary key, with at least one column")
	}
	t.PrimaryKey = columns
	p.take("not", "enforced")
}

func (p *parser) columnDefinition(t *CreateTable) ColumnDefinition {
	c := ColumnDefinition{Name: p.ident()}
	if c.Computed = p.clause("as"); c.Computed != nil {
		return c
	}
	for c.Type = p.typeName(); ; {
		switch word := p.peek(0).key; {
		case p.take("not", "null"):
			c.NotNull = true
		case p.take("null"):
		case p.take("collate"):
			c.Type.Collation = p.collation().Text
		case p.take("primary", "key"):
			p.primaryKey(t, []Ident{c.Name})
		case p.take("default"):
			c.Default = p.above(precMembership)
		case slices.Contains([]string{"unique", "check", "references", "generated"}, word):
			p.refuse(word, "the constraint "+strings.ToUpper(word))
		default:
			return c
		}
	}
}

// options parses (name = value, ...). As in COPY, the equals sign and the value are optional.
func (p *parser) options() (all []Option) {
	p.expect("(")
	p.until(")", func() {
		first, o := p.peek(0), Option{}
		if first.kind == text {
			o.Name = p.next().text
		} else {
			var parts []string
			for _, part := range p.qualifiedName() {
				parts = append(parts, part.Normalized())
			}
			o.Name = strings.Join(parts, ".")
		}
		o.Span = p.spanFrom(first.Start)
		if p.take("=") || (!p.sees(",") && !p.sees(")")) {
			o.Value = p.expr()
		}
		all = append(all, o)
	})
	return all
}

func (p *parser) drop() Statement {
	if kind := p.takeAny("function", "aggregate"); kind != "" {
		return p.dropFunction(kind)
	}
	d := &Drop{Kind: p.takeAny("table", "view", "materialized view", "index", "type", "domain", "schema")}
	if d.Kind == "" {
		p.expected(`"table", "view", "materialized view", "type" or "domain"`)
	}
	d.IfExists, d.Names = p.take("if", "exists"), separated(p, p.qualifiedName)
	d.Cascade = p.takeAny("cascade", "restrict") == "cascade"
	return d
}

func (p *parser) insert() *Insert {
	p.expect("into")
	s := &Insert{Table: p.qualifiedName()}
	if !p.seesQuery(1) {
		s.Columns = p.columnList()
	}
	at := p.peek(0).Span
	if p.take("default", "values") { // the other columns have their defaults anyway
		row := []Expr{&Name{at, []plan.Identifier{{Name: "default"}}}}
		s.Query = &Query{Span: at, Body: &Values{at, [][]Expr{row}}}
	} else {
		s.Query = p.query()
	}
	p.refuse("on", "ON CONFLICT")
	p.refuse("returning", "RETURNING")
	return s
}

func (p *parser) update() *Update {
	s := &Update{Command: strings.ToUpper(p.next().key)}
	switch s.Command {
	case "DELETE":
		p.expect("from")
	case "TRUNCATE":
		s.Command += " TABLE"
		p.take("table")
	}
	start := p.peek(0).Start
	s.Table = &TableRef{Name: p.qualifiedName(), Alias: Alias{Name: p.aliasName()}}
	s.Table.Span = p.spanFrom(start)
	if s.Command == "UPDATE" {
		p.expect("set")
		s.Set = slices.Concat(separated(p, p.assignments)...)
	}
	p.refuse(",", s.Command+" with several tables")
	if (s.Command == "UPDATE" && p.take("from")) || (s.Command == "DELETE" && p.take("using")) {
		s.From = separated(p, p.from)
	}
	s.Where = p.clause("where")
	p.refuse("returning", "RETURNING")
	return s
}

// assignments parses a = x, or (a, b) = (x, y).
func (p *parser) assignments() (all []SelectItem) {
	columns := p.columnList()
	if columns == nil {
		column := p.ident()
		p.expect("=")
		return []SelectItem{{p.expr(), column}}
	}
	p.expect("=")
	row := p.expr()
	if len(fieldsOf(row)) != len(columns) {
		failAt(p.source, row.Pos().Start, "%d columns need a row of as many values, as in (a, b) = (1, 2)",
			len(columns))
	}
	for i, value := range fieldsOf(row) {
		all = append(all, SelectItem{value, columns[i]})
	}
	return all
}

func (p *parser) explain() *Explain {
	e := &Explain{Costs: true}
	if p.sees("(") && !p.seesQuery(1) {
		p.next()
		p.until(")", func() { p.explainOption(e) })
	}
	p.refuse("analyze", "EXPLAIN ANALYZE")
	p.take("verbose")
	e.Statement = p.statement()
	return e
}

func (p *parser) explainOption(e *Explain) {
	switch p.choice("format", "costs", "analyze", "verbose", "settings", "buffers", "wal", "timing", "summary") {
	case "format":
		e.JSON = p.choice("text", "json") == "json"
	case "costs":
		e.Costs = p.optionalBoolean()
	case "analyze":
		if p.optionalBoolean() {
			p.unsupported("EXPLAIN ANALYZE is not supported")
		}
	default: // tools send these, but a plan has no further details
		p.optionalBoolean()
	}
}
