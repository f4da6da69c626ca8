package run

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/control"
	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/coord/scaling"
	"github.com/sabot-stream/sabot/internal/telemetry"
	"github.com/sabot-stream/sabot/internal/web"
	"github.com/sabot-stream/sabot/internal/worker"
	"github.com/sabot-stream/sabot/objstore/metered"
)

type role int

const (
	roleStandalone role = iota
	roleCoordinator
	roleWorker
)

// observe starts the HTTP server and tracing, if enabled, and instruments the bucket.
func (r *jobProcess) observe(ctx context.Context) (stop func(), err error) {
	stop = func() {}
	var observer metered.Observer
	if r.opt.role == roleCoordinator && (r.opt.HTTP != "" || r.opt.metrics != nil) {
		r.scale = newAutoscaler(scaling.Limits{Min: r.opt.MinWorkers, Max: r.opt.MaxWorkers, Settle: r.opt.ScaleDown},
			r.opt.Clock)
	}
	if r.opt.HTTP != "" {
		token, err := secret.ReadOr(r.opt.HTTPToken, "SABOT_HTTP_TOKEN")
		if err != nil {
			return nil, err
		}
		r.telemetry = telemetry.New(r.plan.Job, r.opt.Clock, r.state, r.ready)
		observer = r.telemetry.Observe
		if stop, err = r.serve(context.WithoutCancel(ctx), token); err != nil {
			return nil, err
		}
	}
	if r.opt.Traces != "" {
		traced, end, err := r.trace(ctx)
		if err != nil {
			stop()
			return nil, err
		}
		previous, unserve := observer, stop
		observer = func(c metered.Call) {
			if previous != nil {
				previous(c)
			}
			traced(c)
		}
		stop = func() {
			unserve()
			end()
		}
	}
	r.bucket = metered.Wrap(r.bucket, r.opt.Clock, observer, &r.watch)
	return stop, nil
}

// traceFlushTimeout bounds the final export of traces at shutdown.
const traceFlushTimeout = 2 * time.Second

// trace starts the trace exporter and returns an observer that traces bucket requests.
func (r *jobProcess) trace(ctx context.Context) (observe metered.Observer, stop func(), err error) {
	t, err := r.opt.NewTracer(ctx, r.opt.Traces, r.plan.Job, processName(), r.opt.Log)
	if err != nil {
		return nil, nil, err
	}
	r.traced = t.Committed
	return t.Request, func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), traceFlushTimeout)
		defer cancel()
		if err := t.Close(ctx); err != nil {
			r.opt.Log.Warn("the last traces were not sent", "to", r.opt.Traces, "error", err)
		}
	}, nil
}

// serve starts the HTTP server for metrics, health checks and the web UI.
func (r *jobProcess) serve(ctx context.Context, token secret.Token) (stop func(), err error) {
	act, err := secret.ReadOr(r.opt.tokenFile, "SABOT_TOKEN")
	if err != nil {
		return nil, err
	}
	page := web.New(web.Options{
		Bucket:       r.bucket,
		URL:          r.opt.Bucket,
		Job:          r.plan.Job,
		Control:      r.control,
		Query:        r.opt.Query,
		ReadToken:    token,
		ControlToken: act,
		Clock:        r.opt.Clock,
	})
	e := telemetry.Endpoints{Token: token, Pprof: r.opt.Pprof, Page: page, Started: r.started.Load}
	if r.scale != nil {
		e.Extra = map[string]http.Handler{"GET /v1/scaling": r.scale}
	}
	at, end, err := r.telemetry.Serve(ctx, r.opt.HTTP, e)
	if err != nil {
		return nil, err
	}
	// A wildcard listen address is not usable as a link.
	if host, port, err := net.SplitHostPort(at); err == nil && net.ParseIP(host).IsUnspecified() {
		at = net.JoinHostPort("localhost", port)
	}
	r.opt.Notice(fmt.Sprintf("The job's page is at http://%s/.", at))
	return func() {
		// Stop the server first, because requests use the state views that the page closes.
		end()
		page.Close()
	}, nil
}

// control returns the web UI's handle to the coordinator, or nil if none is connected.
func (r *jobProcess) control(string) web.Control {
	if d := r.driver.Load(); d != nil {
		return control.LocalOf(d, r.opt.Clock)
	}
	if t := r.tools.Load(); t != nil {
		return t
	}
	return nil
}

// snapshotObserver returns the callback for snapshot phase durations, or nil if none is needed.
func (r *jobProcess) snapshotObserver() func(worker.SnapshotPhase, time.Duration) {
	if r.telemetry == nil && r.opt.OnSnapshot == nil {
		return nil
	}
	return func(p worker.SnapshotPhase, took time.Duration) {
		if r.telemetry != nil {
			r.telemetry.ObserveSnapshot(string(p), took)
		}
		if r.opt.OnSnapshot != nil {
			r.opt.OnSnapshot(string(p), took)
		}
	}
}

// state collects this process's metrics for a scrape.
func (r *jobProcess) state() telemetry.State {
	var s telemetry.State
	_, s.Outage = r.watch.Outage(r.opt.Clock.Now())
	if d := r.driver.Load(); d != nil {
		s.Manifest = d.Manifest()
		if st, err := statusOf(d); err == nil { // fails unless the driver is running
			s.Coordinator = r.coordinatorState(st)
			_, s.Outage = st.Outage()
		}
	} else if r.awaitsInput.Load() { // the job has a healthy leader
		s.Coordinator = &telemetry.Coordinator{}
	}
	if w := r.worker.Load(); w != nil {
		st, _ := w.Stats() // zero before the first assignment
		in, out := w.Flows()
		s.Worker = &telemetry.Worker{Rows: st.RowsHere, Restarts: st.Restarts, Unsent: st.Unsent,
			Retries: w.Retries(), In: flows(in), Out: flows(out), Load: w.Load()}
		if s.Manifest == nil {
			s.Manifest = st.Manifest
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

func (r *jobProcess) coordinatorState(st coord.Status) *telemetry.Coordinator {
	s := &telemetry.Coordinator{Workers: len(st.Workers), Stuck: len(st.Why().Stuck), Lag: map[string]telemetry.Lag{}}
	s.Failed, s.Stalled, s.Shuffled = r.monitor.Failing(), r.monitor.Stalled(), st.Shuffled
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
	if r.scale != nil {
		if d, ok := r.scale.decision(); ok {
			s.Wanted = d.Workers
		}
	}
	return s
}

// outageThreshold is how long the bucket must fail before the readiness check fails.
const outageThreshold = 5 * time.Second

// ready implements /readyz. It returns nil if this process is actively working on the job.
func (r *jobProcess) ready() error {
	cause, lasts := r.watch.Outage(r.opt.Clock.Now())
	d := r.driver.Load()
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
	if r.awaitsInput.Load() {
		return nil
	}
	w := r.worker.Load()
	if w == nil {
		return errors.New("this process is a standby, or is looking for the coordinator")
	}
	if _, ok := w.Stats(); !ok {
		return errors.New("the worker has no assignment yet")
	}
	return nil
}
