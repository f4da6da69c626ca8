package node

import (
	"errors"
	"fmt"

	"github.com/sabot-stream/sabot/internal/base"
)

var (
	// ErrAborted is the error of a role after Process.Abort is closed.
	ErrAborted = errors.New("the run was aborted")
	// ErrDeadline is the error of an invocation that has stopped for its deadline.
	ErrDeadline = errors.New("the invocation has reached its deadline")
)

// takenOver returns the error of a process that has lost the leadership.
func takenOver(job string) error {
	return base.WithKind(base.Fenced, fmt.Errorf("job %q: another process has taken the job over", job))
}
