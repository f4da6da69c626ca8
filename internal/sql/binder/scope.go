package binder

import (
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// scope holds the names that are visible at one level of a query. A nil scope is empty.
type scope struct {
	outer   *scope
	block   *block   // the SELECT whose FROM has the columns; nil for other scopes
	columns []Output // unqualified, in the order of *
	tables  []table
	ctes    map[string]Relation

	function *invocation // set in the outermost scope of a function's body
}

// table is an item of FROM under its alias.
type table struct {
	name    string
	columns []Output
	system  []Output // the columns that * omits
	key     []string // the columns of its primary key; nil: none
	present string   // a column that is null where an outer join has padded the row; empty: none
	scalar  bool     // it is a function with one column, which the name of the table also denotes

	scanned  *algebra.Table // nil unless it is a table of the catalog
	relation string         // the name of that table, whatever its alias
	fields   []Output       // of its whole row; nil: columns

	omitsColumns bool // as in View
}

// Find returns the indices of the items that an identifier names. An unquoted one means its lower-case
// form, and otherwise any spelling.
func Find[T any](items []T, nameOf func(T) string, id plan.Identifier) (found []int) {
	want := parser.Ident{Identifier: id}.Normalized()
	for _, matches := range []func(string) bool{
		func(name string) bool { return name == want },
		func(name string) bool { return !id.Quoted && strings.EqualFold(name, want) },
	} {
		for i, item := range items {
			if matches(nameOf(item)) {
				found = append(found, i)
			}
		}
		if found != nil {
			break
		}
	}
	return found
}

func outputName(o Output) string { return o.Name }
func tableName(t table) string   { return t.name }

// findColumn returns the only column with a name, or nil.
func (b *Binder) findColumn(at node, columns []Output, id plan.Identifier) *Output {
	found := Find(columns, outputName, id)
	if len(found) > 1 {
		b.fail(at, sqlstate.AmbiguousColumn, "the column name %q is ambiguous: qualify it with its table", id.Name)
	}
	if found == nil {
		return nil
	}
	return &columns[found[0]]
}

func (s *scope) table(id plan.Identifier) *table {
	if found := Find(s.tables, tableName, id); found != nil {
		return &s.tables[found[0]]
	}
	return nil
}

// resolve returns the value that a dotted name denotes, and the name of a result column for it.
// Each level tries [[database.]schema.]table.column, then column, and any further parts select
// fields. The name of a table alone stands for its row.
func (b *Binder) resolve(s *scope, n *parser.Name) (plan.Expr, string) {
	b.checkVariableConflict(s, n)
	n = s.preferringExactCase(n)
	for level := s; level != nil; level = level.outer {
		for _, qualifiers := range []int{1, 2, 3, 0} {
			if len(n.Parts) <= qualifiers {
				continue
			}
			columns, tables := level.columns, level.tables
			if qualifiers > 0 {
				t := level.table(n.Parts[qualifiers-1])
				if t == nil || (qualifiers >= 2 && b.findColumn(n, level.columns, n.Parts[0]) != nil) {
					continue
				}
				columns, tables = t.columns, []table{*t}
			}
			for _, t := range tables {
				if Find(t.system, outputName, n.Parts[qualifiers]) != nil {
					columns = slices.Concat(columns, t.system)
				}
			}
			if c := b.findColumn(n, columns, n.Parts[qualifiers]); c != nil {
				if e, name, ok := b.fields(plan.Col(c.Column), c.Name, n.Parts[qualifiers+1:]); ok {
					return e, name
				}
			} else if e, ok := b.impliedWindowTime(n, columns, n.Parts[qualifiers:]); ok {
				return e, "window_time"
			} else if qualifiers == 1 && b.findColumn(n, level.columns, n.Parts[0]) == nil {
				b.noColumn(n, &scope{columns: columns, tables: level.tables}) // the table hides outer tables with its name
			}
		}
	}
	for level := s; level != nil && len(n.Parts) == 1; level = level.outer {
		if t := level.table(n.Parts[0]); t != nil {
			if t.scalar {
				return wholeRow(t), t.name
			}
			if t.omitsColumns { // In Postgres, the row would have them.
				b.fail(n, sqlstate.Unsupported, "the whole row of %q has gained columns since this statement was written: "+
					"run it again with CREATE OR REPLACE", t.name)
			}
			if t.scanned != nil {
				b.WholeRows = append(b.WholeRows, WholeRow{t.scanned, b.renamedRow(n, t)})
			}
			return b.noteRow(wholeRow(t)), t.name
		}
	}
	if e, name, ok := b.argumentNamed(s, n); ok {
		return e, name
	}
	if e, ok := b.niladic(n); ok {
		return e, strings.ToLower(n.Parts[0].Name)
	}
	b.noColumn(n, s)
	return plan.Expr{}, ""
}

// preferringExactCase quotes the first part of a name if it would otherwise find a column or a table
// that is spelled in another case, although Postgres would find a parameter or an outer column.
func (s *scope) preferringExactCase(n *parser.Name) *parser.Name {
	if n.Parts[0].Quoted {
		return n
	}
	want := strings.ToLower(n.Parts[0].Name)
	var hasExact, hasOther bool
	note := func(name string) {
		hasExact = hasExact || name == want
		hasOther = hasOther || (name != want && strings.EqualFold(name, want))
	}
	for level := s; level != nil; level = level.outer {
		for _, c := range level.columns {
			note(c.Name)
		}
		for _, t := range level.tables {
			note(t.name)
		}
		if level.function != nil && level.function.parameterNamed(want) >= 0 {
			hasExact = true
		}
	}
	if !hasExact || !hasOther {
		return n
	}
	exact := &parser.Name{Span: n.Span, Parts: slices.Clone(n.Parts)}
	exact.Parts[0] = plan.Identifier{Name: want, Quoted: true}
	return exact
}

// impliedWindowTime resolves Flink's window_time, which accompanies each window_end but is not a
// column.
func (b *Binder) impliedWindowTime(at node, columns []Output, name []plan.Identifier) (e plan.Expr, ok bool) {
	if len(name) != 1 || (parser.Ident{Identifier: name[0]}).Normalized() != "window_time" {
		return e, false
	}
	end := b.findColumn(at, columns, plan.Identifier{Name: "window_end"})
	if end == nil || b.windowBounds[end.Column].part != windowEnd {
		return e, false
	}
	return windowTime(end.Column), true
}

// fields selects nested fields. It returns false if e has none.
func (b *Binder) fields(e plan.Expr, name string, path []plan.Identifier) (plan.Expr, string, bool) {
	if t := b.typeOrNull(e); len(path) > 0 && !types.IsNested(t) && !types.IsJSON(t) {
		return e, name, false
	}
	for _, id := range path {
		name = parser.Ident{Identifier: id}.Normalized()
		if s, ok := b.typeOrNull(e).(*arrow.StructType); ok { // a field keeps its spelling, as a column does
			if found := Find(s.Fields(), func(f arrow.Field) string { return f.Name }, id); len(found) == 1 {
				name = s.Field(found[0]).Name
			}
		}
		e = id.FieldOf(e)
	}
	return e, name, true
}

// renamedRow returns WholeRow.Renamed for a name that denotes the row of t.
func (b *Binder) renamedRow(n *parser.Name, t *table) *plan.RenamedRow {
	if t.fields == nil || slices.EqualFunc(t.fields, t.columns, func(f, c Output) bool { return f.Name == c.Name }) {
		return nil
	}
	row := &plan.RenamedRow{Text: plan.Hash(b.source), Offset: n.Start, Alias: t.name, Columns: map[string]string{}}
	for _, f := range t.fields {
		if i := slices.IndexFunc(t.columns, func(c Output) bool { return c.Column == f.Column }); i >= 0 {
			row.Columns[f.Name] = t.columns[i].Name
		}
	}
	return row
}

func wholeRow(t *table) plan.Expr {
	if t.scalar {
		return plan.Col(t.columns[0].Column)
	}
	fields := t.fields
	if fields == nil {
		fields = t.columns
	}
	var pairs []any
	for _, c := range fields {
		pairs = append(pairs, c.Name, plan.Col(c.Column))
	}
	if t.present != "" {
		return plan.If(plan.Col(t.present), plan.Call("named_struct", pairs...), nil)
	}
	return plan.Call("named_struct", pairs...)
}

// noteBareNames records the names in a query that may denote the row of a table.
func (b *Binder) noteBareNames(q *parser.Query) {
	expanded := map[parser.Expr]bool{}
	_ = parser.Walk(q, func(n parser.Statement, _ int) error { // the visitor never fails
		switch n := n.(type) {
		case *parser.Select:
			for _, it := range n.Items {
				if star, ok := it.Expr.(*parser.Star); ok {
					expanded[star.Of] = true
				}
			}
		case *parser.Star:
			if name, ok := n.Of.(*parser.Name); ok && !expanded[name] {
				b.bare[strings.ToLower(name.Parts[len(name.Parts)-1].Name)] = true
			}
		case *parser.Name:
			if len(n.Parts) == 1 && !expanded[n] {
				b.bare[strings.ToLower(n.Parts[0].Name)] = true
			}
		}
		return nil
	})
}

// padded prepares an input that an outer join pads with nulls. The row of a table is then null, which
// differs from a row of nulls.
func (b *Binder) padded(s source) source {
	tables := slices.Clone(s.names.tables)
	for i, t := range tables {
		if t.present == "" && !t.scalar && b.bare[strings.ToLower(t.name)] {
			present := b.Define("present", plan.Lit(true))
			s.node, tables[i].present = s.node.Extend(present), present.Name
		}
	}
	s.names = &scope{columns: s.names.columns, tables: tables}
	return s
}

func (b *Binder) noColumn(n *parser.Name, s *scope) {
	var columns, tables []string
	first, last := n.Parts[0], n.Parts[len(n.Parts)-1]
	for ; s != nil; s = s.outer {
		for _, c := range s.columns {
			columns = append(columns, c.Name)
		}
		for _, t := range s.tables {
			tables = append(tables, t.name)
		}
	}
	if len(n.Parts) > 1 && !slices.Contains(tables, strings.ToLower(first.Name)) {
		b.fail(n, sqlstate.UndefinedTable, "FROM has no table or nested column %q here%s", first.Name,
			base.DidYouMean(first.Name, slices.Concat(tables, columns)))
	}
	hint := base.DidYouMean(last.Name, columns)
	if hint == "" && last.Quoted && len(n.Parts) == 1 {
		hint = "; double quotes name a column, and string literals use single quotes"
	}
	b.fail(n, sqlstate.UndefinedColumn, "there is no column %q%s", plan.ColumnPath(n.Parts...).Column, hint)
}

// merge returns the names of two items of FROM together.
func (b *Binder) merge(at node, left, right *scope) *scope {
	for _, t := range right.tables {
		if slices.ContainsFunc(left.tables, func(other table) bool { return other.name == t.name }) {
			b.fail(at, sqlstate.DuplicateAlias, "the table name %q appears twice: give one an alias", t.name)
		}
	}
	return &scope{columns: slices.Concat(left.columns, right.columns), tables: slices.Concat(left.tables, right.tables)}
}

// within returns the names of s as a level inside outer.
func (s *scope) within(outer *scope) *scope {
	return &scope{outer: outer, columns: s.columns, tables: s.tables}
}

// aliased returns the scope of one item of FROM. Without any name, its columns cannot be qualified.
func (b *Binder) aliased(t table, alias parser.Alias) *scope {
	t.columns = b.renamed(t.columns, alias.Columns)
	if alias.Name.Name != "" {
		t.name = alias.Name.Normalized()
	}
	if t.name == "" {
		return &scope{columns: t.columns}
	}
	return &scope{columns: t.columns, tables: []table{t}}
}

// renamed gives the first columns new names. Outside their own SELECT, literals are strings.
func (b *Binder) renamed(columns []Output, names []parser.Ident) []Output {
	if len(names) > len(columns) {
		b.fail(&names[len(columns)], sqlstate.InvalidColumnRef, "there are %d column names for %d columns",
			len(names), len(columns))
	}
	columns = slices.Clone(columns)
	for i := range columns {
		columns[i].Untyped = false
		if i < len(names) {
			columns[i].Name = names[i].Normalized()
		}
	}
	return columns
}

// Rename gives the first outputs of a relation new names.
func (b *Binder) Rename(r Relation, names []parser.Ident) (_ Relation, err error) {
	defer parser.Catch(&err)
	r.Outputs = b.renamed(r.Outputs, names)
	return r, nil
}

// source is a bound item of FROM.
type source struct {
	node       *algebra.Node
	names      *scope
	order      []plan.Order
	incidental bool // see Relation
}

// hiding turns the last n columns of a scan into system columns.
func (s source) hiding(n int) source {
	if n == 0 {
		return s
	}
	t := s.names.tables[0]
	visible := len(t.columns) - n
	t.columns, t.system = t.columns[:visible:visible], t.columns[visible:]
	s.names = &scope{columns: t.columns, tables: []table{t}}
	return s
}

// enclosingFunction returns the call whose body s belongs to, or nil.
func (s *scope) enclosingFunction() *invocation {
	for s != nil && s.function == nil {
		s = s.outer
	}
	if s == nil {
		return nil
	}
	return s.function
}

// argumentNamed resolves a variable, or [function.]parameter[.field ...], in the body of a function.
func (b *Binder) argumentNamed(s *scope, n *parser.Name) (_ plan.Expr, name string, ok bool) {
	v, parts := s.enclosingFunction(), n.Parts
	if v == nil {
		return plan.Expr{}, "", false
	}
	name = parser.Ident{Identifier: parts[0]}.Normalized()
	if i := v.variableNamed(name); i >= 0 {
		return b.fields(v.variables[i].value, name, parts[1:])
	}
	if len(parts) > 1 && strings.EqualFold(parts[0].Name, v.Name.Name) {
		parts = parts[1:]
	}
	name = parser.Ident{Identifier: parts[0]}.Normalized()
	i := v.parameterNamed(name)
	if i < 0 {
		return plan.Expr{}, "", false
	}
	return b.fields(v.args[i], name, parts[1:])
}
