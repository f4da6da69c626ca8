package run

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/control/fresh"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/internal/control/telemetry/cloudwatch"
	"github.com/sabot-stream/sabot/internal/node"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/internal/startup/teardown"
)

// InvocationEnd is the reason that Invoke returned.
type InvocationEnd string

// Values of Result.End.
const (
	InvocationIdle     InvocationEnd = "idle"     // all available input was read
	InvocationDeadline InvocationEnd = "deadline" // the deadline is near; the next invocation continues
	InvocationFinished InvocationEnd = "finished" // the job has finished
	InvocationBusy     InvocationEnd = "busy"     // another process is running the job
	InvocationRemoved  InvocationEnd = "removed"  // sabot rm has removed the job
)

// Invoke runs a job until it has caught up with its input, as with Options.UntilIdle. If ctx has a
// deadline, Invoke takes a final checkpoint and returns before the deadline. It is intended for
// scheduled serverless functions. Result.End reports why it returned. With Options.InvokeTask, it
// spreads a large backlog over other processes.
//
// If another process holds the job's lease, Invoke ends with InvocationBusy and contacts no source.
// It takes the lease after two seconds. If two shorter invocations overlap, the first to commit
// fences the other, which also ends with InvocationBusy. Invoke fails after an outage of 45 seconds.
func Invoke(ctx context.Context, job *sabot.Job, o Options) (Result, error) {
	o.UntilIdle = true
	if o.Woken { // the notification of a file may still be on its way
		o.Relist = 0
	}
	if err := o.defaults(); err != nil {
		return Result{}, err
	}
	ctx, end := o.forConnectors(ctx)
	defer end()
	outcome, err := node.Invocation{
		Process:      o.process(job),
		Coordination: o.coordination(job),
		Execution:    o.execution(),
		Lease:        o.Lease,
		InvokeTask:   o.InvokeTask,
		MaxTasks:     cmp.Or(o.MaxWorkers, defaultMaxTasks),
		CatchUp:      cmp.Or(o.CatchUp, defaultCatchUp),
		Schedule:     health.Schedule{Every: o.Every, Wake: o.WakeAlias, Woken: o.Woken},
	}.Run(ctx)
	res := resultOf(job, o.Bucket, outcome.Outcome)
	res.Lag, res.LagRows = outcome.Lag, outcome.LagRows
	retained := cloudwatch.RetainedOf(outcome.RetainedLogs)
	res.RetainedLogBytes, res.RetainedLogPercent = retained.Bytes, retained.Percent
	res.Tasks, res.Workers, res.TaskError = outcome.Tasks, outcome.Workers, outcome.TaskError
	switch none := (*startup.NoInputError)(nil); {
	case errors.As(err, &none):
		o.Notice("The job is waiting for its first input: " + err.Error())
		res.sync.Waiting = "it cannot start without input: " + secret.Redact(err.Error())
		res.End, err = InvocationIdle, nil
	case errors.Is(err, teardown.ErrRemoved):
		o.Notice("The invocation has nothing to do, because " + err.Error() + ".")
		res.sync.Waiting = "it has been removed"
		res.End, err = InvocationRemoved, nil
	case errors.Is(err, node.ErrDeadline):
		res.sync.Waiting = "its function has reached its deadline before the end of the input"
		res.End, err = InvocationDeadline, nil
	case sabot.KindOf(err) == sabot.Fenced:
		res.sync.Waiting = "another process is running it"
		res.End, err = InvocationBusy, nil
	case err == nil && res.Finished:
		res.End, res.sync = InvocationFinished, fresh.Completed(outcome.Manifest)
	case err == nil && outcome.Manifest.GetTransaction() != nil: // readers still see an earlier checkpoint
		res.sync.Waiting = "it is waiting for the rest of a source transaction"
		res.End = InvocationIdle
	case err == nil:
		res.End, res.sync = InvocationIdle, fresh.Completed(outcome.Manifest)
	}
	return res, err
}

// WakeReply returns the response for the reader that has caused a successful call of Invoke. It says which
// checkpoint includes all earlier input, or else why the reader must try again.
func (r Result) WakeReply() json.RawMessage {
	reply, _ := json.Marshal(r.sync) // it has only strings, numbers and booleans
	return reply
}
