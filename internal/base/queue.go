package base

import (
	"context"
	"sync"
)

// Queue is an unbounded queue with any number of writers and a single reader.
type Queue[T any] struct {
	some chan struct{} // holds a token if the queue may contain items

	mu    sync.Mutex
	items []T
}

// NewQueue returns an empty queue.
func NewQueue[T any]() *Queue[T] { return &Queue[T]{some: make(chan struct{}, 1)} }

// Put appends m, or replaces the last item if supersedes, which may be nil, returns true for it.
func (q *Queue[T]) Put(m T, supersedes func(last T) bool) {
	q.mu.Lock()
	if n := len(q.items); n > 0 && supersedes != nil && supersedes(q.items[n-1]) {
		q.items[n-1] = m
	} else {
		q.items = append(q.items, m)
	}
	q.mu.Unlock()
	Signal(q.some)
}

// Take removes and returns the first item, and waits for it if necessary. If ctx ends first, it
// returns the cause.
func (q *Queue[T]) Take(ctx context.Context) (m T, err error) {
	for {
		q.mu.Lock()
		if len(q.items) > 0 {
			m, q.items[0], q.items = q.items[0], m, q.items[1:]
			q.mu.Unlock()
			return m, nil
		}
		q.items = nil
		q.mu.Unlock()
		select {
		case <-q.some:
		case <-ctx.Done():
			return m, context.Cause(ctx)
		}
	}
}
