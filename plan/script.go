package plan

import "strings"

// Statement is the text of a SQL statement, for people to read. It has each ${NAME} unexpanded, and
// [redacted] in place of each credential.
type Statement struct {
	Text  string `json:"text"`            // with the comments and white space that surround it
	View  string `json:"view,omitempty"`  // the materialized view that it creates; empty: none
	Query string `json:"query,omitempty"` // of that view
}

// Script is the SQL of a job, in the order in which it was written.
type Script []Statement

// Text returns the text of all statements.
func (script Script) Text() string {
	var text strings.Builder
	for _, s := range script {
		text.WriteString(s.Text)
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
