// Package fault wraps a bucket to inject failures and record calls, for tests.
//
// A callback chooses the Fault for each call. A call can fail before it takes effect (a lost
// request) or afterwards (a lost response), or take effect only at ApplyLate (a delayed request).
// Kill simulates a crash by failing all later calls.
//
// A Network imposes the latency, bandwidth and failures of a remote store, such as S3, and counts
// the round trips that a caller waits for.
package fault

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"iter"
	"sync"

	"github.com/sabot-stream/sabot/objstore"
)

// Op is a method of a bucket.
type Op string

// Operations.
const (
	Get      Op = "get"
	GetRange Op = "get range" // also GetRangeIf
	Stat     Op = "stat"
	Put      Op = "put"
	PutIf    Op = "put if"
	List     Op = "list"
	Delete   Op = "delete"
)

// Writes reports whether the operation changes the bucket.
func (o Op) Writes() bool { return o == Put || o == PutIf || o == Delete }

// Call describes one call.
type Call struct {
	N      int // number of the call, from 0
	Op     Op
	Key    string // a prefix for List
	Offset int64  // GetRange only
	Bytes  int64  // length of the body, or of the requested range
}

func (c Call) String() string { return string(c.Op) + " " + c.Key }

// Fault describes how a call fails. The zero Fault lets it succeed.
type Fault struct {
	Wait   <-chan struct{} // the call blocks until this is closed or its context ends
	Before error           // returned without calling the bucket
	After  error           // returned after the call has taken effect
	Late   error           // writes only: returned at once; ApplyLate executes the write
	Short  int64           // GetRange only: number of bytes missing at the end; the call returns io.ErrUnexpectedEOF
	Flip   int64           // Get and GetRange: number of the bit to flip, from 1; ignored beyond the end of the data
	Kill   bool            // with Before or After: every later call fails with the same error
}

// Bucket is a bucket that injects failures.
type Bucket struct {
	under  objstore.Bucket
	decide func(Call) Fault

	mu    sync.Mutex
	calls []Call
	dead  error
	late  []func()
}

// Wrap returns b with injected failures. Calls of decide are serialized and run on the caller's
// goroutine. If decide is nil, no fault is injected.
func Wrap(b objstore.Bucket, decide func(Call) Fault) *Bucket {
	if decide == nil {
		decide = func(Call) Fault { return Fault{} }
	}
	return &Bucket{under: b, decide: decide}
}

// Calls returns all calls so far.
func (b *Bucket) Calls() []Call {
	b.mu.Lock()
	defer b.mu.Unlock()
	return append([]Call(nil), b.calls...)
}

// Kill makes every later call fail with err.
func (b *Bucket) Kill(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.dead = err
}

// ApplyLate executes, in order, the writes that failed with Fault.Late. A conditional write has no
// effect if its condition no longer holds.
func (b *Bucket) ApplyLate() {
	b.mu.Lock()
	late := b.late
	b.late = nil
	b.mu.Unlock()
	for _, do := range late {
		do()
	}
}

// call executes do as one call and injects its fault.
func (b *Bucket) call(ctx context.Context, c Call, do func(context.Context) error) (Fault, error) {
	f, err := b.begin(c, do)
	if err != nil {
		return f, err
	}
	if f.Wait != nil {
		select {
		case <-f.Wait:
		case <-ctx.Done():
			return f, ctx.Err()
		}
	}
	switch {
	case f.Before != nil:
		return f, f.Before
	case f.Late != nil:
		return f, f.Late
	}
	err = do(ctx)
	if f.After != nil {
		return f, f.After // the caller must not learn the outcome
	}
	return f, err
}

// begin records a call and returns its fault.
func (b *Bucket) begin(c Call, do func(context.Context) error) (Fault, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.dead != nil {
		return Fault{}, b.dead
	}
	c.N = len(b.calls)
	b.calls = append(b.calls, c)
	f := b.decide(c)
	if f.Late != nil && c.Op.Writes() {
		b.late = append(b.late, func() { _ = do(context.Background()) }) // the caller has already seen an error
	}
	if f.Kill {
		b.dead = cmp.Or(f.Before, f.After)
	}
	return f, nil
}

// corrupt applies f.Flip.
func (f Fault) corrupt(body []byte) []byte {
	if at := f.Flip - 1; at >= 0 && at/8 < int64(len(body)) {
		body[at/8] ^= 1 << (at % 8)
	}
	return body
}

