package readahead

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

const trip = time.Second

// plan plans n reads that take one trip, and return their own number.
func plan(r *Reader, n int, bytes int64) (reads []*Read) {
	for i := range n {
		reads = append(reads, r.Plan(bytes, func(ctx context.Context) ([]byte, error) {
			select {
			case <-time.After(trip):
				return []byte{byte(i)}, nil
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}))
	}
	return reads
}

func (b *Budget) inUse() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used
}

func TestTrips(t *testing.T) {
	for _, c := range []struct {
		name          string
		budget, bytes int64
		reads, trips  int
	}{
		{"small reads are limited by their number", DefaultBudget, 1 << 10, 4 * maxRequests, 4},
		{"the window grows", DefaultBudget, 4 << 20, 100, 12},
		{"the budget limits the window", 8 << 20, 4 << 20, 100, 50},
		{"reads beyond the budget run when they are taken", 1 << 20, 4 << 20, 10, 10},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				budget, began := NewBudget(c.budget), time.Now()
				r := New(WithBudget(t.Context(), budget))
				defer r.Close()
				for i, read := range plan(r, c.reads, c.bytes) {
					if body, err := read.Take(); err != nil || int(body[0]) != i {
						t.Fatalf("read %d returned %v, %v", i, body, err)
					}
					if used := budget.inUse(); used > c.budget {
						t.Fatalf("%d bytes are in use, but the budget is %d", used, c.budget)
					}
				}
				if trips := int(time.Since(began) / trip); trips > c.trips {
					t.Errorf("the reads took %d trips, want at most %d", trips, c.trips)
				}
				if used := budget.inUse(); used != 0 {
					t.Errorf("%d bytes are still in use", used)
				}
			})
		})
	}
}

func TestAnIdleReaderBlocksNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget := NewBudget(2 << 20)
		ctx := WithBudget(t.Context(), budget)
		idle, busy := New(ctx), New(ctx)
		defer busy.Close()
		plan(idle, 10, 1<<20)
		if _, err := plan(busy, 1, 1<<20)[0].Take(); err != nil {
			t.Fatal(err)
		}
		idle.Close()
		if used := budget.inUse(); used != 0 {
			t.Errorf("%d bytes are in use after Close", used)
		}
	})
}

func TestReadsOutOfOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget, began := NewBudget(2<<20), time.Now()
		r := New(WithBudget(t.Context(), budget))
		reads := plan(r, 5, 1<<20)
		reads[0].Drop() // has started
		reads[3].Drop() // has not
		if time.Since(began) != 0 {
			t.Error("Drop waited for the read instead of canceling it")
		}
		for _, i := range []int{4, 2, 1} {
			if body, err := reads[i].Take(); err != nil || int(body[0]) != i {
				t.Errorf("read %d returned %v, %v", i, body, err)
			}
		}
		if used := budget.inUse(); used != 0 {
			t.Errorf("%d bytes are still in use", used)
		}
		r.Close()
	})
}

func TestCloseCancelsReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New(t.Context())
		reads := plan(r, 2*maxRequests, 1)
		r.Close()
		for _, read := range []*Read{reads[0], reads[len(reads)-1]} {
			if _, err := read.Take(); !errors.Is(err, context.Canceled) {
				t.Errorf("got %v, want context.Canceled", err)
			}
		}
	})
}
