package connectors

import (
	"errors"
	"fmt"
	"strings"

	"github.com/sabot-stream/sabot/internal/base"
)

// rebuildsResults qualifies the advice to edit a job, so that the next start's refusal is no surprise.
const rebuildsResults = " (a view or keyed table is then built again, which may need --allow-state-loss)"

// advisedError is an error that has its remedy already.
type advisedError struct {
	error
	remedy string
}

func (e advisedError) Error() string { return e.error.Error() + "; " + e.remedy }
func (e advisedError) Unwrap() error { return e.error }

// unadvised returns the ChangeError in err's chain, unless it has its remedy.
func unadvised(err error) (*ChangeError, bool) {
	if _, done := errors.AsType[advisedError](err); done {
		return nil, false
	}
	return errors.AsType[*ChangeError](err)
}

// Advise adds the remedy to an error of a source, if it has a ChangeError. The engine calls it with the
// name of the source, or of all sources that share a change log.
func (c SourceCapabilities) Advise(err error, names ...string) error {
	change, ok := unadvised(err)
	if !ok {
		return err
	}
	if change.Source != "" {
		names = []string{change.Source}
	}
	remedy := "start over with --fresh"
	switch {
	case c.Capture != nil && (c.Capture.ChangesOnly || c.Capture.InsertsOnly):
		remedy = fmt.Sprintf("start the job with --resnapshot %s, which accepts the table as it is now, and continues "+
			"without the changes that the log lacks", strings.Join(names, " --resnapshot "))
	case c.Capture != nil || c.Changes:
		remedy = fmt.Sprintf("start the job with --resnapshot %s, which takes a new snapshot",
			strings.Join(names, " --resnapshot "))
	case !change.Kind.ConcernsColumn():
		remedy = "to keep the job's state and read on from what is there now, set on_loss = 'skip'; or start over " +
			"with --fresh"
	}
	switch change.Kind {
	case Dropped:
		remedy = "remove the column from the job" + rebuildsResults + "; or, if no query uses it or it exists again, " + remedy
	case Renamed:
		remedy = "use the new name in the job" + rebuildsResults + ", and " + remedy + "; or remove the column from the job"
	}
	return advisedError{err, remedy}
}

// Advise adds the remedy to an error of a sink, if it has a ChangeError or a ForeignRowsError. The engine
// calls it.
func (c SinkCapabilities) Advise(err error) error {
	if _, ok := errors.AsType[*ForeignRowsError](err); ok {
		return base.WithKind(base.Invalid, advisedError{err, "an edit of the job replaces all rows there, and has not " +
			"deleted any yet. Copy the rows that you need, and start the job with --allow-state-loss, which deletes them"})
	}
	change, ok := unadvised(err)
	if !ok {
		return err
	}
	remedy := "to continue with the destination as it is, start the job once with --existing-output=adopt"
	if c.Truncates {
		remedy += "; if the sink holds a changing result, --existing-output=replace restores exactly its rows" +
			"; if it is a plain copy of a captured table, --resnapshot with that source's name writes its rows again"
	}
	switch change.Kind {
	case Replaced, Diverged:
		remedy += "; or write all rows again with --fresh"
	case Dropped:
		remedy = "remove the column from the sink's rows" + rebuildsResults + "; or, " + remedy
	case Renamed:
		remedy = "rename it back; or use the new name in the sink's rows, or remove the column from them" + rebuildsResults
	case Retyped:
		remedy = "change the type back, or cast the column in the job"
	}
	return advisedError{err, remedy}
}
