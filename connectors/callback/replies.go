package callback

import (
	"context"
	"fmt"
	"sync"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
)

// Replies is a committed sink that hands each row to the goroutine that waits for it in
// [Replies.Ask]. Rows that nobody waits for are dropped. The job must run in the same process as
// the callers. Create it with [NewReplies]. It is safe for concurrent use.
type Replies[ID comparable, T any] struct {
	committed[T]

	mu      sync.Mutex
	waiting map[ID]chan T // each has room for one row
}

// NewReplies returns a sink for rows of the struct type T. The function id returns the correlation
// id of a row, which the job must copy from the request.
func NewReplies[ID comparable, T any](id func(T) ID) *Replies[ID, T] {
	r := &Replies[ID, T]{waiting: map[ID]chan T{}}
	deliver := func(_ context.Context, _ connectors.OutputID, rows []T) error {
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, row := range rows {
			select {
			case r.waiting[id(row)] <- row:
			default: // nobody waits, or the caller already has a reply
			}
		}
		return nil
	}
	r.committed = committed[T]{newSettings([]Option{EachCheckpoint()}), deliver}
	return r
}

// Ask calls send, which must pass a request to any source of the job, and returns the first
// committed row with the id. Never reuse an id: after a crash, an earlier reply may arrive again.
//
// If the job stops, filters the request out or makes it a dead letter, Ask waits until ctx ends, so
// ctx should have a deadline. The request may still take effect after that.
func (r *Replies[ID, T]) Ask(ctx context.Context, id ID, send func() error) (reply T, err error) {
	// Register before sending, or a fast reply would be dropped.
	arrived := make(chan T, 1)
	r.mu.Lock()
	if r.waiting[id] != nil {
		r.mu.Unlock()
		return reply, sabot.WithKind(sabot.Invalid,
			fmt.Errorf("another call already waits for the reply %v: give each request its own id", id))
	}
	r.waiting[id] = arrived
	r.mu.Unlock()
	defer func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.waiting, id)
	}()

	if err := send(); err != nil {
		return reply, err
	}
	select {
	case reply = <-arrived:
		return reply, nil
	case <-ctx.Done():
		return reply, fmt.Errorf("wait for the reply %v: %w", id, context.Cause(ctx))
	}
}
