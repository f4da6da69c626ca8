package node

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/control/telemetry"
	"github.com/sabot-stream/sabot/internal/storage/metered"
	"github.com/sabot-stream/sabot/internal/web"
	"github.com/sabot-stream/sabot/objstore"
)

// traceFlushTimeout bounds the final export of traces at shutdown.
const traceFlushTimeout = 2 * time.Second

// observer is the HTTP server and the tracer of a process.
type observer struct {
	metrics *telemetry.Process // nil without --http
	addr    string             // of the HTTP server; empty without --http
	request metered.Observer   // nil if nothing observes the bucket
	// committed traces a commit; nil without --traces.
	committed func(*pb.Manifest, []*pb.SnapshotTimes, time.Time)
	stops     []func()
}

// observe starts the HTTP server and tracing, if enabled. The caller must close the observer.
func observe(ctx context.Context, p Process, bucket objstore.Bucket, a *activity) (*observer, error) {
	o := &observer{}
	if p.Telemetry.HTTP != "" {
		if err := o.serve(context.WithoutCancel(ctx), p, bucket, a); err != nil {
			return nil, err
		}
	}
	if p.Telemetry.Traces != "" {
		if err := o.trace(ctx, p); err != nil {
			o.close()
			return nil, err
		}
	}
	return o, nil
}

func (o *observer) close() {
	for _, stop := range o.stops {
		stop()
	}
}

// serve starts the HTTP server for metrics, health checks and the web UI.
func (o *observer) serve(ctx context.Context, p Process, bucket objstore.Bucket, a *activity) error {
	readToken, err := secret.ReadOr(p.Telemetry.HTTPToken, "SABOT_HTTP_TOKEN")
	if err != nil {
		return err
	}
	controlToken, err := secret.ReadOr(p.Telemetry.ControlToken, "SABOT_TOKEN")
	if err != nil {
		return err
	}
	var issued string
	if p.Telemetry.IssuesToken && !controlToken.Set() {
		controlToken, issued = secret.Generate()
	}
	o.metrics = telemetry.New(p.Job.Name, p.Clock, a.state, a.ready)
	o.request = o.metrics.Observe
	page := web.New(web.Options{
		Bucket:       bucket,
		URL:          p.Bucket,
		Job:          p.Job.Name,
		Control:      a.control,
		Query:        p.Telemetry.Query,
		ReadToken:    readToken,
		ControlToken: controlToken,
		Clock:        p.Clock,
	})
	e := telemetry.Endpoints{Token: readToken, Pprof: p.Telemetry.Pprof, Page: page, Started: a.started.Load,
		Sync: &a.syncs, TLS: p.Telemetry.HTTPS}
	if a.advisor != nil {
		e.Extra = map[string]http.Handler{"GET /v1/scaling": a.advisor}
	}
	at, stopServer, err := o.metrics.Serve(ctx, p.Telemetry.HTTP, e)
	if err != nil {
		return err
	}
	o.addr = at
	// A wildcard listen address is not usable as a link.
	if host, port, err := net.SplitHostPort(at); err == nil && net.ParseIP(host).IsUnspecified() {
		at = net.JoinHostPort("localhost", port)
	}
	scheme := "http"
	if e.TLS != nil {
		scheme = "https"
	}
	if issued == "" {
		p.Notice(fmt.Sprintf("The job's page is at %s://%s/.", scheme, at))
	} else { // Browsers send no fragment to a server. A period would become part of the link.
		p.Notice(fmt.Sprintf("The job's page is at %s://%s/#/?access=%s", scheme, at, issued))
	}
	// Stop the server first, because requests use the state views that the page closes.
	o.stops = append(o.stops, stopServer, func() { page.Close() })
	return nil
}

// trace starts the exporter of the traces of commits and bucket requests.
func (o *observer) trace(ctx context.Context, p Process) error {
	t, err := p.Telemetry.NewTracer(ctx, p.Telemetry.Traces, p.Job.Name)
	if err != nil {
		return err
	}
	o.committed = t.Committed
	o.request = func(c metered.Call) {
		if o.metrics != nil {
			o.metrics.Observe(c)
		}
		t.Request(c)
	}
	o.stops = append(o.stops, func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), traceFlushTimeout)
		defer cancel()
		if err := t.Close(ctx); err != nil {
			p.Log.Warn("the last traces were not sent", "to", p.Telemetry.Traces, "error", err)
		}
	})
	return nil
}
