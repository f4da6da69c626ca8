package mirroring

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"
)

// Resource is a pointer to something that must be closed.
type Resource interface {
	comparable
	io.Closer
}

// Pool lends a bounded number of values, such as connections. It is safe for concurrent use.
type Pool[T Resource] struct {
	turns chan struct{} // has an element for each borrower
	slow  chan struct{} // has one for each borrower that has given up its turn
	size  int

	mu   sync.Mutex
	lent int
	idle []pooled[T] // the least recently used first
}

type pooled[T any] struct {
	key   string
	value T
}

// NewPool returns a pool that holds at most size values, and lends at most busy of them at a time.
//
// A borrower that takes longer than slowUse may be waiting for a table that hangs. It gives up its turn, so that the
// other tables continue. That can add twice as many borrowers as busy, and as many values.
func NewPool[T Resource](busy, size int) *Pool[T] {
	return &Pool[T]{turns: make(chan struct{}, busy), slow: make(chan struct{}, 2*busy), size: size}
}

const slowUse = 5 * time.Second

// With waits for a turn, and calls use with the value that last served key. Without one, use gets the
// zero value if the pool has room, and otherwise the least recently used value, which it must adapt or
// close. The pool keeps the value that use leaves in the variable, unless that is the zero value.
func (p *Pool[T]) With(ctx context.Context, key string, use func(value *T, isOwn bool) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	select {
	case p.turns <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer p.holdTurn()()
	value, isOwn := p.take(key)
	defer func() { p.put(key, value) }()
	return use(&value, isOwn)
}

// holdTurn keeps the caller's turn until it calls end, or exchanges it for a place among the slow borrowers.
func (p *Pool[T]) holdTurn() (end func()) {
	ended, returned := make(chan struct{}), make(chan struct{})
	timer := time.AfterFunc(slowUse, func() {
		defer close(returned)
		select {
		case p.slow <- struct{}{}:
			<-p.turns
			<-ended
			<-p.slow
		case <-ended:
			<-p.turns
		}
	})
	return func() {
		if timer.Stop() {
			<-p.turns
			return
		}
		close(ended)
		<-returned
	}
}

func (p *Pool[T]) take(key string) (value T, isOwn bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.IndexFunc(p.idle, func(e pooled[T]) bool { return e.key == key })
	isOwn = i >= 0
	if isOwn || (len(p.idle) > 0 && p.lent+len(p.idle) >= p.size) {
		i = max(i, 0)
		value = p.idle[i].value
		p.idle = slices.Delete(p.idle, i, i+1)
	}
	p.lent++
	return value, isOwn
}

func (p *Pool[T]) put(key string, value T) {
	var none T
	p.mu.Lock()
	p.lent--
	isSurplus := len(p.idle) >= p.size
	if value != none && !isSurplus {
		p.idle = append(p.idle, pooled[T]{key, value})
	}
	p.mu.Unlock()
	if value != none && isSurplus {
		_ = value.Close() // its last use has succeeded or failed either way
	}
}

// Close closes the idle values. The pool can still be used.
func (p *Pool[T]) Close() (err error) {
	p.mu.Lock()
	idle := p.idle
	p.idle = nil
	p.mu.Unlock()
	for _, e := range idle {
		err = errors.Join(err, e.value.Close())
	}
	return err
}
