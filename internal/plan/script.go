package plan

import "strings"

// Statement is the text of a SQL statement, for people to read. It has each ${NAME} unexpanded, and
// [redacted] in place of each credential.
type Statement struct {
	Text  string `json:"text"`            // with the comments and white space that surround it
	View  string `json:"view,omitempty"`  // the materialized view that it creates; empty: none
	Query string `json:"query,omitempty"` // of that view, or of a client's plain view
	// Declares names the table or the plain view that a statement of the job's file creates.
	Declares string `json:"declares,omitempty"`
	// Comment is set if the statement is a COMMENT ON.
	Comment Comment `json:"comment,omitzero"`
	// Client is set if a client has sent the statement. Text is then exactly what the client wrote, without a
	// semicolon, and the job compiles it.
	Client Client `json:"client,omitzero"`
}

// Comment describes a table or a view, or one of its columns.
type Comment struct {
	Relation string `json:"relation"`
	Column   string `json:"column,omitempty"` // empty: the relation itself
	Text     string `json:"text,omitempty"`   // empty: removes an earlier comment
}

// Script is the SQL of a job, in the order in which it was written. The statements of clients come last.
type Script []Statement

// Text returns the text of all statements.
func (script Script) Text() string {
	var text strings.Builder
	isFirst := true
	for _, s := range script {
		if !s.IsFromClient() {
			text.WriteString(s.Text)
			continue
		}
		if isFirst {
			text.WriteString("\n-- Clients have added the following statements. They are not part of the job's file.\n")
			isFirst = false
		}
		text.WriteString("\n" + s.Text + ";\n")
	}
	return text.String()
}

// QueryOf returns the query of a materialized view, or "" if it is not written in SQL.
func (script Script) QueryOf(view string) string {
	for _, s := range script {
		if s.View == view {
			return s.Query
		}
	}
	return ""
}

// CommentsOn returns the comments on the columns of a view by name, and its own under "".
func (script Script) CommentsOn(view string) map[string]string {
	comments := map[string]string{}
	for _, s := range script {
		if s.Comment.Relation == view {
			comments[s.Comment.Column] = s.Comment.Text
		}
	}
	return comments
}
