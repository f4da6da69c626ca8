package fresh

import (
	"errors"
	"fmt"

	"github.com/sabot-stream/sabot/checkpoint"
)

// ErrUnreachable matches the error of a sync whose job is stopped, has failed or cannot be reached.
var ErrUnreachable = errors.New("the job cannot be reached")

// Error is the failure of a sync. It concerns the job that was asked for, or one of its producers.
type Error struct {
	Job string
	// State completes the sentence "job x ...". Anybody who may read the job may see it.
	State string
	// Detail may be empty. It may quote any source, view or row of the job.
	Detail string
	// Cause is ErrUnreachable, or the cause of the context that has ended.
	Cause error
}

func (e *Error) Error() string {
	text := fmt.Sprintf("job %s %s", e.Job, e.State)
	if e.Detail != "" {
		text += ": " + e.Detail
	}
	if e.Cause != ErrUnreachable {
		return fmt.Sprintf("%v; %s", e.Cause, text)
	}
	return text
}

func (e *Error) Unwrap() error { return e.Cause }

// failed returns the error for a job that has failed, with as much of the cause as readers may see.
func (j *job) failed(cause string) error {
	commit, err := j.client.cache.Newest(j.client.life, j.name)
	if err != nil { // only its plan can tell whether the cause is safe to show
		return unreachable(j.name, "has failed", "")
	}
	return unreachable(j.name, "has failed", checkpoint.CauseForReaders(commit.Manifest(), cause))
}

func unreachable(job, state, detail string) error {
	return &Error{Job: job, State: state, Detail: detail, Cause: ErrUnreachable}
}
