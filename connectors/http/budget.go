package http

import (
	"context"
	"sync"
	"time"
)

const (
	maxBudget  = 256 << 20
	budgetWait = 30 * time.Second // how long a request waits for memory before it gets status 503
)

// budget bounds the memory of all requests, from reading the body until the rows are committed. It
// is deliberately not first come, first served: small requests overtake a large one that must wait.
type budget struct {
	limit int64

	mu    sync.Mutex
	used  int64
	freed chan struct{} // closed when memory is released; nil if no request waits
}

// reservation is the part of a budget that one request holds.
type reservation struct {
	budget *budget
	bytes  int64
}

// acquire waits until n more bytes are available. It returns errFull on timeout.
func (r *reservation) acquire(ctx context.Context, n int64) error {
	ctx, cancel := context.WithTimeout(ctx, budgetWait)
	defer cancel()
	for b := r.budget; ; {
		b.mu.Lock()
		if b.used+n <= b.limit {
			b.used, r.bytes = b.used+n, r.bytes+n
			b.mu.Unlock()
			return nil
		}
		if b.freed == nil {
			b.freed = make(chan struct{})
		}
		freed := b.freed
		b.mu.Unlock()
		select {
		case <-freed:
		case <-ctx.Done():
			return errFull
		}
	}
}

// resize changes the reservation to n bytes without waiting, and reports whether it could.
// Shrinking always succeeds. One request may overdraw the budget, so that requests which all need
// to grow cannot starve each other.
func (r *reservation) resize(n int64) bool {
	b := r.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if n > r.bytes && b.used > b.limit {
		return false
	}
	if n < r.bytes && b.freed != nil {
		close(b.freed)
		b.freed = nil
	}
	b.used, r.bytes = b.used+n-r.bytes, n
	return true
}
