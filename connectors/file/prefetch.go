package file

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/sabot-stream/sabot/connectors"
)

// prefetcher decodes one chunk ahead, so that decoding overlaps with processing the previous chunk.
type prefetcher struct {
	file    connectors.Reader // owned by the goroutine while a chunk is pending
	read    func() (connectors.Chunk, error)
	cancel  context.CancelFunc // cancels the pending read
	bucket  *bucketCall        // released by Close; may be nil
	request chan struct{}      // nil until the goroutine starts
	next    chan readResult
	pending bool
	left    atomic.Int64 // rows after the last chunk that Read has returned, or -1 if unknown
}

type readResult struct {
	connectors.Chunk
	left     int64 // rows after the chunk, or -1 if unknown
	err      error
	panicked any
}

// newPrefetcher returns a reader whose prefetches use ctx, because they outlive the call of Read
// that starts them. Close calls cancel.
func newPrefetcher(ctx context.Context, cancel context.CancelFunc, file connectors.Reader) *prefetcher {
	r := &prefetcher{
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

// prefetch requests the next chunk. A single long-lived goroutine avoids regrowing a stack per
// chunk.
func (r *prefetcher) prefetch() {
	if r.request == nil {
		r.request = make(chan struct{}, 1)
		go func() {
			for range r.request {
				r.next <- r.chunk()
			}
		}()
	}
	r.pending = true
	r.request <- struct{}{}
}

func (r *prefetcher) chunk() (c readResult) {
	defer func() { c.panicked = recover() }() // Read re-panics on the lane's goroutine
	c.Chunk, c.err = r.read()
	c.left = rowsLeft(r.file)
	return c
}

// Read implements connectors.Reader.
func (r *prefetcher) Read(ctx context.Context) (connectors.Chunk, error) {
	if err := ctx.Err(); err != nil {
		return connectors.Chunk{}, err
	}
	if !r.pending {
		r.prefetch()
	}
	select {
	case c := <-r.next:
		r.pending = false
		if c.panicked != nil {
			panic(c.panicked)
		}
		r.left.Store(c.left)
		if c.err == nil {
			c.Unordered = true // a file may be sorted by anything
			r.prefetch()
		}
		return c.Chunk, c.err
	case <-ctx.Done():
		return connectors.Chunk{}, ctx.Err()
	}
}

// Lag implements connectors.Lagger. Unlike the wrapped reader, it counts the prefetched chunk.
func (r *prefetcher) Lag() connectors.Lag {
	return connectors.Lag{Rows: r.left.Load(), Bytes: -1, Behind: -1}
}

// Close implements connectors.Reader.
func (r *prefetcher) Close() error {
	r.cancel()
	if r.pending {
		if c := <-r.next; c.Rows != nil {
			c.Rows.Release()
		}
		r.pending = false
	}
	if r.request != nil {
		close(r.request)
		r.request = nil
	}
	err := errors.Join(r.file.Close(), r.bucket.release())
	r.bucket = nil
	return err
}
