package silence

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
)

const (
	// Limit is how long a call may wait without progress.
	Limit = 30 * time.Second
	// checks is how often a wait is examined until it fails.
	checks = 3
	// sessionTimeout bounds each call of a Session.
	sessionTimeout = 10 * time.Second
)

type limitKey struct{}

// WithLimit returns a context whose dials and requests have another limit. It is meant for tests,
// and overrides Transport.Limit too.
func WithLimit(ctx context.Context, limit time.Duration) context.Context {
	return context.WithValue(ctx, limitKey{}, limit)
}

func limitOf(ctx context.Context, configured time.Duration) time.Duration {
	override, _ := ctx.Value(limitKey{}).(time.Duration)
	return cmp.Or(override, configured, Limit)
}

// Overdue returns the time from which an answer that is expected after the given pause counts as
// overdue. Readers use it for connectors.Lag.Expires.
func Overdue(ctx context.Context, pause time.Duration) time.Time {
	return time.Now().Add(pause + limitOf(ctx, 0)/checks)
}

// Error reports that a peer has been silent. It is of kind Retry, and matches net.ErrClosed, after
// which client libraries connect again.
type Error struct {
	Peer string // host and port
	For  time.Duration
}

func (e *Error) Error() string { return fmt.Sprintf("%s has not answered for %s", e.Peer, e.For) }

func (e *Error) Unwrap() error { return base.WithKind(base.Retry, net.ErrClosed) }

// Session is the server's side of a connection. Both methods must use a new connection. They run on
// another goroutine while the caller waits, with a context that ends after ten seconds.
type Session interface {
	// State finds out whether the answer is still to come.
	State(context.Context) State
	// End makes the server release the session's locks and other resources, as far as possible. The
	// server may otherwise keep them for hours, because it has not noticed the loss either.
	End(context.Context)
}

// State is the result of Session.State.
type State int

// The states of a session.
const (
	// Lost means that the session is gone or waits for the client, or that the server is
	// unreachable.
	Lost State = iota
	// Working means that the session computes, or waits for something other than the client.
	Working
	// Unknown means that the server has no room for the question, so a retry would not get in
	// either. The wait continues, but is reported.
	Unknown
)

// watch measures how long the users of one connection or request have waited without progress.
type watch struct {
	peer    string
	limit   time.Duration
	monitor *Monitor        // may be nil
	life    context.Context // for the calls of the session; it ends with the watch
	end     context.CancelFunc
	abort   func() // interrupts the waiting calls

	mu       sync.Mutex
	session  Session // may be nil
	waiters  int
	pauses   int
	waited   time.Duration // up to since
	since    time.Time
	moved    time.Time   // of the last progress
	timer    *time.Timer // runs check
	checking bool        // check is scheduled or running
	reported bool
	err      error
}

func newWatch(ctx context.Context, peer string, limit time.Duration, abort func()) *watch {
	w := &watch{peer: peer, limit: limitOf(ctx, limit), abort: abort, moved: time.Now()}
	w.monitor = monitorOf(ctx)
	// The connections of a session must not have their own sessions examined.
	w.life, w.end = context.WithCancel(WithLimit(context.WithoutCancel(ctx), time.Hour))
	return w
}

func monitorOf(ctx context.Context) *Monitor {
	m, _ := ctx.Value(monitorKey{}).(*Monitor)
	return m
}

// step returns the time between two checks. A long limit does not lengthen it, so that no wait that
// the limit allows is reported for long enough to end a short run.
func (w *watch) step() time.Duration { return min(w.limit, Limit) / checks }

func (w *watch) firstCheck() time.Duration { return w.limit - (checks-1)*w.step() }

func (w *watch) isWaiting() bool { return w.waiters > 0 && w.pauses == 0 }

// update applies a change, under the lock, after it has accounted for the time since the last one.
func (w *watch) update(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	if w.isWaiting() {
		w.waited += now.Sub(w.since)
	}
	w.since = now
	change()
	if w.checking || !w.isWaiting() || w.life.Err() != nil {
		return
	}
	w.checking = true
	delay := w.firstCheck() - w.waited
	if w.reported {
		delay = w.step() - (w.waited-w.firstCheck())%w.step()
	}
	if w.timer == nil {
		w.timer = time.AfterFunc(delay, w.check)
	} else {
		w.timer.Reset(delay)
	}
}

// startOver records progress. The caller is a change of update.
func (w *watch) startOver() {
	w.waited, w.moved = 0, w.since
	if w.reported {
		w.reported = false
		w.monitor.withdraw(w)
	}
}

// beginWait must be followed by endWait. Waits add up until there is progress, because a caller may
// interrupt them with deadlines of its own.
func (w *watch) beginWait() { w.update(func() { w.waiters++ }) }

func (w *watch) endWait(progress bool) {
	w.update(func() {
		w.waiters--
		if progress {
			w.startOver()
		}
	})
}

func (w *watch) pause() (resume func()) {
	w.update(func() { w.pauses++ })
	return func() { w.update(func() { w.pauses-- }) }
}

// check examines the current wait, and schedules the next check unless it fails the wait.
func (w *watch) check() {
	var session Session
	var moved time.Time
	isDue := false
	w.update(func() {
		session, moved = w.session, w.moved
		isDue = w.isWaiting() && w.waited >= w.firstCheck()
		w.checking = isDue
	})
	if !isDue {
		return
	}
	state := Lost
	if session != nil {
		ctx, cancel := context.WithTimeout(w.life, sessionTimeout)
		state = session.State(ctx)
		cancel()
	}
	failed := false
	w.update(func() {
		switch {
		case w.moved != moved, w.life.Err() != nil:
			// The wait has ended while the server was asked.
		case state == Working:
			w.startOver()
		case state == Lost && w.waited >= w.limit && w.reported:
			w.err, failed = &Error{w.peer, w.limit}, true
		default:
			w.reported = true
			w.monitor.report(w, fmt.Errorf("%s is not answering", w.peer))
		}
		w.checking = failed
	})
	if !failed {
		return
	}
	if session != nil { // before the abort, so that the retry does not wait for the session's locks
		ctx, cancel := context.WithTimeout(w.life, sessionTimeout)
		session.End(ctx)
		cancel()
	}
	w.abort()
}

// explain replaces the error of a call that the watch has aborted.
func (w *watch) explain(err error) error {
	if err == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil {
		return w.err
	}
	return err
}

func (w *watch) stop() {
	w.end()
	w.update(func() {
		w.startOver()
		if w.timer != nil {
			w.timer.Stop()
		}
	})
}
