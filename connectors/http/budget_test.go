package http

import (
	"errors"
	"testing"
	"testing/synctest"
)

func TestBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &budget{limit: 10}
		first, large, small := &reservation{budget: b}, &reservation{budget: b}, &reservation{budget: b}
		first.resize(6)
		if err := large.acquire(t.Context(), 6); !errors.Is(err, errFull) {
			t.Fatalf("beyond the limit: %v, want a timeout", err)
		}
		acquired := make(chan error)
		go func() { acquired <- large.acquire(t.Context(), 6) }()
		synctest.Wait()
		if err := small.acquire(t.Context(), 1); err != nil {
			t.Errorf("a small request does not overtake: %v", err)
		}
		first.resize(0)
		if err := <-acquired; err != nil {
			t.Errorf("after memory was released: %v", err)
		}
		if !large.resize(10) || small.resize(2) {
			t.Error("exactly one request may overdraw the budget")
		}
	})
}
