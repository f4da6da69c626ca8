package node

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/control"
	"github.com/sabot-stream/sabot/internal/worker"
	"github.com/sabot-stream/sabot/objstore"
)

const (
	// Bounds of the exponential backoff between attempts to reach a coordinator.
	minRedial = 20 * time.Millisecond
	maxRedial = 500 * time.Millisecond
	// A standby needs less than failoverTime to take over from a coordinator that was killed. Until then,
	// the backoff is at most failoverRedial.
	failoverTime   = 2 * time.Second
	failoverRedial = 50 * time.Millisecond
	// stopTimeout is how long a stopping worker tries to reach a coordinator for a handoff.
	stopTimeout = 2 * time.Second
	// upgradeTimeout is how long a worker tolerates a graph mismatch by default. The coordinator
	// may be about to commit the worker's graph.
	upgradeTimeout = 3 * time.Second
	// reopenTimeout is how long a new worker waits for a coordinator to reopen a finished job for new
	// input.
	reopenTimeout = 10 * time.Second
)

// Worker processes rows for the coordinator of a cluster.
type Worker struct {
	Process
	Execution
	Membership
	UntilIdle bool
}

// Membership says how a worker joins its cluster.
type Membership struct {
	Name           string                              // in the job's status and logs
	Connect        func(context.Context) (Conn, error) // dials the job's coordinator
	UpgradeTimeout time.Duration                       // how long it tolerates a graph mismatch; 0: 3s
}

// Conn is a worker's connection to a coordinator.
type Conn interface {
	worker.Coordinator
	Close() error
}

// Run works until the job finishes, ctx is canceled or an error occurs. After a cancellation, it
// hands its work over with a final checkpoint.
func (w Worker) Run(ctx context.Context) error {
	h, err := w.open(ctx, &activity{clock: w.Clock})
	if err != nil {
		return err
	}
	defer h.close()
	executor := newExecutor(h, w.Execution)
	defer executor.close()
	ctx = executor.fetch.WithReadAhead(ctx)

	// The worker takes a final checkpoint after ctx is canceled, so it needs its own context.
	life, end := context.WithCancelCause(context.WithoutCancel(ctx))
	defer end(nil)
	go w.limitShutdown(ctx, life, end)
	go func() {
		if err := h.clock.watch(life); err != nil {
			end(err)
		}
	}()
	m := member{
		host:     h,
		executor: executor,
		connect:  w.Connect,
		config: worker.Config{
			Name:       w.Name,
			RestartFor: restartLimit(w.UntilIdle),
			Drain:      ctx.Done(),
			Warm:       !w.UntilIdle,
		},
		began: w.Clock.Now(),
	}
	defer m.close(life)
	return w.reconnect(ctx, life, &m)
}

// reconnect runs sessions with one coordinator after another, with exponential backoff.
func (w Worker) reconnect(ctx, life context.Context, m *member) error {
	wait, stopping := minRedial, time.Duration(0)
	var other *graphMismatchError // first seen at found
	var found time.Time
	var lost time.Time // when the last session with a coordinator ended
	for {
		began := w.Clock.Now()
		end, err := m.serve(life)
		mismatch := errors.As(err, &other)
		if mismatch && found.IsZero() {
			found = began
			w.Log.Warn("waiting for a coordinator with this version of the job", "error", err)
		} else if m.worker != nil {
			found = time.Time{}
		}
		switch {
		case mismatch && ctx.Err() == nil && began.Sub(found) < cmp.Or(w.UpgradeTimeout, upgradeTimeout):
			// A coordinator may be about to commit this worker's graph.
		case end && err == nil && other != nil && m.worker == nil:
			return other // the job finished before this worker's graph was ever committed
		case end:
			return err
		case ctx.Err() != nil && (m.worker == nil || stopping > stopTimeout):
			return context.Cause(ctx) // other workers replay the uncommitted input
		case life.Err() != nil:
			return context.Cause(life)
		}
		w.Log.Info("looking for the coordinator", "wait", wait, "error", err)
		if w.Clock.Now().Sub(began) > maxRedial {
			wait = minRedial
			if errors.Is(err, worker.ErrLost) {
				lost = w.Clock.Now()
			}
		}
		if w.Clock.Now().Sub(lost) < failoverTime {
			wait = min(wait, failoverRedial)
		}
		if err := w.Clock.Sleep(life, wait); err != nil {
			return context.Cause(life)
		}
		if ctx.Err() != nil {
			stopping += wait
		}
		wait = min(2*wait, maxRedial)
	}
}

