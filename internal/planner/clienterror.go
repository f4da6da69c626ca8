package planner

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/internal/plan"
)

// ClientError is a mistake in a statement that a client has added to the job. The job can be compiled without it.
type ClientError struct {
	Statement plan.Statement
	plan.Refusal
}

// ClientErrors is the error of Compile for such mistakes. It has one for each statement.
type ClientErrors []ClientError

func (all ClientErrors) Error() string {
	var lines []string
	for _, e := range all {
		lines = append(lines, fmt.Sprintf("client view %q: %s", e.Statement.Client.View, e.Message))
	}
	return strings.Join(lines, "\n")
}

// Reject records the mistake of a client, unless its statement has one.
func (c *Compilation) Reject(e ClientError) {
	if !slices.ContainsFunc(c.rejected, func(other ClientError) bool { return other.Statement == e.Statement }) {
		c.rejected = append(c.rejected, e)
	}
}
