package node

import (
	"context"
	"time"

	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/internal/storage/lease"
	"github.com/sabot-stream/sabot/internal/worker"
)

// Standalone runs a whole job in one process.
type Standalone struct {
	Process
	Election
	Coordination
	Execution
	// Progress runs during each term, until ctx is canceled. It may be nil.
	Progress func(ctx context.Context, stats func() (worker.Stats, bool))
	// OnFailure, if set, makes the process outlive the failures of its job; see supervisor. It
	// receives the cause of each failure, and "" when the job has recovered.
	OnFailure func(cause string)
}

// Run runs the job until it finishes, fails or is stopped. If ctx is canceled, Run takes a final
// checkpoint and returns context.Cause(ctx).
func (s Standalone) Run(ctx context.Context) (_ Outcome, err error) {
	isShort := s.Flags.UntilIdle || s.Flags.Drain
	h, err := s.open(ctx, &activity{clock: s.Clock, serves: s.OnFailure != nil && !isShort})
	if err != nil {
		recordUnopened(ctx, s.Process, s.Flags, err)
		return Outcome{}, err
	}
	defer h.close()
	defer func() { err = h.afterRemoval(ctx, err, s.Wait && !s.Flags.UntilIdle) }()
	executor := newExecutor(h, s.Execution)
	defer executor.close()
	ctx = executor.fetch.WithReadAhead(ctx)
	if h.activity.serves {
		return (&supervisor{settings: s, host: h, executor: executor}).run(ctx)
	}
	return s.lead(ctx, executor, nil)
}

// lead acquires the leadership, runs the job until it ends, and records how it has ended. sup is
// nil unless the process outlives a failure.
func (s Standalone) lead(ctx context.Context, executor *executor, sup *supervisor) (_ Outcome, err error) {
	h := executor.host
	starter := newStarter(h, s.Coordination,
		patience{limitFirstResponse: true, awaitsBucket: sup != nil, limitOutage: s.Flags.UntilIdle})
	starter.metrics = s.Metrics
	starter.next.IsAutomatic = sup != nil && sup.isRetrying
	defer starter.close()

	// The socket outlives the leadership, so that the job can be started as soon as a stop returns.
	var local *socket
	if h.hasLocalSockets() {
		local = &socket{}
	}
	defer func() { local.close(err) }()

	syncAddrs, stopSyncs := h.listenForSyncs(nil)
	defer stopSyncs()
	tenure, err := candidate{Election: s.Election, host: h, retrier: starter.retrier, standby: &standby{},
		rehearse: starter.rehearse, syncAddrs: syncAddrs}.lead(ctx)
	if err != nil {
		return Outcome{}, err
	}
	defer func() {
		tenure.release()
		if starter.hasNeverStarted() {
			eraseLease(ctx, h)
		}
	}()
	if sup != nil {
		if err := starter.retrier.retry(ctx, func() error { return sup.admit(ctx) }); err != nil {
			return Outcome{}, err
		}
	}

	grace := func() time.Duration { return drainTimeout }
	pair := localPair{
		leader:   &leader{Coordination: s.Coordination, host: h, starter: starter, tenure: tenure, grace: grace},
		executor: executor,
		worker:   worker.Config{RestartFor: restartLimit(s.Flags.UntilIdle), Warm: !s.Flags.UntilIdle},
		progress: s.Progress,
		socket:   local,
	}
	if sup != nil && sup.isRetrying {
		pair.onCaughtUp = sup.noteRecovery
	}
	recorder := recorder{host: h, starter: starter, flags: s.Flags}
	run := func() (Outcome, error) { return pair.runToEnd(ctx) }
	outcome, err := recorder.record(ctx, func() (Outcome, error) { return pair.leader.verifying(ctx, run) })
	return outcome, outcome.withFailedResults(s.Flags, err)
}

// localPair is a coordinator and a worker that are connected in memory.
type localPair struct {
	leader   *leader
	executor *executor
	worker   worker.Config                                                // the settings that depend on the role
	progress func(ctx context.Context, stats func() (worker.Stats, bool)) // may be nil
	socket   *socket                                                      // may be nil

	// onCaughtUp is called in each term that has committed all earlier input. It may be nil.
	onCaughtUp func()
}

// runToEnd runs terms until the job finishes, fails or is stopped.
func (p localPair) runToEnd(ctx context.Context) (Outcome, error) {
	return p.leader.replanning(ctx, func() (Outcome, error) { return p.runPlan(ctx) })
}

// runPlan runs a term, and another one if more input arrived while the job was finishing.
func (p localPair) runPlan(ctx context.Context) (Outcome, error) {
	for {
		start, before, err := p.leader.starter.start(ctx, p.leader.tenure)
		if err != nil || start.Manifest == nil {
			return before, err
		}
		outcome, err := p.runTerm(ctx, start)
		continues := outcome.finished() && start.MoreInput && !outcome.StopRequested
		if err != nil || !continues {
			return outcome, err
		}
	}
}

func (p localPair) runTerm(ctx context.Context, start startup.Start) (Outcome, error) {
	config := p.worker
	config.Name, config.Hold = "local", p.leader.Flags.Drain
	w := p.executor.newWorker(config, start.Graph)
	t := p.leader.newTerm(start, nil)
	t.ended = w.NotifyReaders
	if p.leader.Flags.Drain {
		t.driver.RequestDrain()
	}
	toWorker, toCoordinator := coord.NewPipe()
	attach := func(ctx context.Context) error {
		t.driver.Attach(ctx, "local", toWorker)
		return nil
	}
	work := func(ctx context.Context) error {
		_ = w.Run(ctx, toCoordinator) // the worker reports its errors to the driver
		return nil
	}
	showProgress := func(ctx context.Context) error {
		if p.progress != nil {
			p.progress(ctx, w.Stats)
		}
		return nil
	}
	announce := func(ctx context.Context) error {
		p.leader.host.announceSyncs(ctx, t.driver)
		return nil
	}
	watchRecovery := func(ctx context.Context) error {
		if p.onCaughtUp == nil || !p.leader.host.activity.hasFailed() {
			return nil
		}
		if _, err := awaitSync(ctx, t.driver, coord.SyncRequest{}); err == nil {
			p.onCaughtUp()
		}
		return nil
	}
	outcome, err := p.leader.run(ctx, t, attach, work, showProgress, announce, watchRecovery,
		p.socket.open(p.leader.host, t))
	outcome.StopRequested = p.socket.stopRequested()
	return outcome, err
}

// eraseLease removes the last trace of a job that has never started, or has been removed.
func eraseLease(ctx context.Context, h *host) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), eraseTimeout)
	defer cancel()
	if err := lease.Erase(ctx, h.store.Bucket, h.store.Paths.Prefix()); err != nil {
		h.Log.Info("could not delete the lease of a job that does not exist", "error", err)
	}
}

const eraseTimeout = 2 * time.Second
