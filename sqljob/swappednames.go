package sqljob

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
)

// A script goes by the current names, so that it means the same in every bucket. A view in Postgres follows
// its objects instead. The two differ if a migration renames an object and gives its name to another, and
// since the statement still compiles, nothing else would tell its readers.

// traceNames returns plan.Uses.Named and plan.Relation.NameWarning for a result.
func (c *compiler) traceNames(q *result) (named map[string]string, warning string) {
	if len(c.Mirrors) == 0 || q.isUntrusted() || q.IsRecomputed {
		return nil, ""
	}
	named = c.namedObjects(q)
	earlier := c.earlier[queryKey{name: q.name}]
	hasSameText := func(r *plan.Relation) bool { return r.Name == q.name && r.SQL == q.definition }
	if earlier == nil || slices.Contains(c.Rebuild, q.name) || !slices.ContainsFunc(c.Earlier.Relations, hasSameText) {
		return named, ""
	}
	// One warning is enough. In descending order, a table precedes its columns.
	for _, object := range slices.Backward(slices.Sorted(maps.Keys(named))) {
		id := earlier.Uses.Named[object]
		if id == "" || id == named[object] {
			continue
		}
		if renamed := c.describeObject(id); renamed != "" { // Otherwise it has been dropped and replaced.
			named[object] = id
			warning = cmp.Or(warning, fmt.Sprintf("its %s is now the %s, but its statement uses the one that has taken "+
				"the name: edit the statement, or accept that with --rebuild %s", object, renamed, q.name))
		}
	}
	return named, warning
}

// namedObjects returns the current IDs of the objects that a result uses, and whose names its text contains.
// The database's own definitions follow their objects, so what only they name does not count.
func (c *compiler) namedObjects(q *result) map[string]string {
	words := q.words()
	for _, l := range q.lookups {
		if l.view != nil {
			maps.Copy(words, l.view.words())
		}
	}
	named := map[string]string{}
	for _, l := range q.lookups {
		target := c.sources[l.table].target()
		t, _ := c.listings().MirrorOf(target.Mirror).Table(target.Schema, target.Name)
		if t.ID == "" {
			continue
		}
		named["table "+t.Name()] = t.ID
		for i, column := range t.Columns {
			if words[strings.ToLower(column)] {
				named["column "+t.Name()+"."+column] = t.ID + t.ColumnIDs[i]
			}
		}
	}
	for _, m := range c.Mirrors {
		for _, d := range m.Definitions {
			if words[strings.ToLower(d.Name)] && slices.Contains(q.uses.Definitions, d.ID) {
				named[describeDefinition(d)] = d.ID
			}
		}
	}
	return named
}

// words returns the names in the queries of a relation, in lower case.
func (r *relation) words() map[string]bool {
	words := map[string]bool{}
	note := func(node parser.Statement, _ int) error {
		switch n := node.(type) {
		case *parser.Name:
			words[strings.ToLower(n.Parts[len(n.Parts)-1].Name)] = true
		case *parser.TableRef:
			words[strings.ToLower(n.Name[len(n.Name)-1].Name)] = true
		case *parser.Call:
			words[n.Name] = true
		case *parser.TableFunction:
			words[n.Name] = true
		case *parser.TypeName:
			words[n.Name] = true
		}
		return nil
	}
	if r.view != nil {
		_ = parser.Walk(r.view.Query, note) // The visitor never fails.
	}
	for _, insert := range r.inserts {
		_ = parser.Walk(insert, note)
	}
	return words
}

// describeObject returns the current description of the object with an ID, or "" if there is none.
func (c *compiler) describeObject(id string) string {
	for _, m := range c.Mirrors {
		for _, t := range m.Tables {
			if t.Dropped || t.ID == "" {
				continue
			}
			if t.ID == id {
				return "table " + t.Name()
			}
			if column, ok := t.ColumnWithID(id); ok {
				return "column " + t.Name() + "." + column
			}
		}
		for _, d := range m.Definitions {
			if d.ID == id {
				return describeDefinition(d)
			}
		}
	}
	return ""
}

func describeDefinition(d plan.MirrorDefinition) string {
	if d.Kind == connectors.FunctionDefinition { // It may have overloads.
		return d.String() + "(" + d.Parameters + ")"
	}
	return d.String()
}
