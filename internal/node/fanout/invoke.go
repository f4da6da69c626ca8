package fanout

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// Invoker passes a payload to Serve in another process, and returns the reply. It must be safe for
// concurrent use. Calls that fail are repeated, unless the error is of kind Invalid or
// ErrExhausted.
type Invoker func(ctx context.Context, payload []byte) (reply []byte, err error)

// Errors that an Invoker may wrap.
var (
	// ErrThrottled means that the task has not started, because too many are running.
	ErrThrottled = errors.New("the task was throttled")
	// ErrExhausted means that the task needs a smaller share of the work.
	ErrExhausted = errors.New("the task ran out of memory or time")
)

const (
	// taskTimeout is how long the fleet waits for the reply of a task.
	taskTimeout = 2 * time.Minute
	// maxAttempts is the number of failed calls of one task after which its checkpoint is
	// abandoned.
	maxAttempts = 3
	// Bounds of the exponential backoff between the calls of a task.
	minBackoff, maxBackoff = 50 * time.Millisecond, time.Second
)

// result is the accepted reply of a task.
type result struct {
	messages []*pb.FromWorker
	caughtUp bool
}

// invoke calls a task until it succeeds. Throttled calls do not count as attempts.
func (f *fleet) invoke(ctx context.Context, c call, l limits) (result, error) {
	began, read, failures := time.Now(), l.Read, 0
	for wait := minBackoff; ; wait = min(2*wait, maxBackoff) {
		// A task that starts late reads less. Otherwise a throttled wave could outlast the
		// invocation.
		l.Read = max(read/8, read-time.Since(began))
		r, err := f.attempt(ctx, c, l)
		if err == nil {
			return r, nil
		}
		if !errors.Is(err, ErrThrottled) && ctx.Err() == nil {
			if failures++; failures == maxAttempts || errors.Is(err, ErrExhausted) || base.KindOf(err) == base.Invalid {
				return r, fmt.Errorf("%s: %w", c.slot.name, err)
			}
			f.Log.Warn("a task failed, retrying", "task", c.slot.name, "error", err)
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return r, fmt.Errorf("%s: %w", c.slot.name, errors.Join(context.Cause(ctx), err))
		}
	}
}

func (f *fleet) attempt(ctx context.Context, c call, l limits) (r result, err error) {
	ctx, cancel := context.WithTimeout(ctx, taskTimeout)
	defer cancel()
	deadline, _ := ctx.Deadline()
	req := &request{limits: l, Timeout: time.Until(deadline), Barriers: c.barriers}
	if req.messages, err = encode(ctx, f.Store, c.manifest, c.script); err != nil {
		return r, err
	}
	payload, err := f.Invoke(ctx, marshal(event{req}))
	if !errors.Is(err, ErrThrottled) {
		f.tasks.Add(1)
	}
	if err != nil {
		return r, err
	}
	var got reply
	switch err := json.Unmarshal(payload, &got); {
	case err != nil:
		return r, fmt.Errorf("decode the reply %.100q: %w", payload, err)
	case got.Exhausted:
		return r, fmt.Errorf("%w: %s", ErrExhausted, got.Error)
	case got.Error != "":
		return r, errors.New(got.Error)
	}
	r.caughtUp = got.CaughtUp
	r.messages, err = decode[pb.FromWorker](ctx, f.Store, got.messages)
	if n := len(r.messages); err == nil && (n == 0 || r.messages[n-1].GetReport() == nil) {
		err = fmt.Errorf("the reply %.100q has no report: the function must run the same program", payload)
	}
	return r, err
}
