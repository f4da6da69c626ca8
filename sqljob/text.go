package sqljob

import (
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/declared"
)

// storedText divides a script into the statements of its plan. It returns nil if the script has a
// syntax error, which the job reports.
//
// Credentials are recognized by the name of an option and the form of its value, so a secret under
// an innocent name is stored. Matching the values of the environment, as logs do, would make the
// text depend on the process, and could replace a table's name with ${TOPIC}.
func storedText(script string) (stored []plan.Statement) {
	statements, err := parser.ParseScript(script) // again, since the job's trees have the values of parameters
	if err != nil {
		return nil
	}
	outline := parser.OutlineOf(script)
	redacted := declared.Redact(script, statements, outline)
	from := 0
	for i, statement := range statements {
		// A statement has the comments above it. The last one also has those below it.
		to := len(script)
		end := slices.IndexFunc(outline.Semicolons, func(s parser.Span) bool { return s.Start >= statement.Pos().End })
		if i < len(statements)-1 {
			to = outline.Semicolons[end].End
		}
		s := plan.Statement{Text: redacted.Of(parser.Span{Start: from, End: to})}
		if v, ok := statement.(*parser.CreateView); ok && v.Materialized {
			s.View, s.Query = v.Name[len(v.Name)-1].Normalized(), redacted.Of(v.Query.Span)
		} else if ok {
			s.Declares = v.Name[len(v.Name)-1].Normalized()
		}
		if t, ok := statement.(*parser.CreateTable); ok {
			s.Declares = t.Name[len(t.Name)-1].Normalized()
		}
		if c, ok := statement.(*parser.Comment); ok {
			relation := c.Relation[len(c.Relation)-1]
			s.Comment = plan.Comment{Relation: relation.Normalized(), Column: c.Column.Normalized(), Text: c.Text}
		}
		stored, from = append(stored, s), to
	}
	return stored
}

// storedFragment is like storedText for one of the SQL fragments of a Go program. It ends the line,
// so that the next fragment starts on a new one.
func storedFragment(text string) []plan.Statement {
	stored := storedText(text)
	if last := len(stored) - 1; last >= 0 && !strings.HasSuffix(stored[last].Text, "\n") {
		stored[last].Text += "\n"
	}
	return stored
}