// limitShutdown cancels life on an abort, or drainTimeout after ctx is canceled.
func (w Worker) limitShutdown(ctx, life context.Context, end context.CancelCauseFunc) {
	select {
	case <-ctx.Done():
	case <-w.Abort:
		end(ErrAborted)
		return
	case <-life.Done():
		return
	}
	t := w.Clock.NewTimer(drainTimeout)
	defer t.Stop()
	select {
	case <-t.C:
	case <-w.Abort:
	case <-life.Done():
	}
	end(ErrAborted)
}

// member holds a worker's state across coordinator sessions.
type member struct {
	host     *host
	executor *executor
	connect  func(context.Context) (Conn, error)
	config   worker.Config // the settings that depend on the role
	began    time.Time

	worker *worker.Worker // nil if it holds no state
	// The run and the plan that worker belongs to. A mirror changes the plan without a new program.
	run, fingerprint string
}

func (m *member) close(ctx context.Context) {
	if m.worker != nil {
		m.worker.Close(ctx)
	}
	m.worker = nil
	m.host.activity.worker.Store(nil)
}

// serve runs one session with a coordinator. If end is false, the caller should reconnect.
func (m *member) serve(ctx context.Context) (end bool, err error) {
	manifest, _, err := m.host.store.Read(ctx)
	if err := m.host.clock.check(ctx); err != nil {
		return base.KindOf(err) == base.Invalid, err
	}
	if errors.Is(err, objstore.ErrNotFound) {
		m.host.activity.started.Store(true) // the coordinator may be waiting for the first input
	}
	if err != nil {
		return base.KindOf(err) == base.Invalid, err // the first manifest may not be committed yet
	}
	if manifest.FinishedUs != 0 {
		if m.worker == nil && m.host.Clock.Now().Sub(m.began) < reopenTimeout {
			return false, errors.New("the job has finished, and no coordinator has reopened it yet")
		}
		return true, nil // the job finished while this worker was disconnected
	}
	conn, err := m.connect(ctx)
	if err != nil {
		return base.KindOf(err) == base.Invalid, err
	}
	defer func() { err = errors.Join(err, conn.Close()) }()
	if c, ok := conn.(interface{ Tools() control.Remote }); ok {
		t := c.Tools()
		m.host.activity.tools.Store(&t)
		defer m.host.activity.tools.Store(nil)
	}
	if err := m.ensureWorker(ctx, manifest); err != nil {
		return true, err
	}
	// The connections of sinks survive a lost coordinator, but no other retryable error.
	err = m.worker.Serve(ctx, conn)
	switch kind := base.KindOf(err); {
	case errors.Is(err, worker.ErrLost):
		return false, err
	case err == nil:
		return true, nil // the coordinator has released the worker
	case errors.Is(err, worker.ErrRefused):
		m.close(ctx)
		// Edits may follow each other faster than the worker opens their plans.
		if now, _, readErr := m.host.store.Read(ctx); readErr != nil || now.Term != manifest.Term {
			return false, err
		}
		return true, &graphMismatchError{err}
	case errors.Is(err, ErrAborted), errors.Is(err, worker.ErrJobFailed), kind == base.Invalid, kind == base.Corrupt:
		return true, err
	}
	m.close(ctx)
	return false, err
}

// ensureWorker creates the worker unless it already exists for manifest's run and plan.
func (m *member) ensureWorker(ctx context.Context, manifest *pb.Manifest) error {
	if m.worker != nil && m.run == manifest.Run && m.fingerprint == manifest.Fingerprint {
		return nil
	}
	m.close(ctx)
	graph, err := m.executor.openGraph(m.config.Name, manifest)
	if err != nil {
		return err
	}
	m.worker = m.executor.newWorker(m.config, graph)
	m.run, m.fingerprint = manifest.Run, manifest.Fingerprint
	return nil
}
