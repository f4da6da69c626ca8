package tracing_test

import (
	"compress/gzip"
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	trace "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/connectors/datagen"
	"github.com/sabot-stream/sabot/internal/base"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/run/tracing"
)

// row is a row of the job's source.
type row struct{ Key int64 }

// collect returns the address of a collector, and a function that returns the spans it has received.
func collect(t *testing.T) (url string, spans func() []*trace.Span) {
	var mu sync.Mutex
	var all []*trace.Span
	srv := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/traces" {
			t.Errorf("traces arrive at %s, want /v1/traces", r.URL.Path)
		}
		body := io.Reader(r.Body)
		if r.Header.Get("Content-Encoding") == "gzip" {
			z, err := gzip.NewReader(r.Body)
			if err != nil {
				t.Error(err)
				return
			}
			body = z
		}
		b, err := io.ReadAll(body)
		var in collector.ExportTraceServiceRequest
		if err == nil {
			err = proto.Unmarshal(b, &in)
		}
		if err != nil {
			t.Error(err)
		}
		mu.Lock()
		defer mu.Unlock()
		for _, r := range in.ResourceSpans {
			for _, s := range r.ScopeSpans {
				all = append(all, s.Spans...)
			}
		}
	}))
	t.Cleanup(srv.Close)
	return srv.URL, func() []*trace.Span {
		mu.Lock()
		defer mu.Unlock()
		return all
	}
}

// Each checkpoint is a trace with its phases and the requests for its objects.
func TestCheckpointsAreTraced(t *testing.T) {
	tier.Integration(t)
	url, spans := collect(t)
	job := sabot.NewJob("traced")
	job.Source("rows", datagen.Source{Rows: 1000}).Sink("out", callback.Committed(func(context.Context, connectors.OutputID, []row) error { return nil }))
	opt := run.Options{Store: mem.New(), Traces: url, Checkpoint: 20 * time.Millisecond}
	if _, err := run.Run(t.Context(), job, opt); base.KindOf(err) != base.Invalid || !strings.Contains(err.Error(), "tracing.New") {
		t.Fatalf("without a tracer: %v, want an error that names the remedy", err)
	}
	opt.NewTracer = tracing.New
	if _, err := run.Run(context.Background(), job, opt); err != nil {
		t.Fatal(err)
	}
	inside := map[string][]string{} // by the id of a checkpoint's span: the names of the spans in it
	whole := map[string]*trace.Span{}
	for _, s := range spans() {
		if s.Name == "checkpoint" {
			whole[string(s.SpanId)] = s
		}
	}
	for _, s := range spans() {
		w := whole[string(s.ParentSpanId)]
		if w == nil {
			continue
		}
		if string(s.TraceId) != string(w.TraceId) || s.StartTimeUnixNano < w.StartTimeUnixNano-1e6 || s.EndTimeUnixNano > w.EndTimeUnixNano {
			t.Errorf("%s is outside of its checkpoint", s.Name)
		}
		inside[string(w.SpanId)] = append(inside[string(w.SpanId)], s.Name)
	}
	if len(whole) == 0 {
		t.Fatalf("no checkpoint among %d spans", len(spans()))
	}
	for id := range whole {
		count := map[string]int{}
		for _, name := range inside[id] {
			count[name]++
		}
		if count["align"] != 1 || count["encode"] != 1 || count["upload"] != 1 || count["commit"] != 1 || count["put"] > 3 {
			t.Errorf("a checkpoint consists of %v", inside[id])
		}
	}
}

func TestAddressOfTheCollector(t *testing.T) {
	tier.Integration(t)
	for _, address := range []string{"localhost:4318", "collector", "ftp://collector"} {
		if _, err := tracing.New(t.Context(), address, "job", "process", slog.New(slog.DiscardHandler)); base.KindOf(err) != base.Invalid {
			t.Errorf("%s: error %v, want one of kind invalid", address, err)
		}
	}
}
