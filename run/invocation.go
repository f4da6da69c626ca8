package run

import (
	"cmp"
	"context"
	"errors"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/node"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/internal/telemetry/cloudwatch"
)

// InvocationEnd is the reason that Invoke returned.
type InvocationEnd string

// Values of Result.End.
const (
	InvocationIdle     InvocationEnd = "idle"     // all available input was read
	InvocationDeadline InvocationEnd = "deadline" // the deadline is near; the next invocation continues
	InvocationFinished InvocationEnd = "finished" // the job has finished
	InvocationBusy     InvocationEnd = "busy"     // another process is running the job
)

// Invoke runs a job until it has caught up with its input, as with Options.UntilIdle. If ctx has a
// deadline, Invoke takes a final checkpoint and returns before the deadline. It is intended for
// scheduled serverless functions. Result.End reports why it returned. With Options.InvokeTask, it
// spreads a large backlog over other processes.
//
// Invocations take no lease. If two overlap, one is fenced and ends with InvocationBusy. Its
// uncommitted input is replayed, so results are unaffected.
func Invoke(ctx context.Context, job *sabot.Job, o Options) (Result, error) {
	o.UntilIdle = true
	if err := o.defaults(); err != nil {
		return Result{}, err
	}
	outcome, err := node.Invocation{
		Process:      o.process(job),
		Coordination: o.coordination(job),
		Execution:    o.execution(),
		InvokeTask:   o.InvokeTask,
		MaxTasks:     cmp.Or(o.MaxWorkers, defaultMaxTasks),
		CatchUp:      cmp.Or(o.CatchUp, defaultCatchUp),
	}.Run(o.withBuckets(ctx))
	res := resultOf(job, o.Bucket, outcome.Outcome)
	res.Lag, res.LagRows = outcome.Lag, outcome.LagRows
	retained := cloudwatch.RetainedOf(outcome.RetainedLogs)
	res.RetainedLogBytes, res.RetainedLogPercent = retained.Bytes, retained.Percent
	res.Tasks, res.Workers, res.TaskError = outcome.Tasks, outcome.Workers, outcome.TaskError
	switch none := (*startup.NoInputError)(nil); {
	case errors.As(err, &none):
		o.Notice("The job is waiting for its first input: " + err.Error())
		res.End, err = InvocationIdle, nil
	case errors.Is(err, node.ErrDeadline):
		res.End, err = InvocationDeadline, nil
	case sabot.KindOf(err) == sabot.Fenced:
		res.End, err = InvocationBusy, nil
	case err == nil && res.Finished:
		res.End = InvocationFinished
	case err == nil:
		res.End = InvocationIdle
	}
	return res, err
}
