package node

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/objstore"
)

// clockCheckInterval is the time between two comparisons with the bucket's clock, which take no
// request.
const clockCheckInterval = time.Second

// checkedClock is a clock that the bucket has confirmed. A wrong time does lasting harm: now()
// never goes back, timers and windows fire, and state, history and checkpoints expire.
//
// If the clock jumps, Now continues from the last confirmed time, by the monotonic clock, until the
// bucket has confirmed the new one. So a jump has no effect while it is being checked.
type checkedClock struct {
	clock.Clock
	store objstore.Timekeeper
	// ask makes the store respond, so that its time is up to date.
	ask       func(context.Context) error
	confirmed atomic.Pointer[clockReading] // nil before the first check
}

// clockReading is a correct time, and the system's monotonic clock at that moment.
type clockReading struct{ time, system time.Time }

// checkClock replaces the host's clock with a checkedClock, if there is anything to compare it
// with.
func (h *host) checkClock(bucket objstore.Bucket) {
	store, now := objstore.TimekeeperOf(bucket), h.Clock.Now()
	// Only the system's clock has a monotonic reading. A simulated one is not meant to agree with
	// the bucket.
	if isSimulated := now == now.Round(0); store == nil || isSimulated {
		return
	}
	h.clock = &checkedClock{Clock: h.Clock, store: store, ask: func(ctx context.Context) error {
		_, _, err := h.store.ReadBare(ctx)
		return err
	}}
	h.Clock = h.clock
}

// Now implements clock.Clock.
func (c *checkedClock) Now() time.Time {
	now, last := c.Clock.Now(), c.confirmed.Load()
	if last == nil {
		return now
	}
	if expected := last.time.Add(time.Since(last.system)); !agree(now, expected) {
		return expected
	}
	return now
}

// agree compares the wall times of two readings.
func agree(a, b time.Time) bool { return a.Round(0).Sub(b.Round(0)).Abs() <= checkpoint.ClockTolerance }

// check returns an Invalid error if the bucket contradicts the clock. Now then returns the bucket's
// time, so that the failure is recorded correctly. A remote bucket must have responded before. c
// may be nil.
func (c *checkedClock) check(ctx context.Context) error {
	if c == nil {
		return nil
	}
	theirs, known := c.store.Time()
	if known && !agree(c.Clock.Now(), theirs) {
		// The extrapolated time falls behind while the machine is suspended or the function is
		// frozen.
		err := c.ask(ctx)
		if ctx.Err() != nil || objstore.IsTransient(err) {
			err = fmt.Errorf("compare the clock with the bucket's: %w", cmp.Or(err, ctx.Err()))
			return base.WithKind(base.Retry, err)
		}
		theirs, known = c.store.Time()
	}
	ours := c.Clock.Now()
	if !known {
		return nil
	}
	if agree(ours, theirs) {
		c.confirmed.Store(&clockReading{ours, time.Now()})
		return nil
	}
	if last := c.confirmed.Load(); last == nil || !agree(c.Now(), theirs) {
		c.confirmed.Store(&clockReading{theirs, time.Now()})
	}
	difference, direction := ours.Round(0).Sub(theirs), "ahead of"
	if difference < 0 {
		direction = "behind"
	}
	return base.WithKind(base.Invalid, fmt.Errorf("this machine's clock shows %s, which is %s %s the bucket's: correct "+
		"the clock that is wrong, for example with NTP, and start the job again; no result is affected",
		ours.UTC().Format(time.RFC3339), difference.Abs().Round(time.Second), direction))
}

// askAndCheck is check for a process that may not have sent a request yet.
func (c *checkedClock) askAndCheck(ctx context.Context) error {
	if c == nil {
		return nil
	}
	if _, known := c.store.Time(); !known {
		_ = c.ask(ctx) // even a refusal has a date
	}
	return c.check(ctx)
}

// watch repeats check until ctx is canceled, or the bucket contradicts the clock. c may be nil.
func (c *checkedClock) watch(ctx context.Context) error {
	for c != nil && c.Sleep(ctx, clockCheckInterval) == nil {
		if err := c.check(ctx); base.KindOf(err) == base.Invalid {
			return err
		}
	}
	return nil
}
