package remotefile_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/internal/storage/readahead"
	"github.com/sabot-stream/sabot/internal/storage/remotefile"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

const mib = 1 << 20

// object answers each request after a second, so that the time in a bubble counts the trips.
type object struct {
	content         []byte
	requests, bytes atomic.Int64
}

func newObject(size int) *object {
	o := &object{content: make([]byte, size)}
	_, _ = rand.NewChaCha8([32]byte{}).Read(o.content)
	return o
}

func (o *object) fetch(ctx context.Context, offset, n int64) ([]byte, error) {
	o.requests.Add(1)
	o.bytes.Add(n)
	select {
	case <-time.After(time.Second):
		return o.content[offset : offset+n], nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (o *object) open(ctx context.Context, parts ...remotefile.Part) *remotefile.File {
	return remotefile.New(ctx, int64(len(o.content)), o.fetch, parts...)
}

// check compares a read with that of the content.
func (o *object) check(t *testing.T, f *remotefile.File, offset, n int64) {
	t.Helper()
	got, want := make([]byte, n), make([]byte, n)
	gotN, gotErr := f.ReadAt(got, offset)
	wantN, wantErr := bytes.NewReader(o.content).ReadAt(want, offset)
	if gotN != wantN || gotErr != wantErr || !bytes.Equal(got, want) {
		t.Fatalf("%d bytes at %d: got %d and %v, want %d and %v, or the content differs", n, offset, gotN, gotErr,
			wantN, wantErr)
	}
}

func TestAnyOrderOfReadsIsCorrect(t *testing.T) {
	const size = 7*mib + 13
	o := newObject(size)
	synctest.Test(t, func(t *testing.T) {
		for seed := range uint64(20) {
			rng := rand.New(rand.NewPCG(seed, 1))
			ctx := readahead.WithBudget(t.Context(), readahead.NewBudget(rng.Int64N(8*mib)))
			f := o.open(ctx, remotefile.Part{Data: o.content[:rng.IntN(mib)]})
			queue, offset := f.NewQueue(), int64(0)
			var plans []*remotefile.Plan
			for range 100 {
				switch rng.IntN(12) {
				case 0: // spans that overlap and exceed the file, as in a damaged footer
					spans := make([]remotefile.Span, rng.IntN(6))
					for i := range spans {
						spans[i] = remotefile.Span{Offset: rng.Int64N(size+mib) - 1000, Length: rng.Int64N(mib) - 1000}
					}
					plans = append(plans, queue.Add(spans, 256<<10))
				case 1:
					if len(plans) > 0 {
						plans[0].Release()
						plans = plans[1:]
					}
				case 2:
					offset = rng.Int64N(size + 10)
				case 3:
					offset = max(0, offset-rng.Int64N(300<<10))
				}
				n := 1 + rng.Int64N(300<<10)
				o.check(t, f, offset, n)
				offset += n
			}
			f.Close()
		}
	})
}

func TestTrips(t *testing.T) {
	const size = 32 * mib
	o := newObject(size)
	for name, c := range map[string]struct {
		read                   func(*testing.T, *remotefile.File)
		trips, requests, bytes int64 // at most
	}{
		"footer": {trips: 1, requests: 1, bytes: 256 << 10, read: func(t *testing.T, f *remotefile.File) {
			o.check(t, f, size-8, 8)
			o.check(t, f, size-100_008, 100_000)
		}},
		"sample": {trips: 1, requests: 1, bytes: 512 << 10, read: func(t *testing.T, f *remotefile.File) {
			o.check(t, f, 5*mib, 512<<10)
		}},
		"sequential": {trips: 7, requests: 19, bytes: size, read: func(t *testing.T, f *remotefile.File) {
			for at := int64(0); at < size; at += 64 << 10 {
				o.check(t, f, at, 64<<10)
			}
		}},
		"long spans": {trips: 2, requests: 16, bytes: size / 2, read: func(t *testing.T, f *remotefile.File) {
			spans := []remotefile.Span{{Offset: 20 * mib, Length: 12 * mib}, {Offset: 0, Length: 4 * mib}}
			f.NewQueue().Add(spans, mib)
			for step := range int64(64) {
				for _, s := range spans {
					o.check(t, f, s.Offset+step*s.Length/64, s.Length/64)
				}
			}
		}},
		"repeated span": {trips: 6, requests: 24, bytes: 19 * mib, read: func(t *testing.T, f *remotefile.File) {
			f.NewQueue().Add([]remotefile.Span{{Length: 16 * mib}}, mib)
			for _, end := range []int64{4 * mib, 16 * mib} {
				for at := int64(0); at < end; at += mib {
					o.check(t, f, at, mib)
				}
			}
		}},
		"short spans": {trips: 1, requests: 2, bytes: 3000, read: func(t *testing.T, f *remotefile.File) {
			spans := []remotefile.Span{{Offset: 1000, Length: 1000}, {Length: 10}, {Offset: mib, Length: 1000}}
			f.NewQueue().Add(spans, mib)
			for _, s := range spans {
				o.check(t, f, s.Offset, s.Length)
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o.requests.Store(0)
				o.bytes.Store(0)
				f, began := o.open(t.Context()), time.Now()
				c.read(t, f)
				f.Close()
				trips := int64(time.Since(began) / time.Second)
				if trips > c.trips || o.requests.Load() > c.requests || o.bytes.Load() > c.bytes {
					t.Errorf("%d trips, %d requests and %d bytes, want at most %d, %d and %d",
						trips, o.requests.Load(), o.bytes.Load(), c.trips, c.requests, c.bytes)
				}
			})
		})
	}
}

func TestReadingAheadStaysWithinTheBudget(t *testing.T) {
	o := newObject(16 * mib)
	synctest.Test(t, func(t *testing.T) {
		f := o.open(readahead.WithBudget(t.Context(), readahead.NewBudget(3*mib)))
		defer f.Close()
		f.NewQueue().Add([]remotefile.Span{{Length: 16 * mib}}, mib)
		o.check(t, f, 0, mib)
		synctest.Wait()
		if got := o.bytes.Load(); got != 4*mib {
			t.Errorf("%d bytes are requested, want the MiB that was read and the budget of 3 MiB", got)
		}
	})
}

func TestAFailedRequestFailsAllLaterReads(t *testing.T) {
	outage := errors.New("outage")
	f := remotefile.New(t.Context(), mib, func(context.Context, int64, int64) ([]byte, error) { return nil, outage },
		remotefile.Part{Data: make([]byte, 10)})
	defer f.Close()
	fork := f.Fork(mib)
	defer fork.Close()
	if _, err := io.ReadAll(io.NewSectionReader(fork, 0, mib)); err != outage {
		t.Errorf("the fork fails with %v, want %v", err, outage)
	}
	if _, err := f.ReadAt(make([]byte, 1), 0); err != outage || f.Err() != outage {
		t.Errorf("the file fails with %v and has recorded %v, want %v", err, f.Err(), outage)
	}
}

func TestAFullCacheKeepsTheFirstObjectsUntilTheyExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c remotefile.Cache
		o := remotefile.Object{Size: mib, Parts: []remotefile.Part{{Data: make([]byte, mib)}}}
		has := func(url string) bool {
			_, ok := c.Get(url)
			return ok
		}
		for i := range 100 {
			c.Put(fmt.Sprint(i), o)
		}
		if !has("0") || has("99") {
			t.Errorf("the cache has the first object: %v, and the last: %v; want only the first", has("0"), has("99"))
		}
		c.Remove("0")
		c.Put("99", o)
		if !has("99") {
			t.Error("removing an object has made no room")
		}
		<-time.After(time.Minute)
		if has("1") {
			t.Error("an object is still cached after a minute")
		}
	})
}
