package sqljob

import (
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
)

// grants lists the nodes of the script's own syntax trees that may open a file or write to a table.
// The catalog refuses every other node, so nothing needs to inspect the statement of a client, and
// a client can still use a view or a function in which the script names a file. See ADR 193.
type grants struct {
	files []*parser.FileRef
	sinks []*parser.SinkRef
}

// addFiles permits the files that some statements of the script name.
func (g *grants) addFiles(statements ...parser.Statement) {
	for _, statement := range statements {
		g.files = append(g.files, parser.NodesOf[*parser.FileRef](statement)...)
	}
}

// urlOf returns the URL that a node may open.
func (g *grants) urlOf(ref *parser.FileRef) (string, error) {
	if !slices.Contains(g.files, ref) {
		return "", denied("a client cannot name files. Declare a table for them in the job's script")
	}
	return ref.URL, nil
}

// urlWithHash resolves the plan.TableName.File of a stored plan.
func (g *grants) urlWithHash(hash string) (url string, found bool) {
	for _, ref := range g.files {
		if plan.Hash(ref.URL) == hash {
			return ref.URL, true
		}
	}
	return "", false
}

// UseSink implements binder.SinkCatalog.
func (c catalog) UseSink(ref *parser.SinkRef) error {
	if !slices.Contains(c.script.grants.sinks, ref) {
		return denied("a client cannot write late rows to a table")
	}
	return nil
}

// checkMayRead keeps a client from reading a destination. The script has declared that table in
// order to write it, and it may hold the rows of other writers.
func (c catalog) checkMayRead(r *relation) error {
	if c.author().client.IsFromClient() && r.isDestination() {
		return denied(fmt.Sprintf("the job writes to the table %q, which may also hold rows of other writers. To let "+
			"clients read it, declare a view of it in the job's script", r.name))
	}
	return nil
}

func denied(why string) error {
	return &parser.Error{State: sqlstate.InsufficientPrivilege, Message: "permission denied: " + why}
}
