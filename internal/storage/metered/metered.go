// Package metered wraps a bucket to report every call to an observer and to detect requests that
// hang or keep failing.
package metered

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/objstore"
)

// Op is a method of a bucket.
type Op string

// Operations.
const (
	Get      Op = "get"
	GetRange Op = "get_range" // also GetRangeIf
	Stat     Op = "stat"
	Put      Op = "put"
	PutIf    Op = "put_if"
	List     Op = "list"
	Delete   Op = "delete"
)

// Outcome is the result of a call.
type Outcome string

// Outcomes of a call.
const (
	OK           Outcome = "ok"
	NotFound     Outcome = "not_found"
	Precondition Outcome = "precondition"
	Conflict     Outcome = "conflict"
	Ambiguous    Outcome = "ambiguous"
	Failed       Outcome = "failed"
)

// Ops and Outcomes list all values.
var (
	Ops      = []Op{Get, GetRange, Stat, Put, PutIf, List, Delete}
	Outcomes = []Outcome{OK, NotFound, Precondition, Conflict, Ambiguous, Failed}
)

// Call describes a call that has returned.
type Call struct {
	Op      Op
	Outcome Outcome
	Key     string // or prefix, for List
	Began   time.Time
	Took    time.Duration
	Bytes   int64 // size of the body
}

// Observer is called after each call. It must be safe for concurrent use.
type Observer func(Call)

// Wrap returns b with an observer and a watch, each of which may be nil. Optional interfaces of b
// remain available, see objstore.LockerOf.
func Wrap(b objstore.Bucket, c clock.Clock, observe Observer, watch *Watch) objstore.Bucket {
	return &bucket{b, c, observe, watch}
}

type bucket struct {
	objstore.Bucket
	clock   clock.Clock
	observe Observer
	watch   *Watch
}

// Unwrap returns the wrapped bucket.
func (b *bucket) Unwrap() objstore.Bucket { return b.Bucket }

func outcome(err error) Outcome {
	switch {
	case err == nil:
		return OK
	case errors.Is(err, objstore.ErrNotFound):
		return NotFound
	case errors.Is(err, objstore.ErrPrecondition):
		return Precondition
	case errors.Is(err, objstore.ErrConflict):
		return Conflict
	case errors.Is(err, objstore.ErrAmbiguous):
		return Ambiguous
	}
	return Failed
}

// call is a call in progress.
type call struct {
	b       *bucket
	op      Op
	key     string
	began   time.Time
	watched *pendingCall
}

func (b *bucket) begin(op Op, key string) call {
	c := call{b: b, op: op, key: key, began: b.clock.Now()}
	if b.watch != nil {
		b.watch.calls.Add(1)
	}
	if b.watch != nil && op != List { // the duration of a listing depends on its reader
		c.watched = b.watch.begin(op, key, c.began)
	}
	return c
}

func (c call) end(ctx context.Context, bytes int, err error) {
	now := c.b.clock.Now()
	if c.watched != nil {
		c.b.watch.end(ctx, c.watched, now, err)
	}
	if c.b.observe != nil {
		c.b.observe(Call{c.op, outcome(err), c.key, c.began, now.Sub(c.began), int64(bytes)})
	}
}

// Get implements objstore.Bucket.
func (b *bucket) Get(ctx context.Context, key string) ([]byte, objstore.Version, error) {
	c := b.begin(Get, key)
	body, v, err := b.Bucket.Get(ctx, key)
	c.end(ctx, len(body), err)
	return body, v, err
}

// GetRange implements objstore.Bucket.
func (b *bucket) GetRange(ctx context.Context, key string, off, n int64) ([]byte, error) {
	c := b.begin(GetRange, key)
	body, err := b.Bucket.GetRange(ctx, key, off, n)
	c.end(ctx, len(body), err)
	return body, err
}

// GetRangeIf implements objstore.Bucket.
func (b *bucket) GetRangeIf(ctx context.Context, key string, off, n int64, expected objstore.Version) ([]byte, error) {
	c := b.begin(GetRange, key)
	body, err := b.Bucket.GetRangeIf(ctx, key, off, n, expected)
	c.end(ctx, len(body), err)
	return body, err
}

// Stat implements objstore.Bucket.
func (b *bucket) Stat(ctx context.Context, key string) (int64, objstore.Version, error) {
	c := b.begin(Stat, key)
	size, v, err := b.Bucket.Stat(ctx, key)
	c.end(ctx, 0, err)
	return size, v, err
}

// Put implements objstore.Bucket.
func (b *bucket) Put(ctx context.Context, key string, body []byte) error {
	return b.PutPieces(ctx, key, objstore.Pieces{body})
}

// PutPieces implements objstore.PieceWriter.
func (b *bucket) PutPieces(ctx context.Context, key string, body objstore.Pieces) error {
	c := b.begin(Put, key)
	err := objstore.PutPieces(ctx, b.Bucket, key, body)
	c.end(ctx, body.Len(), err)
	return err
}

// PutIf implements objstore.Bucket.
func (b *bucket) PutIf(
	ctx context.Context, key string, body []byte, expected objstore.Version,
) (objstore.Version, error) {
	return b.PutPiecesIf(ctx, key, objstore.Pieces{body}, expected)
}

// PutPiecesIf implements objstore.PieceWriter.
func (b *bucket) PutPiecesIf(
	ctx context.Context, key string, body objstore.Pieces, expected objstore.Version,
) (objstore.Version, error) {
	c := b.begin(PutIf, key)
	v, err := objstore.PutPiecesIf(ctx, b.Bucket, key, body, expected)
	c.end(ctx, body.Len(), err)
	return v, err
}

// List implements objstore.Bucket.
func (b *bucket) List(ctx context.Context, prefix string) iter.Seq2[objstore.Object, error] {
	return func(yield func(objstore.Object, error) bool) {
		c := b.begin(List, prefix)
		var failed error
		defer func() { c.end(ctx, 0, failed) }()
		for o, err := range b.Bucket.List(ctx, prefix) {
			failed = err
			if !yield(o, err) {
				return
			}
		}
	}
}

// Delete implements objstore.Bucket.
func (b *bucket) Delete(ctx context.Context, key string) error {
	c := b.begin(Delete, key)
	err := b.Bucket.Delete(ctx, key)
	c.end(ctx, 0, err)
	return err
}
