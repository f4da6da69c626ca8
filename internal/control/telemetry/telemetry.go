// Package telemetry serves the HTTP endpoints for monitoring a process:
//
//	/metrics         metrics for Prometheus, all named sabot_*
//	/livez           200 as long as the process runs
//	/startupz        200 once the process has joined its job; otherwise 503
//	/readyz          200 if the process is ready for its role; otherwise 503 with the reason
//	/v1/sync         lets readers wait for the job; see package fresh
//	/debug/pprof/    Go's profiles, if enabled
//	/                the web UI; see package web
//
// Metrics about the job are computed from the process's State at each scrape. Others, such as
// storage calls, are counted as they happen.
//
// Names and labels of metrics never change, because alerts and dashboards depend on them; a test
// compares them. No label has a value for each split, partition, lane or mirrored table, so the
// number of time series does not grow with the job.
//
// A supervisor that restarts unhealthy processes, such as ECS, must check /startupz. With /readyz,
// it would kill standbys, and all processes during an outage of the bucket. With /livez, workers
// would roll forward while their coordinators roll back. A process that serves SQL passes all three
// checks while its job has failed, because a restart would only disconnect its clients.
package telemetry

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/pprof"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/base/lobby"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/storage/metered"
)

// Process holds the metrics of one process. Its methods are safe for concurrent use.
type Process struct {
	registry  *prometheus.Registry
	ops       *prometheus.CounterVec
	seconds   *prometheus.HistogramVec
	bytes     *prometheus.CounterVec
	snapshots *prometheus.HistogramVec
	ready     func() error
	clock     clock.Clock
	labels    prometheus.Labels // labels of all metrics
}

// New returns the telemetry of a process that runs part of a job. It calls state at each scrape,
// and ready at each request for /readyz.
func New(job string, c clock.Clock, state func() State, ready func() error) *Process {
	labels := prometheus.Labels{"job_name": job}
	p := newProcess(labels, c, ready)
	p.snapshots = prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name:        "sabot_cut_seconds",
		Help:        "Duration of the phases of this worker's checkpoints.",
		ConstLabels: labels,
		Buckets:     prometheus.ExponentialBuckets(0.0005, 2, 16),
	}, []string{"phase"})
	p.registry.MustRegister(p.snapshots, collector{p, func(g scrape) { g.state(state()) }})
	return p
}

// newProcess returns the metrics that all processes have: those of the runtime and the bucket.
func newProcess(labels prometheus.Labels, c clock.Clock, ready func() error) *Process {
	p := &Process{registry: prometheus.NewRegistry(), ready: ready, clock: c, labels: labels}
	p.ops = prometheus.NewCounterVec(prometheus.CounterOpts{Name: callsMetric,
		Help: "Calls to the bucket.", ConstLabels: labels}, []string{"op", "outcome"})
	p.seconds = prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name:        "sabot_storage_seconds",
		Help:        "Duration of calls to the bucket.",
		ConstLabels: labels,
		Buckets:     prometheus.ExponentialBuckets(0.001, 2, 14),
	}, []string{"op"})
	p.bytes = prometheus.NewCounterVec(prometheus.CounterOpts{Name: "sabot_storage_bytes_total",
		Help: "Bytes sent to and received from the bucket.", ConstLabels: labels}, []string{"op"})
	p.registry.MustRegister(p.ops, p.seconds, p.bytes, collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	// Create these series now, so that their rates are defined before the first failure.
	for _, op := range metered.Ops {
		p.ops.WithLabelValues(string(op), string(metered.OK))
	}
	return p
}

// Observe counts a call to the bucket. It implements metered.Observer.
func (p *Process) Observe(c metered.Call) {
	p.ops.WithLabelValues(string(c.Op), string(c.Outcome)).Inc()
	p.seconds.WithLabelValues(string(c.Op)).Observe(c.Took.Seconds())
	p.bytes.WithLabelValues(string(c.Op)).Add(float64(c.Bytes))
}

