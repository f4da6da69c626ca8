package run

import (
	"context"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/node"
	"github.com/sabot-stream/sabot/internal/node/fanout"
)

const (
	defaultMaxTasks = 16
	defaultCatchUp  = time.Minute
)

// Errors that Options.InvokeTask may wrap.
var (
	// ErrTaskThrottled means that the task has not started, because too many are running. The call
	// is repeated for as long as the invocation has time.
	ErrTaskThrottled = fanout.ErrThrottled
	// ErrTaskExhausted means that the task ran out of memory or time. The work is repeated in
	// smaller pieces.
	ErrTaskExhausted = fanout.ErrExhausted
)

// IsTask reports whether a payload comes from Options.InvokeTask.
func IsTask(payload []byte) bool { return fanout.IsTask(payload) }

// Task does a share of the work of an invocation that has fanned out. payload is the argument of
// Options.InvokeTask, which must return the reply. The job and its bucket must match the
// invocation's. A task commits nothing, so it is safe to kill or repeat it. If it fails after it
// has opened the bucket, the reply carries the error.
func Task(ctx context.Context, job *sabot.Job, o Options, payload []byte) (reply []byte, err error) {
	o.UntilIdle = true // as in the invocation
	if err := o.defaults(); err != nil {
		return nil, err
	}
	ctx, end := o.forConnectors(ctx)
	defer end()
	return node.Task{Process: o.process(job), Execution: o.execution()}.Run(ctx, payload)
}
