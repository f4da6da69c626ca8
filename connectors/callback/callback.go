// Package callback passes the rows of a job to a Go function: immediately when they are produced,
// or exactly once after they have been committed.
//
// A sink calls its function from one goroutine at a time, so the function needs no lock unless it
// shares data with another sink or with the rest of the program. [Concurrent] lifts this limit.
//
// [Replies] lets the program send an event and wait for its committed result.
package callback

import (
	"context"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
)

// Option configures a sink.
type Option func(*settings)

// Concurrent lets the sink call its function from several goroutines at once, which helps if the
// function waits for I/O. The function must then be safe for concurrent use.
func Concurrent() Option { return func(s *settings) { s.busy = nil } }

// EachCheckpoint makes a committed sink call its function after each checkpoint that has rows for
// it, or for several checkpoints at once if the function falls behind. By default, the sink collects
// rows for up to a minute.
func EachCheckpoint() Option { return func(s *settings) { s.rollBytes = 1 } }

type settings struct {
	gate
	rollBytes int64 // 0: the default
}

func newSettings(opts []Option) settings {
	s := settings{gate: gate{make(chan struct{}, 1)}}
	for _, o := range opts {
		o(&s)
	}
	return s
}

// gate serializes calls. It uses a channel rather than a mutex, so that a job can stop while calls
// wait.
type gate struct {
	busy chan struct{} // nil: calls may overlap
}

func (g gate) call(ctx context.Context, f func() error) error {
	if g.busy != nil {
		select {
		case g.busy <- struct{}{}:
			defer func() { <-g.busy }()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return f()
}

// Immediate returns an immediate sink that calls f with rows as they are produced, milliseconds
// after their input. After a failure, f may see rows again, including rows that no checkpoint
// commits. If f returns an error of kind sabot.Retry, the job restarts from its last checkpoint;
// any other error ends it.
func Immediate[T any](f func(ctx context.Context, rows []T) error, opts ...Option) connectors.ImmediateSink {
	return immediate[T]{newSettings(opts).gate, f}
}

type immediate[T any] struct {
	gate
	f func(context.Context, []T) error
}

// Capabilities implements connectors.ImmediateSink.
func (immediate[T]) Capabilities() connectors.SinkCapabilities { return connectors.SinkCapabilities{} }

// Write implements connectors.ImmediateSink.
func (s immediate[T]) Write(ctx context.Context, b arrow.RecordBatch) error {
	rows, err := sabot.Rows[T](b)
	if err != nil {
		return err
	}
	return s.call(ctx, func() error { return s.f(ctx, rows) })
}

// Committed returns a sink that calls f for each committed output. A retry passes the same id and
// the same rows, so rows take effect exactly once if f is idempotent by id. Errors are retried with
// backoff: without limit if they are of kind sabot.Retry or stem from the network, never if they are marked
// with sabot.Permanent, and otherwise for connectors.Patience.
func Committed[T any](f func(ctx context.Context, id connectors.OutputID, rows []T) error,
	opts ...Option) connectors.Sink {
	return committed[T]{newSettings(opts), f}
}

type committed[T any] struct {
	settings
	f func(context.Context, connectors.OutputID, []T) error
}

// Capabilities implements connectors.Sink.
func (s committed[T]) Capabilities() connectors.SinkCapabilities {
	return connectors.SinkCapabilities{RollBytes: s.rollBytes}
}

// Publish implements connectors.Sink.
func (s committed[T]) Publish(ctx context.Context, out connectors.Output) error {
	b, err := out.Collect()
	if err != nil {
		return err
	}
	defer b.Release()
	rows, err := sabot.Rows[T](b)
	if err != nil {
		return sabot.Permanent(err)
	}
	return s.call(ctx, func() error { return s.f(ctx, out.ID, rows) })
}

// Inspect implements connectors.Inspector.
func (s immediate[T]) Inspect(_ context.Context, req connectors.InspectRequest) (connectors.Inspection, error) {
	if req.Schema == nil {
		return connectors.Inspection{}, nil
	}
	return connectors.Inspection{}, check[T](req.Schema)
}

// Inspect implements connectors.Inspector.
func (s committed[T]) Inspect(_ context.Context, req connectors.InspectRequest) (connectors.Inspection, error) {
	if req.Schema == nil {
		return connectors.Inspection{}, nil
	}
	return connectors.Inspection{}, check[T](req.Schema)
}

// check returns an error if rows of the schema do not fit type T.
func check[T any](schema *arrow.Schema) error {
	b := array.NewRecordBuilder(memory.DefaultAllocator, schema)
	defer b.Release()
	none := b.NewRecordBatch()
	defer none.Release()
	_, err := sabot.Rows[T](none)
	return err
}
