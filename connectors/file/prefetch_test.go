package file

import (
	"context"
	"io"
	"sync/atomic"
	"testing"

	"github.com/sabot-stream/sabot/connectors"
)

// countdown returns empty chunks. It lowers its lag at the beginning of a Read, which then waits.
type countdown struct {
	left          atomic.Int64
	lowered, goOn chan struct{}
}

func (c *countdown) Read(context.Context) (connectors.Chunk, error) {
	if c.left.Load() == 0 {
		return connectors.Chunk{}, io.EOF
	}
	c.left.Add(-1)
	c.lowered <- struct{}{}
	<-c.goOn
	return connectors.Chunk{}, nil
}

func (c *countdown) Lag() connectors.Lag {
	return connectors.Lag{Rows: c.left.Load(), Bytes: -1, Behind: -1}
}
func (c *countdown) Close() error { return nil }

// A lag that was too small for a moment would make a split count as idle, and its last rows would be late.
func TestLagCountsRowsReadAhead(t *testing.T) {
	file := &countdown{lowered: make(chan struct{}), goOn: make(chan struct{})}
	file.left.Store(2)
	ctx, cancel := context.WithCancel(t.Context())
	r := newPrefetcher(ctx, cancel, file)
	want := func(when string, n int64) {
		t.Helper()
		if got := r.Lag().Rows; got != n {
			t.Errorf("%s, %d rows are left, want %d", when, got, n)
		}
	}
	want("before the first Read", 2)
	go func() {
		<-file.lowered
		file.goOn <- struct{}{}
	}()
	if _, err := r.Read(t.Context()); err != nil {
		t.Fatal(err)
	}
	<-file.lowered
	want("while the second chunk is read ahead", 1)
	file.goOn <- struct{}{}
	if _, err := r.Read(t.Context()); err != nil {
		t.Fatal(err)
	}
	want("at the end", 0)
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
}
