package node

import (
	"cmp"
	"context"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/internal/node/fanout"
	"github.com/sabot-stream/sabot/internal/plan/udf"
	"github.com/sabot-stream/sabot/internal/worker"
)

// Invocation runs a job until it has caught up with its input or the deadline of its context is
// near. If another process runs the job, it ends with a Fenced error.
type Invocation struct {
	Process
	Coordination // Flags.UntilIdle must be set
	Execution
	Lease time.Duration // as in Election
	// InvokeTask passes a payload to a Task in another process. If it is nil, the invocation works
	// alone.
	InvokeTask func(ctx context.Context, payload []byte) (reply []byte, err error)
	MaxTasks   int // that run at the same time
	CatchUp    time.Duration
	Schedule   health.Schedule
}

// InvocationOutcome is the Outcome of an invocation. Its fields mean the same as in run.Result.
type InvocationOutcome struct {
	Outcome
	Lag            time.Duration
	LagRows        int64
	RetainedLogs   []*pb.RetainedLog
	Tasks, Workers int
	TaskError      error
}

// Run runs the invocation. If it stops for the deadline of ctx, it returns ErrDeadline in time.
func (i Invocation) Run(ctx context.Context) (_ InvocationOutcome, err error) {
	i.Flags.Invocation = true
	journal := new(udf.Journal)
	a, deadline := &activity{clock: i.Clock}, deadlineOf(ctx, journal)
	a.monitor.Schedule = i.Schedule
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	go deadline.watch(ctx, a, stop)

	h, err := i.open(ctx, a)
	if err != nil {
		if unstored := recordUnopened(ctx, i.Process, i.Flags, err); unstored != nil && i.Dedicated {
			if file, _ := health.OpenCrashFile(i.Bucket); file != nil {
				file.Close(unstored)
			}
		}
		return InvocationOutcome{}, err
	}
	defer h.close()
	defer func() { err = h.afterRemoval(ctx, err, false) }()
	go func(ctx context.Context) { stop(h.watchOutages(ctx, nil)) }(ctx) // A request of the start may hang too.
	admission, tenure := admit(ctx, h, i.Lease, stop)
	defer tenure.release()
	starter := newStarter(h, i.Coordination, patience{limitFirstResponse: true, limitOutage: true})
	starter.admission = admission
	defer starter.close()
	executor := newExecutor(h, i.timedExecution(deadline))
	defer executor.close()
	ctx = executor.fetch.WithReadAhead(ctx)

	recorder := &recorder{host: h, starter: starter, flags: i.Flags, until: deadline.lastWrite()}
	if i.Dedicated {
		defer recordCrashes(ctx, recorder)()
	}
	phases := phases{
		localPair: localPair{
			leader: &leader{Coordination: i.Coordination, host: h, starter: starter, tenure: tenure,
				grace: deadline.grace, deadline: deadline.at},
			executor: executor,
			worker:   worker.Config{Overdue: &deadline.overdue, Journal: journal, RestartFor: MaxOutage},
		},
		invoke: i.InvokeTask,
		policy: func() fanout.Policy {
			return fanout.Policy{MaxWorkers: i.MaxTasks, CatchUp: i.CatchUp, Until: deadline.lastTask()}
		},
	}
	answers := newAnswerStore(h, journal)
	outcome, err := recorder.record(ctx, func() (Outcome, error) {
		run := func() (Outcome, error) { return phases.run(ctx) }
		outcome, err := phases.leader.verifying(ctx, run)
		after, cancel := recorder.afterRun(ctx)
		defer cancel()
		if err = answers.finish(after, outcome, err); err == ErrDeadline { // otherwise it has failed already
			err = cmp.Or(checkProgress(starter, outcome, deadline), err)
		}
		return outcome, err
	})
	var retained []*pb.RetainedLog
	if w := a.worker.Load(); w != nil {
		retained = w.LastRetainedLogs()
	}
	return InvocationOutcome{
		Outcome:   outcome,
		Lag:       time.Duration(deadline.lag.Load()),
		LagRows:   deadline.lagRows.Load(),
		Tasks:     phases.stats.Tasks,
		Workers:   phases.stats.Workers,
		TaskError: phases.taskError,

		RetainedLogs: retained,
	}, err
}

// timedExecution returns the settings of a worker that also reports its snapshots to the deadline.
func (i Invocation) timedExecution(d *deadline) Execution {
	timed := i.Execution
	timed.OnSnapshot = func(phase string, took time.Duration) {
		d.observeSnapshot(phase, took)
		if i.OnSnapshot != nil {
			i.OnSnapshot(phase, took)
		}
	}
	return timed
}

// recordCrashes stores the failure that an earlier invocation has left on this machine, and
// prepares to leave one itself. The caller must call done after r has finished.
func recordCrashes(ctx context.Context, r *recorder) (done func()) {
	file, earlier := health.OpenCrashFile(r.host.Bucket)
	// Store it now, because this invocation may die in the same way.
	log := health.Log{Store: *r.host.store}
	if earlier != nil && log.Fail(ctx, earlier, anyTerm, r.host.Clock.Now()) == nil {
		earlier = nil
	}
	return func() {
		if file != nil {
			file.Close(cmp.Or(r.unstored, earlier))
		}
	}
}
