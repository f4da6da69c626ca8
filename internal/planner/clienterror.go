package planner

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/internal/plan"
)

// ClientError is a mistake in a statement that a client has added to the job, or in a view that a mirror
// copies. The job can be compiled without it.
type ClientError struct {
	Statement plan.Statement
	Sink      string // of a copied view, which has no statement
	plan.Refusal
}

// ClientErrors is the error of Compile for such mistakes. It has one for each statement.
type ClientErrors []ClientError

func (all ClientErrors) Error() string {
	var lines []string
	for _, e := range all {
		if e.Sink == "" {
			lines = append(lines, fmt.Sprintf("client view %q: %s", e.Statement.Client.View, e.Message))
		}
	}
	return strings.Join(lines, "\n")
}

// Reject records the mistake of a client, unless its statement has one.
func (c *Compilation) Reject(e ClientError) {
	isSame := func(other ClientError) bool { return other.Statement == e.Statement && other.Sink == e.Sink }
	if !slices.ContainsFunc(c.rejected, isSame) {
		c.rejected = append(c.rejected, e)
	}
}
