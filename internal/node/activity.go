package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control"
	"github.com/sabot-stream/sabot/internal/control/fresh"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/internal/control/mirrors"
	"github.com/sabot-stream/sabot/internal/control/telemetry"
	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/node/autoscale"
	"github.com/sabot-stream/sabot/internal/storage/metered"
	"github.com/sabot-stream/sabot/internal/web"
	"github.com/sabot-stream/sabot/internal/worker"
)

// activity records what a process is running, and answers the questions of its telemetry. It is
// safe for concurrent use.
type activity struct {
	clock   clock.Clock
	advisor *autoscale.Advisor // only in a coordinator with --http or --ecs-service
	resizer *autoscale.Resizer // only in a coordinator with --ecs-service
	serves  bool               // the process has clients, and outlives the failures of its job
	watch   metered.Watch      // records bucket failures
	monitor health.Monitor
	syncs   fresh.Server

	worker atomic.Pointer[worker.Worker] // nil unless this process runs a worker
	driver atomic.Pointer[coord.Driver]  // nil until this process has begun a term
	// tools is a worker's client for the coordinator's admin API; nil while disconnected.
	tools atomic.Pointer[control.Remote]

	// failure is set from a failure that the process has outlived until the job has caught up again.
	failure atomic.Pointer[failure]

	started     atomic.Bool // the process has joined the job, is a standby, waits for input, or serves
	awaitsInput atomic.Bool // the process leads, but the job has no input yet
}

// failure describes a job that has failed.
type failure struct {
	manifest *pb.Manifest // the last one; nil if it is unreadable
}

func (a *activity) hasFailed() bool { return a.failure.Load() != nil }

// releaseWorkers leaves a job that has no input with the minimum of workers, if this process sets their number.
func (a *activity) releaseWorkers(ctx context.Context) {
	if a.resizer != nil {
		a.resizer.Shrink(ctx)
	}
}

// isFailing reports whether the job has failed recently, or its workers cannot be scaled.
func (a *activity) isFailing() bool {
	return a.monitor.Failing() || (a.resizer != nil && a.resizer.Failing())
}

// status returns the coordinator's status or, if it is not running, only the state of the bucket.
func (a *activity) status() (s coord.Status) {
	if d := a.driver.Load(); d != nil && d.Manifest() != nil {
		if s, err := statusOf(d); err == nil {
			return s
		}
	}
	s.BucketError, s.OutageFor = a.watch.Outage(a.clock.Now())
	return s
}

// control returns the web UI's handle to the coordinator, or nil if none is connected.
func (a *activity) control(string) web.Control {
	if d := a.driver.Load(); d != nil {
		return control.LocalOf(d, a.clock)
	}
	if t := a.tools.Load(); t != nil {
		return t
	}
	return nil
}

// state collects this process's metrics for a scrape.
func (a *activity) state() telemetry.State {
	var s telemetry.State
	_, s.Outage = a.watch.Outage(a.clock.Now())
	if d := a.driver.Load(); d != nil {
		s.Manifest = d.Manifest()
		s.Mirrors = mirrors.Planned(s.Manifest)
		if st, err := statusOf(d); err == nil { // fails unless the driver is running
			s.Coordinator = a.coordinatorState(st)
			_, s.Outage = st.Outage()
		}
	} else if a.awaitsInput.Load() { // the job has a healthy leader
		s.Coordinator = &telemetry.Coordinator{}
	}
	if f := a.failure.Load(); f != nil {
		s.Manifest = cmp.Or(s.Manifest, f.manifest)
		s.Mirrors = mirrors.Planned(s.Manifest)
		s.Coordinator = cmp.Or(s.Coordinator, &telemetry.Coordinator{})
		s.Coordinator.Failed = true
	}
	if w := a.worker.Load(); w != nil {
		st, _ := w.Stats() // zero before the first assignment
		in, out := w.Flows()
		s.Worker = &telemetry.Worker{Rows: st.RowsHere, Restarts: st.Restarts, Unsent: st.Unsent,
			Retries: w.Retries(), In: flows(in), Out: flows(out), Load: w.Load()}
		if s.Manifest == nil {
			s.Manifest, s.Mirrors = st.Manifest, st.Mirrors
		}
	}
	return s
}

func flows(of map[string]worker.Flow) map[string]telemetry.Flow {
	m := make(map[string]telemetry.Flow, len(of))
	for name, f := range of {
		m[name] = telemetry.Flow(f)
	}
	return m
}

// statusTimeout bounds how long a scrape waits for the coordinator.
const statusTimeout = time.Second

func statusOf(d *coord.Driver) (coord.Status, error) {
	ctx, cancel := context.WithTimeout(context.Background(), statusTimeout)
	defer cancel()
	return d.Status(ctx)
}

func (a *activity) coordinatorState(st coord.Status) *telemetry.Coordinator {
	s := &telemetry.Coordinator{Workers: len(st.Workers), Stuck: len(st.Why().Stuck), Lag: map[string]telemetry.Lag{}}
	s.Failed, s.Stalled, s.Shuffled = a.isFailing(), a.monitor.Stalled(), st.Shuffled
	s.Failed = s.Failed || checkpoint.IsDegraded(st.Manifest)
	s.RetainedLogs = st.RetainedLogs()
	for source, l := range coord.LagOf(st.Splits) {
		s.Lag[source] = telemetry.Lag(l)
	}
	s.Sinks = map[string]checkpoint.Backlog{}
	for _, n := range st.Manifest.Described {
		if n.Publishes {
			s.Sinks[n.Name] = checkpoint.Backlog{} // or its metrics would vanish while it keeps up
		}
	}
	for _, b := range st.Backlogs {
		s.Sinks[b.Sink] = b
	}
	if a.advisor != nil {
		if d, ok := a.advisor.Decision(); ok {
			s.Wanted = d.Workers
		}
	}
	return s
}

// outageThreshold is how long the bucket must fail before the readiness check fails.
const outageThreshold = 5 * time.Second

// ready implements /readyz. It returns nil if this process is actively working on the job, or
// has clients: a load balancer must keep sending them, so that they get the last rows or the cause.
func (a *activity) ready() error {
	if a.serves && a.started.Load() {
		return nil
	}
	cause, lasts := a.watch.Outage(a.clock.Now())
	d := a.driver.Load()
	if d != nil {
		if st, err := statusOf(d); err == nil {
			cause, lasts = st.Outage()
		}
	}
	if lasts >= outageThreshold {
		return fmt.Errorf("the bucket has been failing for %s: %s", lasts.Round(time.Second), cause)
	}
	if d != nil {
		if d.Manifest() == nil {
			return errors.New("the coordinator has not committed its term yet")
		}
		return nil
	}
	if a.awaitsInput.Load() {
		return nil
	}
	w := a.worker.Load()
	if w == nil {
		return errors.New("this process is a standby, or is looking for the coordinator")
	}
	if _, ok := w.Stats(); !ok {
		return errors.New("the worker has no assignment yet")
	}
	return nil
}
