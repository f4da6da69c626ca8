package session

import (
	"errors"
	"slices"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/declared"
	"github.com/sabot-stream/sabot/internal/sql/published"
	"github.com/sabot-stream/sabot/view"
)

// Restrict lets the session do nothing but read some schemas, such as "shop" or "shop.*", and relations,
// such as "shop.totals". All others seem not to exist. With "create:shop", it may also change the client views of
// that job. It must precede the first statement.
func (s *Session) Restrict(grants []string) { s.grants = published.ParseGrants(grants) }

// visibleRelations returns the relations that the session may read. The caller holds the lock.
//
// Grants filter the names before they are resolved. A check after binding would leave the names of
// hidden views in suggestions, plans and the catalog.
func (s *Session) visibleRelations() []*relation {
	if s.grants == nil {
		return s.relationsInScope()
	}
	var visible []*relation
	for _, r := range s.relationsInScope() { // a view follows its inputs
		isHidden := func(input *relation) bool { return !slices.Contains(visible, input) }
		// A plain view is not a security barrier, since its errors and plans show its inputs.
		showsHidden := r.view != nil && (slices.ContainsFunc(r.uses, isHidden) || !s.namesOnlyGranted("", r.view.Query))
		if s.grants.Allows("public", r.name) && !showsHidden {
			visible = append(visible, r)
		}
	}
	return visible
}

// namesOnlyGranted reports whether the session may read each table that a query names. A name without a
// schema is in the given one, or is ignored if that is empty.
func (s *Session) namesOnlyGranted(schema string, query parser.Statement) bool {
	granted := true
	_ = parser.Walk(query, func(node parser.Statement, _ int) error { // the visitor never fails
		table, ok := node.(*parser.TableRef)
		if !ok {
			return nil
		}
		in, last := schema, len(table.Name)-1
		if last > 0 {
			in = table.Name[last-1].Normalized()
		}
		name := table.Name[last].Normalized()
		if last == 2 {
			granted = granted && s.grants.AllowsView(table.Name[0].Normalized(), in, name)
		} else {
			granted = granted && (in == "" || s.grants.Allows(in, name))
		}
		return nil
	})
	return granted
}

// visibleDefinition returns the query of a materialized view, or "" if it may name a hidden relation.
func (s *Session) visibleDefinition(schema, query string) string {
	if s.grants == nil {
		return query
	}
	trees, err := parser.ParseScript(query)
	if err != nil || len(trees) != 1 || !s.namesOnlyGranted(schema, trees[0]) {
		return ""
	}
	return query
}

// visibleCause returns the text of an error in a schema, unless it may quote a hidden relation or its rows.
func (s *Session) visibleCause(schema, cause string) string {
	if cause == "" || s.grants.Covers(schema) {
		return cause
	}
	return "only a user with a grant for all of " + schema + " can see the cause"
}

// withoutHiddenViews removes the other views of a job from an error about a missing one.
func (s *Session) withoutHiddenViews(err error) error {
	if e, ok := errors.AsType[*view.MissingError](err); ok && !s.grants.Covers(e.Job) {
		return problem(sqlstate.UndefinedTable, "job %s has no view %q", e.Job, e.Name)
	}
	return err
}

// withoutCredentials redacts the options, URLs and comments of a statement.
func withoutCredentials(statement string) (string, error) {
	trees, err := parser.ParseScript(statement)
	if err != nil {
		// The parser's error would quote the text.
		return "", problem(sqlstate.Unsupported, "the definition cannot be written as SQL: use DESCRIBE")
	}
	redaction := declared.Redact(statement, trees, parser.OutlineOf(statement))
	return redaction.Of(parser.Span{End: len(statement)}), nil
}
