package mirroring

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

type connection struct{ isClosed bool }

func (c *connection) Close() error {
	c.isClosed = true
	return nil
}

func TestPoolPassesOnTheLeastRecentlyUsed(t *testing.T) {
	p := NewPool[*connection](1, 2)
	use := func(key string, wantOwn bool) (c *connection) {
		t.Helper()
		err := p.With(t.Context(), key, func(lent **connection, isOwn bool) error {
			if isOwn != wantOwn {
				t.Errorf("key %s: isOwn is %t", key, isOwn)
			}
			if *lent == nil {
				*lent = &connection{}
			}
			c = *lent
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	a, b := use("a", false), use("b", false)
	if a == b || use("a", true) != a || use("c", false) != b {
		t.Error("a new key does not get a new value at first, and then that of the least recent key")
	}
	if err := p.Close(); err != nil || !a.isClosed || !b.isClosed || use("a", false).isClosed {
		t.Errorf("Close returns %v, and must close and forget the idle values", err)
	}
}

func TestPoolMakesBorrowersWait(t *testing.T) {
	p := NewPool[*connection](1, 2)
	err := p.With(t.Context(), "a", func(**connection, bool) error {
		ctx, cancel := context.WithCancel(t.Context())
		go cancel()
		return p.With(ctx, "b", func(**connection, bool) error { return errors.New("there are two borrowers") })
	})
	if !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

// Borrowers that hang make room for others, up to a limit.
func TestSlowBorrowersGiveUpTheirTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, hang := NewPool[*connection](2, 2), make(chan struct{})
		var begun atomic.Int32
		var all sync.WaitGroup
		for range 10 {
			all.Go(func() {
				_ = p.With(t.Context(), "db", func(value **connection, _ bool) error {
					*value = new(connection)
					begun.Add(1)
					<-hang
					return nil
				})
			})
		}
		for _, want := range []int32{2, 4, 6, 6} {
			synctest.Wait()
			if got := begun.Load(); got != want {
				t.Errorf("%d borrowers have begun, want %d", got, want)
			}
			time.Sleep(slowUse)
		}
		close(hang)
		all.Wait()
		if len(p.idle) != 2 || len(p.turns)+len(p.slow) != 0 {
			t.Errorf("the pool keeps %d values and %d turns", len(p.idle), len(p.turns)+len(p.slow))
		}
	})
}
