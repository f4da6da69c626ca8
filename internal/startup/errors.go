package startup

import (
	"fmt"
	"strings"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Remedies for error messages. If a remedy ends with --fresh, ExplainStartOver may append to it.
const (
	UndoHelp  = "Undo the change to resume, use another --bucket and output folder, or start over with --fresh"
	inputHelp = "A job can only resume with its original input: restore the old files, continue without them by " +
		"setting on_loss = 'skip', or read the input as it is now by starting over with --fresh"
	DrainHelp = "Run the previous program again with --drain, which finishes this work and reads nothing new; " +
		"for a cluster, use sabot stop --drain. Then start this program"
	LossHelp = "Undo the change to resume, accept the loss with --allow-state-loss " +
		"(to allow a rollback, first run sabot savepoint create NAME), or start over with --fresh"
	setAsideHelp = "Undo the change of the job or its source to resume without a loss, or set these results aside with --allow-state-loss"
)

// ResumeError is the refusal of a job that cannot resume from its checkpoint.
type ResumeError struct {
	Reasons []string

	err               error
	isLoss            bool // --allow-state-loss permits the change
	suggestsStartOver bool // the message ends with --fresh
}

func (e *ResumeError) Error() string { return e.err.Error() }
func (e *ResumeError) Unwrap() error { return e.err }

// cannotResume returns the error for a job that is incompatible with its checkpoint.
func (f *Facts) cannotResume(why []string, help string) error {
	err := fmt.Errorf("job %q cannot resume from its last checkpoint in bucket %s:\n  %s\n%s", f.Outline.Job, f.Bucket,
		strings.Join(why, "\n  "), help)
	suggestsStartOver := help == UndoHelp || help == inputHelp || help == LossHelp
	refusal := &ResumeError{Reasons: why, err: err, isLoss: help == LossHelp, suggestsStartOver: suggestsStartOver}
	return base.WithKind(base.Invalid, refusal)
}

// ConnectorError wraps the failure of a start that may stem from a source or a sink, rather than
// from the bucket.
type ConnectorError struct {
	Err   error
	First bool // the job has no checkpoint, so the connector may never have worked
}

func (e *ConnectorError) Error() string { return e.Err.Error() }
func (e *ConnectorError) Unwrap() error { return e.Err }

// NoInputError reports that a job cannot start because some sources have no input yet.
type NoInputError struct {
	Sources []*plan.Node
	Request connectors.DescribeRequest // as passed to their Describe

	err error
}

func (e *NoInputError) Error() string { return e.err.Error() }

// Unwrap returns the errors of the sources.
func (e *NoInputError) Unwrap() error { return e.err }

// explained marks an error that already states why some results have failed.
type explained struct{ error }

func (e explained) Unwrap() error { return e.error }

// interrupted marks an outage during a start that may already have deleted output. That start must
// be repeated, because the job can no longer continue as if nothing had been requested.
type interrupted struct{ error }

func (e interrupted) Unwrap() error { return e.error }
