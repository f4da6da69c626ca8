// Package tracing exports traces of checkpoints and bucket requests to an OpenTelemetry collector.
// A job in Go links it to enable the flag --traces:
//
//	run.Main(words, run.Tracing[params](tracing.New))
//
// Each worker snapshot is one trace:
//
//	checkpoint                from the barrier to the manifest commit
//	  align, encode, upload   the worker's phases
//	  put, ...                uploads of the snapshot's packs
//	  commit
//
// Trace IDs are derived from the job and the snapshot number, so processes need no context
// propagation. Each process uses its own clock. Any other request is a single-span trace.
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
	"github.com/sabot-stream/sabot/internal/base/redirect"
	"github.com/sabot-stream/sabot/internal/storage/metered"
	"github.com/sabot-stream/sabot/run"
)

// exporter implements run.Tracer.
type exporter struct {
	provider *sdk.TracerProvider
	tracer   trace.Tracer
	paths    checkpoint.Paths
}

// New returns a tracer that exports to an OTLP endpoint, such as http://localhost:4318. It honors
// the standard variables, such as OTEL_EXPORTER_OTLP_HEADERS and OTEL_TRACES_SAMPLER. An
// address that is not an HTTP URL causes an error of kind sabot.Invalid.
func New(ctx context.Context, address, job, process string, log *slog.Logger) (run.Tracer, error) {
	u, err := url.Parse(address)
	if err == nil && (u.Host == "" || (u.Scheme != "http" && u.Scheme != "https")) {
		err = errors.New("the address must be a URL such as http://localhost:4318")
	}
	if err != nil {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("send traces to %q: %w", address, err))
	}
	if u.Path == "" || u.Path == "/" {
		u.Path = "/v1/traces" // the OTLP default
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
	return &exporter{provider: p, tracer: p.Tracer("github.com/sabot-stream/sabot"), paths: checkpoint.NewPaths(job)}, nil
}

// Close sends the remaining traces, unless ctx ends first.
func (t *exporter) Close(ctx context.Context) error { return t.provider.Shutdown(ctx) }

// Committed traces the snapshots of a commit that has just been made.
func (t *exporter) Committed(manifest *pb.Manifest, snapshots []*pb.SnapshotTimes, at time.Time) {
	for _, c := range snapshots {
		uploaded := time.UnixMicro(c.UploadedUs)
		encoded := uploaded.Add(-us(c.UploadUs))
		aligned := encoded.Add(-us(c.EncodeUs))
		began := aligned.Add(-us(c.AlignUs))
		ctx, whole := t.tracer.Start(withRootSpan(context.Background(), t.paths, c.Snapshot), "checkpoint",
			trace.WithTimestamp(began),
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
		}{{"align", began, aligned}, {"encode", aligned, encoded}, {"upload", encoded, uploaded},
			{"commit", uploaded, at}} {
			_, span := t.tracer.Start(ctx, phase.name, trace.WithTimestamp(phase.from))
			span.End(trace.WithTimestamp(later(phase.from, phase.to)))
		}
		whole.End(trace.WithTimestamp(later(began, at)))
	}
}

func us(n int64) time.Duration { return time.Duration(n) * time.Microsecond }

// later returns the later of a and b. It keeps clock skew from producing negative durations.
func later(a, b time.Time) time.Time {
	if b.Before(a) {
		return a
	}
	return b
}

// Request traces a request to the bucket. It implements metered.Observer.
func (t *exporter) Request(c metered.Call) {
	ctx := context.Background()
	if _, snapshot, ok := t.paths.ParsePack(c.Key); ok && c.Op == metered.Put {
		parent := ids{}.rootSpan(t.paths, snapshot)
		ctx = trace.ContextWithRemoteSpanContext(ctx, parent)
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

// ids generates random IDs, except for a snapshot's root span, whose IDs come from the context.
type ids struct{}

type snapshotKey struct{}

// withRootSpan returns a context in which the next span is the root of a snapshot's trace.
func withRootSpan(ctx context.Context, p checkpoint.Paths, snapshot uint64) context.Context {
	return context.WithValue(ctx, snapshotKey{}, ids{}.rootSpan(p, snapshot))
}

// rootSpan derives the IDs of a snapshot's root span. A job never reuses a snapshot number.
func (ids) rootSpan(p checkpoint.Paths, snapshot uint64) trace.SpanContext {
	sum := sha256.Sum256(binary.BigEndian.AppendUint64([]byte(p.Prefix()), snapshot))
	return trace.NewSpanContext(trace.SpanContextConfig{
		TraceID:    trace.TraceID(sum[:16]),
		SpanID:     trace.SpanID(sum[16:24]),
		TraceFlags: trace.FlagsSampled,
	})
}

// NewIDs implements sdk.IDGenerator.
func (ids) NewIDs(ctx context.Context) (trace.TraceID, trace.SpanID) {
	if parent, ok := ctx.Value(snapshotKey{}).(trace.SpanContext); ok {
		return parent.TraceID(), parent.SpanID()
	}
	return trace.TraceID(random(16)), trace.SpanID(random(8))
}

// NewSpanID implements sdk.IDGenerator.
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
