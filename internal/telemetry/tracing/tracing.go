// Package tracing sends traces of checkpoints and of requests to the bucket to an OpenTelemetry collector.
//
// Each snapshot of a worker is a trace of its own, from the barrier until it is committed:
//
//	checkpoint                      until the root that contains the cut is committed
//	  align, encode, upload         the worker's phases
//	    put, ...                    requests for objects of the cut
//	  commit
//
// Several processes contribute to a trace without exchanging anything, because they derive its id from the run
// and the number of the snapshot. Times are those of each process's clock. Other requests are traces of one span.
package tracing

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/redirect"
	"github.com/sabot-stream/sabot/objstore/metered"
)

// Tracer sends the traces of one process. Its methods are safe for concurrent use.
type Tracer struct {
	provider *sdk.TracerProvider
	tracer   trace.Tracer
	paths    checkpoint.Paths
}

// New returns a tracer that sends to an OTLP endpoint, such as http://localhost:4318. The standard variables
// OTEL_EXPORTER_OTLP_HEADERS, OTEL_TRACES_SAMPLER and so on apply as well.
func New(ctx context.Context, address, job, process string, log *slog.Logger) (*Tracer, error) {
	u, err := url.Parse(address)
	if err == nil && (u.Host == "" || u.Scheme != "http" && u.Scheme != "https") {
		err = errors.New("the address must be a URL such as http://localhost:4318")
	}
	if err != nil {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("send traces to %q: %w", address, err))
	}
	if u.Path == "" || u.Path == "/" {
		u.Path = "/v1/traces" // where collectors expect them
	}
	// The library has a single handler for the errors of all exporters.
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) {
		log.Warn("traces were not sent", "to", address, "error", err)
	}))
	to, err := otlptracehttp.New(ctx, otlptracehttp.WithEndpointURL(u.String()), otlptracehttp.WithProxy(checkedProxy))
	if err != nil {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("send traces to %s: %w", address, err))
	}
	about := resource.NewSchemaless(
		attribute.String("service.name", "sabot"),
		attribute.String("service.namespace", job),
		attribute.String("service.instance.id", process),
	)
	p := sdk.NewTracerProvider(sdk.WithBatcher(to), sdk.WithResource(about), sdk.WithIDGenerator(ids{}))
	return &Tracer{provider: p, tracer: p.Tracer("github.com/sabot-stream/sabot"), paths: checkpoint.NewPaths(job)}, nil
}

// Close sends the remaining traces, unless ctx ends first.
func (t *Tracer) Close(ctx context.Context) error { return t.provider.Shutdown(ctx) }

// Committed traces the snapshots of a commit that has just been made.
func (t *Tracer) Committed(manifest *pb.Manifest, snapshots []*pb.SnapshotTimes, at time.Time) {
	for _, c := range snapshots {
		if c.UploadedUs == 0 {
			continue // an earlier version reported it
		}
		uploaded := time.UnixMicro(c.UploadedUs)
		encoded := uploaded.Add(-us(c.UploadUs))
		aligned := encoded.Add(-us(c.EncodeUs))
		began := aligned.Add(-us(c.AlignUs))
		ctx, whole := t.tracer.Start(of(context.Background(), t.paths, c.Snapshot), "checkpoint", trace.WithTimestamp(began),
			trace.WithAttributes(
				attribute.Int64("sabot.checkpoint", int64(c.Snapshot)),
				attribute.Int64("sabot.root", int64(manifest.Epoch)),
				attribute.String("sabot.worker", c.Worker),
				attribute.Int64("sabot.bytes", c.Bytes),
				attribute.Float64("sabot.freeze_seconds", us(c.FreezeUs).Seconds()),
			))
		for _, phase := range []struct {
			name     string
			from, to time.Time
		}{{"align", began, aligned}, {"encode", aligned, encoded}, {"upload", encoded, uploaded}, {"commit", uploaded, at}} {
			_, span := t.tracer.Start(ctx, phase.name, trace.WithTimestamp(phase.from))
			span.End(trace.WithTimestamp(later(phase.from, phase.to)))
		}
		whole.End(trace.WithTimestamp(later(began, at)))
	}
}

func us(n int64) time.Duration { return time.Duration(n) * time.Microsecond }

// later returns b, or a if the clocks of two machines disagree so much that b is before it.
func later(a, b time.Time) time.Time {
	if b.Before(a) {
		return a
	}
	return b
}

// Request traces a request to the bucket. It implements metered.Observer.
func (t *Tracer) Request(c metered.Call) {
	ctx := context.Background()
	if _, snapshot, ok := t.paths.ParsePack(c.Key); ok && c.Op == metered.Put {
		manifest := ids{}.manifest(t.paths, snapshot)
		ctx = trace.ContextWithRemoteSpanContext(ctx, manifest)
	}
	_, span := t.tracer.Start(ctx, string(c.Op), trace.WithTimestamp(c.Began), trace.WithSpanKind(trace.SpanKindClient),
		trace.WithAttributes(
			attribute.String("sabot.key", c.Key),
			attribute.String("sabot.outcome", string(c.Outcome)),
			attribute.Int64("sabot.bytes", c.Bytes),
		))
	if c.Outcome == metered.Failed || c.Outcome == metered.Ambiguous {
		span.SetStatus(codes.Error, string(c.Outcome))
	}
	span.End(trace.WithTimestamp(c.Began.Add(c.Took)))
}

// ids generates the ids of spans. Those of a checkpoint's first span come from its context.
type ids struct{}

type snapshotKey struct{}

// of returns a context in which the next span is the first one of a snapshot's trace.
func of(ctx context.Context, p checkpoint.Paths, snapshot uint64) context.Context {
	return context.WithValue(ctx, snapshotKey{}, ids{}.manifest(p, snapshot))
}

// manifest returns the first span of a snapshot's trace. The numbers of a job's snapshots never repeat.
func (ids) manifest(p checkpoint.Paths, snapshot uint64) trace.SpanContext {
	sum := sha256.Sum256(binary.BigEndian.AppendUint64([]byte(p.Prefix()), snapshot))
	return trace.NewSpanContext(trace.SpanContextConfig{
		TraceID:    trace.TraceID(sum[:16]),
		SpanID:     trace.SpanID(sum[16:24]),
		TraceFlags: trace.FlagsSampled,
	})
}

// NewIDs returns the ids of a trace and of its first span.
func (ids) NewIDs(ctx context.Context) (trace.TraceID, trace.SpanID) {
	if manifest, ok := ctx.Value(snapshotKey{}).(trace.SpanContext); ok {
		return manifest.TraceID(), manifest.SpanID()
	}
	return trace.TraceID(random(16)), trace.SpanID(random(8))
}

// NewSpanID returns the id of another span.
func (ids) NewSpanID(context.Context, trace.TraceID) trace.SpanID { return trace.SpanID(random(8)) }

func random(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	return b
}

// checkedProxy applies the redirect policy before it chooses a proxy. The exporter has no hook for
// redirects, and with an HTTP client of our own it would ignore the standard variables for TLS.
func checkedProxy(r *http.Request) (*url.URL, error) {
	if r.Response != nil {
		if err := redirect.Check(r, []*http.Request{r.Response.Request}); err != nil {
			return nil, err
		}
	}
	return http.ProxyFromEnvironment(r)
}
