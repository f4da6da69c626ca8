package clusters

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/node"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// flaky is a source whose call of the given name fails while it is broken. Its sink belongs to it.
type flaky struct {
	runtest.Metering
	call   string
	err    error
	broken atomic.Bool
	rows   atomic.Int64
}

func (f *flaky) fails(call string) error {
	if f.call == call && f.broken.Load() {
		return f.err
	}
	return nil
}

func (f *flaky) Capabilities() connectors.SourceCapabilities {
	return connectors.SourceCapabilities{DiscoverEvery: time.Second}
}

func (f *flaky) Discover(ctx context.Context, _ connectors.DiscoverRequest) (connectors.Discovery, error) {
	_, splits, err := f.Describe(ctx, connectors.DescribeRequest{})
	return connectors.Discovery{Splits: splits}, errors.Join(err, f.fails("discover"))
}

func (f *flaky) Open(ctx context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	if err := f.fails("open"); err != nil {
		return nil, err
	}
	if err := f.fails("read"); err != nil {
		return cutOff{connectors.Outage{Since: time.Now(), Err: err}, req.Position}, nil
	}
	return f.Metering.Open(ctx, req)
}

// cutOff is a reader that retries by itself.
type cutOff struct {
	outage connectors.Outage
	at     connectors.Position
}

func (r cutOff) Read(context.Context) (connectors.Chunk, error) {
	return connectors.Chunk{After: r.at}, nil
}

func (cutOff) Close() error { return nil }

func (r cutOff) Lag() connectors.Lag {
	return connectors.Lag{Rows: -1, Bytes: -1, Behind: -1, Outage: &r.outage}
}

type flakySink struct{ *flaky }

func (flakySink) Capabilities() connectors.SinkCapabilities {
	return connectors.SinkCapabilities{RollBytes: 1}
}

func (s flakySink) Publish(_ context.Context, out connectors.Output) error {
	if err := s.fails("publish"); err != nil {
		return err
	}
	for out.Rows.Next() {
		s.rows.Add(out.Rows.RecordBatch().NumRows())
	}
	return out.Rows.Err()
}

func (f *flaky) job() *sabot.Job {
	job := sabot.NewJob("meters")
	job.Source("in", f).Sink("out", flakySink{f})
	return job
}

// mustRecover checks that a run after the repair publishes every row once.
func (f *flaky) mustRecover(t *testing.T, o run.Options) {
	t.Helper()
	f.broken.Store(false)
	o.UntilIdle = true
	if _, err := run.Run(t.Context(), f.job(), o); err != nil || f.rows.Load() != runtest.MeterSplits*runtest.MeterRows {
		t.Errorf("after the repair, %d of %d rows are published: %v", f.rows.Load(), runtest.MeterSplits*runtest.MeterRows, err)
	}
}

func TestUntilIdleEndsDuringAnOutage(t *testing.T) {
	for _, call := range []string{"open", "read", "publish"} {
		t.Run(call, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &flaky{call: call, err: sabot.WithKind(sabot.Retry, errors.New("connection refused"))}
				f.broken.Store(true)
				o, began := run.Options{Store: mem.New(), UntilIdle: true}, time.Now()
				_, err := run.Run(t.Context(), f.job(), o)
				if took := time.Since(began); took < node.MaxOutage || took > 2*node.MaxOutage {
					t.Errorf("the run has ended after %s", took)
				}
				if err == nil || !strings.Contains(err.Error(), "connection refused") {
					t.Fatalf("the run has ended with: %v", err)
				}
				f.mustRecover(t, o)
			})
		})
	}
}

func TestOnlyTransientErrorsAreRetriedWithoutLimit(t *testing.T) {
	unknown := errors.New("no such privilege")
	for _, call := range []string{"discover", "publish"} {
		for name, cause := range map[string]error{"unknown": unknown, "transient": sabot.WithKind(sabot.Retry, unknown)} {
			t.Run(call+" "+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := &flaky{call: call, err: cause}
					f.broken.Store(true)
					ctx, cancel := context.WithTimeout(t.Context(), 5*connectors.Patience)
					defer cancel()
					o := run.Options{Store: mem.New()}
					_, err := run.Run(ctx, f.job(), o)
					gaveUp := ctx.Err() == nil && err != nil && strings.Contains(err.Error(), "no such privilege")
					if gaveUp != (name == "unknown") {
						t.Fatalf("the run has ended with: %v", err)
					}
					f.mustRecover(t, o)
				})
			})
		}
	}
}
