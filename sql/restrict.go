package sql

import (
	"slices"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/sql/parser"
)

// maxHeight bounds the syntax trees of clients, and so the recursion of all later passes.
const maxHeight = 2500

const deniedToClients = "permission denied: a client cannot name files or connectors. " +
	"Declare a table or view for them in the file that the server runs with -f"

// checkRestricted refuses a statement that names a file, a URL or a connector. Only the options of
// a connector can name variables. The check reads the text of the statement alone, so the views and
// tables that other sessions have declared remain readable.
func (s Statement) checkRestricted() error {
	return parser.Walk(s.Tree, func(node parser.Statement, depth int) error {
		outside := false
		switch n := node.(type) {
		case *parser.FileRef, *parser.Copy:
			outside = true
		case *parser.CreateTable:
			outside = n.Options != nil
		}
		if outside {
			return s.errorAt(node, parser.InsufficientPrivilege, deniedToClients)
		}
		if depth > maxHeight {
			return s.errorAt(node, parser.TooComplex, "the statement nests deeper than %d", maxHeight)
		}
		return nil
	})
}

// These bound the plans of clients. Package planner cannot be canceled, and its time is quadratic.
const (
	maxOperators       = 2000
	maxOperatorColumns = 5000
)

// plan returns the plan of a statement's job.
func (x *execution) plan(job *sabot.Job) (*plan.Plan, error) {
	p, err := job.Plan()
	isWide := func(n *plan.Node) bool { return len(n.Project) > maxOperatorColumns }
	if err == nil && x.Restricted && (len(p.Nodes) > maxOperators || slices.ContainsFunc(p.Nodes, isWide)) {
		err = problem(parser.TooComplex, "the statement needs more than %d operators, or one with more than %d "+
			"columns: store a part of it with CREATE TABLE AS", maxOperators, maxOperatorColumns)
	}
	return p, err
}
