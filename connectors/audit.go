package connectors

import (
	"context"
	"fmt"
)

// Auditor is a Sink with SinkCapabilities.Truncates that can tell whether others have written rows to
// its destination. It must obey Output.Guarded. An edit replaces all rows of any other sink only with
// the user's consent.
type Auditor interface {
	// Audit returns a *ForeignRowsError unless all rows in the destination are certain to have been
	// written by sinks of the given run. It changes nothing, and may be called before Check.
	Audit(ctx context.Context, job, run string) error
}

// ForeignRowsError means that a destination may have rows that a run has not written.
type ForeignRowsError struct {
	Rows int64 // an estimate of their number, or 0 if there is none
}

func (e *ForeignRowsError) Error() string {
	switch e.Rows {
	case 0:
		return "it may have rows that others have written"
	case 1:
		return "it has 1 row that the job has no record of writing"
	}
	return fmt.Sprintf("it has %d rows that the job has no record of writing", e.Rows)
}
