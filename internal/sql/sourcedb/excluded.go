package sourcedb

import (
	"cmp"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
)

// The binder does not see excluded columns. It reports their qualified names as unknown, but other
// uses would silently change their meaning. These checks find such uses in the syntax.

// checkExcluded refuses a table if the definition may use one of its excluded columns.
func (s scope) checkExcluded(t plan.MirrorTable) error {
	if len(t.Excluded) == 0 || s.query == nil {
		return nil
	}
	if s.readsAllColumns(t.Table) {
		return problem(sqlstate.Unsupported, "it reads whole rows of %s, whose column %s the mirror excludes",
			t.Name(), t.Excluded[0].Name)
	}
	if s.within.IsRelation() { // The database has qualified each name that could mean something else.
		return nil
	}
	for _, n := range parser.NodesOf[*parser.Name](s.query) {
		for _, column := range t.Excluded {
			if isBare(n, column.Name) { // The binder would find a parameter, or a column of an outer query.
				return problem(sqlstate.Unsupported, "a name without a qualifier may mean the column %s of %s, which "+
					"the mirror excludes", column.Name, t.Name())
			}
		}
	}
	return nil
}

func isBare(e parser.Expr, name string) bool {
	n, ok := e.(*parser.Name)
	return ok && len(n.Parts) == 1 && strings.EqualFold(n.Parts[0].Name, name)
}

// readsAllColumns reports whether the definition uses *, NATURAL JOIN or the row of a table.
func (s scope) readsAllColumns(table string) (found bool) {
	aliases := map[string]bool{}
	for _, ref := range parser.TablesOf(s.query) {
		if hasTable(ref, table) {
			aliases[strings.ToLower(cmp.Or(ref.Alias.Name.Name, table))] = true
		}
	}
	isRow := func(e parser.Expr) bool {
		n, ok := e.(*parser.Name)
		return ok && aliases[strings.ToLower(n.Parts[len(n.Parts)-1].Name)]
	}
	ignored := map[any]bool{}                                           // the nodes whose values do not matter
	_ = parser.Walk(s.query, func(node parser.Statement, _ int) error { // The visitor never fails.
		switch n := node.(type) {
		case *parser.Subquery:
			ignored[n.Query.Body] = n.Kind == parser.ExistsSubquery
		case *parser.Call:
			if n.Name == "count" && !n.Distinct && len(n.Args) == 1 {
				ignored[n.Args[0]] = true
			}
		case *parser.Select:
			found = found || (!ignored[n] && selectsAll(n, table))
		case *parser.Join:
			found = found || (n.Natural && hasTable(n, table))
		case *parser.Star:
			found = found || (!ignored[n] && isRow(n.Of))
			ignored[n.Of] = true
		case *parser.Name: // The database writes a row as t.*, so in its text this is a column.
			found = found || (!ignored[n] && !s.within.IsBound && len(n.Parts) == 1 && isRow(n))
		}
		return nil
	})
	return found
}

func selectsAll(s *parser.Select, table string) bool {
	for _, item := range s.Items {
		if star, ok := item.Expr.(*parser.Star); ok && star.Of == nil {
			return slices.ContainsFunc(s.From, func(f parser.From) bool { return hasTable(f, table) })
		}
	}
	return false
}

// hasTable reports whether an item of FROM has all columns of a table.
func hasTable(from parser.From, table string) bool {
	switch f := from.(type) {
	case *parser.TableRef:
		return f.Name[len(f.Name)-1].Normalized() == table
	case *parser.Join:
		return hasTable(f.Left, table) || hasTable(f.Right, table)
	}
	return false
}
