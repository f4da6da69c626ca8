package declared

import (
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/parser"
)

// Fakes replaces the connectors of tables in a test. Its methods may be called repeatedly for a
// table, and from any goroutine.
type Fakes interface {
	// Source returns the replacement of a source. key is the declared key of its rows, or nil.
	Source(t *Table, original connectors.Source, key []string) connectors.Source
	// Undeclared is like Source for a file or a view of another job that a query names. The name is
	// its URL, or the qualified name of a view.
	Undeclared(name string, original connectors.Source) connectors.Source
	// Bound receives the columns of a table from Source, including the computed ones.
	Bound(*Rows)
	// Sink returns the replacement of a sink with the given capabilities.
	Sink(t *Table, original connectors.SinkCapabilities) connectors.Sink
	// Mirror returns the replacements of the database and the destination of a mirror.
	Mirror(*Mirror) (connectors.Database, connectors.MirrorSink)
}

func (t *Table) fakeSource(o *Options, original connectors.Source) connectors.Source {
	key := t.key
	if given := find(t.options, "key"); given != nil && connectors.OfSource(original).IsChangelog() {
		key = o.Value("key", given).Strings()
	}
	return t.Fakes.Source(t, original, key)
}

func (t *Table) lacksVariable(offset int) bool {
	return t.Fakes != nil && lacksVariable(t.Tree.Options, offset)
}

// lacksVariable reports whether an error at an offset may be due to a variable that a test has left
// unset. An error outside of the options concerns all of them.
func lacksVariable(options []parser.Option, offset int) bool {
	someUnset := false
	for _, o := range options {
		if o.Value == nil {
			continue
		}
		isUnset := HasVariables(o.Value)
		if value := o.Value.Pos(); o.Start <= offset && offset < value.End {
			return isUnset && offset >= value.Start
		}
		someUnset = someUnset || isUnset
	}
	return someUnset
}

// InMemory returns the statement that creates a table without a connector, with the stored columns
// of t. Its positions refer to t.Text.
func (t *Table) InMemory() *parser.CreateTable {
	c := &parser.CreateTable{Span: t.Tree.Span, Name: t.Tree.Name, PrimaryKey: t.Tree.PrimaryKey}
	for i, column := range t.stored {
		column.Name.Name, column.Name.Quoted = t.Columns.Field(i).Name, true
		c.Columns = append(c.Columns, column)
	}
	ReplaceSerials(c)
	return c
}

// ReplaceSerials gives the serial columns of a table their integer types, without a default.
func ReplaceSerials(c *parser.CreateTable) {
	for i, column := range c.Columns {
		if column.Type != nil && postgresTypes[column.Type.Name] != nil {
			name := types.SQLName(postgresTypes[column.Type.Name])
			c.Columns[i].Type = &parser.TypeName{Span: column.Type.Span, Name: name}
		}
	}
}
