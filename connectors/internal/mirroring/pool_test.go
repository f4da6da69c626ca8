package mirroring

import (
	"context"
	"errors"
	"testing"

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
