package session

import (
	"context"

	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Statement is a parsed statement.
type Statement struct {
	File       string // names Source in errors
	Source     string
	Tree       parser.Statement
	Parameters []plan.Expr // constants for $1, $2 and so on; a string adopts the type of its context
	Zone       string      // the time zone of its literals; defaults to the session time zone
	Inputs     *Inputs     // receives the inputs of a query; may be nil
	Plan       *KeptPlan   // of Tree, for a statement that runs repeatedly; may be nil
}

// Parse splits a script into statements. If there is an error, which has the type *Error, it also
// returns the statements before it.
func Parse(file, source string) ([]Statement, error) { return parse(file, source, nil) }

func parse(file, source string, limit parser.Limit) (all []Statement, err error) {
	trees, err := parser.ParseScriptWithin(limit, source)
	for _, tree := range trees {
		all = append(all, Statement{File: file, Source: source, Tree: tree})
	}
	return all, Statement{File: file, Source: source}.locate(err)
}

// Inputs records the versions of the tables, files and jobs that one run of a query reads.
type Inputs struct {
	changed []func(context.Context) bool
}