// ObserveSnapshot records the duration of one phase of a snapshot.
func (p *Process) ObserveSnapshot(phase string, took time.Duration) {
	p.snapshots.WithLabelValues(phase).Observe(took.Seconds())
}

// Handler serves the built-in endpoints, plus the handlers in more, keyed by ServeMux pattern.
func (p *Process) Handler(withPprof bool, more map[string]http.Handler) http.Handler {
	mux := http.NewServeMux()
	for pattern, h := range more {
		mux.Handle(pattern, h)
	}
	mux.Handle("GET /metrics", promhttp.HandlerFor(p.registry, promhttp.HandlerOpts{}))
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if err := p.ready(); err != nil {
			http.Error(w, secret.Redact(err.Error()), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	})
	if withPprof {
		mux.HandleFunc("GET /debug/pprof/", pprof.Index)
		mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
		mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
		mux.HandleFunc("GET /debug/pprof/symbol", pprof.Symbol)
	}
	return mux
}

// requireToken requires the token, if one is set, for all paths except the health probes.
// Kubernetes sends no token with its probes, and they reveal nothing else about the job.
func requireToken(token secret.Token, h http.Handler) http.Handler {
	if !token.Set() {
		return h
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/livez" && r.URL.Path != "/readyz" && !token.In(r.Header.Values("Authorization")) {
			w.Header().Set("WWW-Authenticate", "Bearer")
			http.Error(w, "send the token of --http-token-file or $SABOT_HTTP_TOKEN in the header Authorization: Bearer TOKEN",
				http.StatusUnauthorized)
			return
		}
		h.ServeHTTP(w, r)
	})
}

// Endpoints configures the endpoints of Serve besides the metrics and health probes.
type Endpoints struct {
	Token secret.Token            // if set, required as a bearer token, except for probes and Page
	Pprof bool                    // serve /debug/pprof
	Extra map[string]http.Handler // by pattern
	Page  http.Handler            // if set, gets all other requests, and checks tokens itself
	Sync  http.Handler            // if set, gets POST /v1/sync, and authorizes that itself

	Started func() bool // if set, decides the response of /startupz
	TLS     *tls.Config // if set, required except for probes and Sync; beyond loopback, so is Token
}

// Serve starts an HTTP server at addr and returns its actual address. The caller must call stop,
// which closes the server and waits for it.
func (p *Process) Serve(ctx context.Context, addr string, e Endpoints) (at string, stop func(), err error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return "", nil, base.WithKind(base.Invalid, fmt.Errorf("listen for HTTP: %w", err))
	}
	if e.TLS != nil && !e.Token.Set() && !l.Addr().(*net.TCPAddr).IP.IsLoopback() {
		_ = l.Close() // it has accepted nothing
		return "", nil, base.WithKind(base.Invalid, fmt.Errorf("other machines can reach %s, so the page and the "+
			"metrics need a token in --http-token-file or $SABOT_HTTP_TOKEN", addr))
	}
	mux := http.NewServeMux()
	own := requireToken(e.Token, p.Handler(e.Pprof, e.Extra))
	for _, path := range []string{"/metrics", "/livez", "/readyz", "/debug/pprof/", "/v1/scaling"} {
		mux.Handle(path, own)
	}
	if e.Started != nil {
		mux.Handle("GET /startupz", startupHandler(e.Started))
	}
	if e.Sync != nil {
		mux.Handle("POST /v1/sync", e.Sync)
	}
	if e.Page != nil {
		mux.Handle("/", e.Page)
	}
	srv := lobby.NewHTTPServer(mux)
	srv.BaseContext = func(net.Listener) context.Context { return ctx }
	if e.TLS != nil {
		l = requireTLS(srv, l, e.TLS)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := srv.Serve(l); err != nil && !errors.Is(err, http.ErrServerClosed) {
			_ = l.Close() // there is no caller to return the error to; scrapes will fail
		}
	}()
	return l.Addr().String(), func() {
		_ = srv.Close() // interrupted scrapes are repeated by the client
		<-done
	}, nil
}
