package file

import (
	"context"
	"sync/atomic"

	"github.com/sabot-stream/sabot/connectors"
)

// ahead reads one chunk ahead of the engine, so that a file is decoded while the rows before are processed.
type ahead struct {
	file   connectors.Reader // used by the goroutine while a chunk is pending
	read   func() (connectors.Chunk, error)
	cancel context.CancelFunc // ends a read
	ask    chan struct{}      // asks the goroutine for a chunk; nil: it does not run yet
	next   chan readResult
	begun  bool         // a chunk is pending
	left   atomic.Int64 // rows after the last chunk that Read has returned, or -1 if unknown
}

type readResult struct {
	connectors.Chunk
	left     int64 // rows after the chunk, or -1 if unknown
	err      error
	panicked any
}

func readAheadOf(ctx context.Context, file connectors.Reader) *ahead {
	// A read outlasts the call of Read that begins it, so it ends with the reader.
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	r := &ahead{
		file:   file,
		read:   func() (connectors.Chunk, error) { return file.Read(ctx) },
		cancel: cancel,
		next:   make(chan readResult, 1),
	}
	r.left.Store(rowsLeft(file))
	return r
}

// rowsLeft returns the number of rows that a file's reader has not returned yet, or -1 if unknown.
func rowsLeft(file connectors.Reader) int64 {
	if l, ok := file.(connectors.Lagger); ok {
		return l.Lag().Rows
	}
	return -1
}

// begin reads the next chunk in the background. One goroutine reads all chunks, because the stack of a new one
// would have to grow first.
func (r *ahead) begin() {
	if r.ask == nil {
		r.ask = make(chan struct{}, 1)
		go func() {
			for range r.ask {
				r.next <- r.chunk()
			}
		}()
	}
	r.begun = true
	r.ask <- struct{}{}
}

func (r *ahead) chunk() (c readResult) {
	defer func() { c.panicked = recover() }() // Read panics in its place, where the engine expects it
	c.Chunk, c.err = r.read()
	c.left = rowsLeft(r.file)
	return c
}

// Read implements connectors.Reader.
func (r *ahead) Read(ctx context.Context) (connectors.Chunk, error) {
	if err := ctx.Err(); err != nil {
		return connectors.Chunk{}, err
	}
	if !r.begun {
		r.begin()
	}
	select {
	case c := <-r.next:
		r.begun = false
		if c.panicked != nil {
			panic(c.panicked)
		}
		r.left.Store(c.left)
		if c.err == nil {
			r.begin()
		}
		return c.Chunk, c.err
	case <-ctx.Done():
		return connectors.Chunk{}, ctx.Err()
	}
}

// Lag implements connectors.Lagger. The file's own reader does not count the pending chunk any more.
func (r *ahead) Lag() connectors.Lag {
	return connectors.Lag{Rows: r.left.Load(), Bytes: -1, Behind: -1}
}

// Close implements connectors.Reader.
func (r *ahead) Close() error {
	r.cancel()
	if r.begun {
		if c := <-r.next; c.Rows != nil {
			c.Rows.Release()
		}
		r.begun = false
	}
	if r.ask != nil {
		close(r.ask)
		r.ask = nil
	}
	return r.file.Close()
}