// Get implements objstore.Bucket.
func (b *Bucket) Get(ctx context.Context, key string) (body []byte, v objstore.Version, err error) {
	f, err := b.call(ctx, Call{Op: Get, Key: key}, func(ctx context.Context) (err error) {
		body, v, err = b.under.Get(ctx, key)
		return err
	})
	if err != nil {
		return nil, "", err
	}
	return f.corrupt(body), v, nil
}

// GetRange implements objstore.Bucket.
func (b *Bucket) GetRange(ctx context.Context, key string, off, n int64) ([]byte, error) {
	return b.getRange(ctx, key, off, n,
		func(ctx context.Context) ([]byte, error) { return b.under.GetRange(ctx, key, off, n) })
}

// GetRangeIf implements objstore.Bucket.
func (b *Bucket) GetRangeIf(ctx context.Context, key string, off, n int64, expected objstore.Version) ([]byte, error) {
	return b.getRange(ctx, key, off, n, func(ctx context.Context) ([]byte, error) {
		return b.under.GetRangeIf(ctx, key, off, n, expected)
	})
}

func (b *Bucket) getRange(
	ctx context.Context, key string, off, n int64, read func(context.Context) ([]byte, error),
) (body []byte, err error) {
	f, err := b.call(ctx, Call{Op: GetRange, Key: key, Offset: off, Bytes: n}, func(ctx context.Context) (err error) {
		body, err = read(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	if f.Short > 0 {
		return nil, fmt.Errorf("read %s at %d: %d bytes of %d: %w", key, off, max(0, n-f.Short), n, io.ErrUnexpectedEOF)
	}
	return f.corrupt(body), nil
}

// Stat implements objstore.Bucket.
func (b *Bucket) Stat(ctx context.Context, key string) (size int64, v objstore.Version, err error) {
	_, err = b.call(ctx, Call{Op: Stat, Key: key}, func(ctx context.Context) (err error) {
		size, v, err = b.under.Stat(ctx, key)
		return err
	})
	if err != nil {
		return 0, "", err
	}
	return size, v, nil
}

// Put implements objstore.Bucket.
func (b *Bucket) Put(ctx context.Context, key string, body []byte) error {
	body = append([]byte(nil), body...) // a delayed write must not see later changes to the caller's buffer
	_, err := b.call(ctx, Call{
		Op:    Put,
		Key:   key,
		Bytes: int64(len(body)),
	}, func(ctx context.Context) error { return b.under.Put(ctx, key, body) })
	return err
}

// PutIf implements objstore.Bucket.
func (b *Bucket) PutIf(
	ctx context.Context, key string, body []byte, expected objstore.Version,
) (objstore.Version, error) {
	body = append([]byte(nil), body...)
	var v objstore.Version
	_, err := b.call(ctx, Call{Op: PutIf, Key: key, Bytes: int64(len(body))}, func(ctx context.Context) error {
		got, err := b.under.PutIf(ctx, key, body, expected)
		v = got
		return err
	})
	if err != nil {
		return "", err
	}
	return v, nil
}

// List implements objstore.Bucket. An injected failure comes before the first object.
func (b *Bucket) List(ctx context.Context, prefix string) iter.Seq2[objstore.Object, error] {
	return func(yield func(objstore.Object, error) bool) {
		if _, err := b.call(ctx, Call{Op: List, Key: prefix}, func(context.Context) error { return nil }); err != nil {
			yield(objstore.Object{}, err)
			return
		}
		b.under.List(ctx, prefix)(yield)
	}
}

// Delete implements objstore.Bucket.
func (b *Bucket) Delete(ctx context.Context, key string) error {
	_, err := b.call(ctx, Call{Op: Delete, Key: key},
		func(ctx context.Context) error { return b.under.Delete(ctx, key) })
	return err
}

// Limits implements objstore.Bucket.
func (b *Bucket) Limits() objstore.Limits { return b.under.Limits() }

// Close implements objstore.Bucket.
func (b *Bucket) Close() error { return b.under.Close() }

// Shared returns b as a bucket that other processes can reach, so that jobs take a lease on it.
func Shared(b objstore.Bucket) objstore.Bucket { return shared{b} }

type shared struct{ objstore.Bucket }

func (s shared) Limits() objstore.Limits {
	limits := s.Bucket.Limits()
	limits.Private = false
	return limits
}
