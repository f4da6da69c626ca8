package node

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/node/autoscale"
	"github.com/sabot-stream/sabot/internal/plan/udf"
)

const (
	// Bounds of the time reserved for the final checkpoint. See deadline.margin.
	minMargin = 2 * time.Second
	maxMargin = time.Minute
	// maxTransactionWait bounds the part of the margin that a barrier may wait for a source
	// transaction.
	maxTransactionWait = time.Second
	// callerMargin is the time left to the caller after an invocation has returned.
	callerMargin = 200 * time.Millisecond
)

// deadline stops an invocation in time. It uses the wall clock, as the deadline of a context does.
type deadline struct {
	began, at    time.Time // at is zero if there is no deadline
	slowest      atomic.Int64
	snapshot     atomic.Int64                               // elapsed time of the current snapshot
	overdue      atomic.Bool                                // the last checkpoint can wait no longer
	lag, lagRows atomic.Int64                               // when the invocation stopped reading
	sourceLags   atomic.Pointer[map[string]coord.SourceLag] // likewise
	journal      *udf.Journal
}

func deadlineOf(ctx context.Context, journal *udf.Journal) *deadline {
	d := &deadline{began: time.Now(), journal: journal}
	d.at, _ = ctx.Deadline()
	return d
}

// observeSnapshot records the duration of a phase of a snapshot.
func (d *deadline) observeSnapshot(phase string, took time.Duration) {
	if phase == "align" { // the first phase
		d.snapshot.Store(0)
	}
	d.slowest.Store(max(d.slowest.Load(), d.snapshot.Add(int64(took))))
}

// margin returns the time reserved for the final checkpoint: three times the slowest snapshot so
// far, within fixed bounds, and at most a third of the invocation.
func (d *deadline) margin() time.Duration {
	m := min(max(minMargin, 3*time.Duration(d.slowest.Load())), maxMargin)
	return min(m+d.saveTime(), d.at.Sub(d.began)/3)
}

// saveTime returns the time reserved for saving the journal if the final checkpoint does not complete.
func (d *deadline) saveTime() time.Duration {
	const latency, bytesPerSecond = 500 * time.Millisecond, 16 << 20
	status := d.journal.Status()
	if status.Run == "" { // the job calls no external function
		return 0
	}
	return latency + time.Duration(status.Bytes)*time.Second/bytesPerSecond
}

// watch stops the run when only the margin is left.
func (d *deadline) watch(ctx context.Context, a *activity, stop context.CancelCauseFunc) {
	if d.at.IsZero() {
		return
	}
	for {
		left := time.Until(d.at.Add(-d.margin()))
		if left <= 0 {
			break
		}
		select { // a slow checkpoint may have raised the margin
		case <-time.After(min(left, 500*time.Millisecond)):
		case <-ctx.Done():
			return
		}
	}
	d.measure(ctx, a.driver.Load())
	// The end of a source transaction is worth a part of the margin. Without the rest, the last
	// checkpoint would fail, and no invocation would get through a long transaction.
	time.AfterFunc(min(maxTransactionWait, time.Until(d.at)/4), func() { d.overdue.Store(true) })
	stop(ErrDeadline)
}

// measure records the lag. It uses a timeout because the coordinator may be blocked on the bucket.
func (d *deadline) measure(ctx context.Context, driver *coord.Driver) {
	if driver == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, min(callerMargin, time.Until(d.at)/10))
	defer cancel()
	if st, err := driver.Status(ctx); err == nil {
		sample, lag := autoscale.SampleOf(st, time.Now())
		d.sourceLags.Store(new(coord.LagOf(st.Splits)))
		d.lagRows.Store(sample.Lag)
		d.lag.Store(int64(max(0, lag)))
	}
}

// grace returns how long the final checkpoint may take.
func (d *deadline) grace() time.Duration {
	if d.at.IsZero() {
		return drainTimeout
	}
	left := max(0, time.Until(d.at)-callerMargin)
	return max(left/2, left-d.saveTime())
}

// lastTask returns when the tasks must have ended, or zero. The last term needs time to start and
// to publish.
func (d *deadline) lastTask() time.Time { return d.before(d.margin() + d.at.Sub(d.began)/20) }

// lastWrite returns until when the invocation may store its health, or zero.
func (d *deadline) lastWrite() time.Time { return d.before(callerMargin / 2) }

func (d *deadline) before(margin time.Duration) time.Time {
	if d.at.IsZero() {
		return time.Time{}
	}
	return d.at.Add(-margin)
}
