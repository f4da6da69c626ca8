package lease

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot/objstore"
)

// Holder is the leadership that Lead returns. It is safe for concurrent use.
type Holder struct {
	*Locker
	predecessor atomic.Value // string: the last other holder seen, unless it released the lease

	key, standby string
	lease        time.Duration
	every        time.Duration // renewal interval while a standby polls the bucket
	rec          record
	version      objstore.Version
	lost         chan struct{}
	stop         chan struct{}
	announced    chan []string
	once         sync.Once
	wg           sync.WaitGroup

	mu    sync.Mutex
	waits map[string]time.Time // last registration of each standby that polls the bucket
	heard map[string]time.Time // last ping from each standby

	reached time.Time // last successful bucket request
}

// Announce publishes the addresses at which standbys can ping this process. It may be called once,
// from any goroutine, and does not block.
func (h *Holder) Announce(addrs []string) { h.announced <- addrs }

// HandlePing reports whether this process holds the given leadership. It returns false if the
// bucket has been unreachable for a whole lease, so that a standby with access can take over.
func (h *Holder) HandlePing(leadership, standby string) bool {
	select {
	case <-h.lost:
		return false
	case <-h.stop:
		return false
	default:
	}
	if leadership != h.rec.Nonce {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.Clock.Now()
	if now.Sub(h.reached) > idlePoll+h.lease {
		return false
	}
	h.heard[standby] = now
	delete(h.waits, standby) // the standby no longer polls the bucket
	return true
}

func (h *Holder) reachedBucket() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reached = h.Clock.Now()
}

// standbys reports whether any standby polls the bucket, and whether any has stopped pinging and
// may start polling.
func (h *Holder) standbys() (waiting, silent bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.Clock.Now()
	for _, of := range []map[string]time.Time{h.waits, h.heard} {
		for name, at := range of {
			if ago := now.Sub(at); ago < 0 || ago > standbyTTL*h.every {
				delete(of, name)
			}
		}
	}
	for _, at := range h.heard {
		silent = silent || now.Sub(at) > h.every
	}
	// A registration may be older than the standby's pings. If so, the next ping removes it.
	for name := range h.waits {
		waiting = waiting || now.Sub(h.heard[name]) > h.every
	}
	return waiting, silent
}

// untilReleased returns a context that Release cancels.
func (h *Holder) untilReleased() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		<-h.stop
		cancel()
	}()
	return ctx
}

// keepRenewing replaces run for an invocation.
func (h *Holder) keepRenewing() {
	ctx := h.untilReleased()
	for h.Clock.Sleep(ctx, h.every) == nil {
		attempt, cancel := context.WithTimeout(ctx, h.every)
		isLost := errors.Is(h.renewPersistently(attempt, h.every), objstore.ErrPrecondition) && h.taken(attempt)
		cancel()
		if isLost {
			close(h.lost)
			return
		}
	}
}

// run renews the lease while a standby polls the bucket, until the lease is lost or released.
// Errors are retried indefinitely, which is safe because commits are fenced by terms.
func (h *Holder) run() {
	ctx := h.untilReleased()
	polled, seen := h.Clock.Now(), h.registration // ignore this process's own registration
	next, due := idlePoll, false                  // due: LEASE is out of date
	for {
		t := h.Clock.NewTimer(min(h.every, max(0, idlePoll-h.Clock.Now().Sub(polled))))
		select {
		case h.rec.Addrs = <-h.announced:
			due = true
		case <-t.C:
		case <-h.stop:
		}
		t.Stop()
		if ctx.Err() != nil {
			return
		}
		waiting, silent := h.standbys()
		// Look for standbys, and check the lease itself unless the renewal below does so.
		if ago := h.Clock.Now().Sub(polled); waiting || silent || ago >= idlePoll || ago < 0 {
			polled = h.Clock.Now()
			seen = h.pollStandby(ctx, seen)
			if !waiting && h.taken(ctx) {
				close(h.lost)
				return
			}
			waiting, _ = h.standbys()
		}
		// Renew while a standby waits, and one final time after the last standby has left, so that
		// LEASE shows the long interval again.
		was := next
		next = idlePoll
		if waiting {
			next = h.every
		}
		if !waiting && was == next && !due {
			continue
		}
		err := h.renew(ctx, next)
		if errors.Is(err, objstore.ErrPrecondition) && h.taken(ctx) {
			close(h.lost)
			return
		}
		due = err != nil
	}
}

// pollStandby records a registration if STANDBY differs from seen, and returns the body to compare
// with next time. Standbys overwrite each other, but they register periodically.
func (h *Holder) pollStandby(ctx context.Context, seen string) string {
	body, _, err := h.Bucket.Get(ctx, h.standby)
	if err != nil || string(body) == seen {
		return seen
	}
	name, _, _ := strings.Cut(string(body), " ")
	h.mu.Lock()
	defer h.mu.Unlock()
	h.waits[name] = h.Clock.Now()
	return string(body)
}

// taken reports whether another process holds the lease.
func (h *Holder) taken(ctx context.Context) bool {
	now, at, err := h.read(ctx)
	if err != nil {
		return false // unknown
	}
	if now.Nonce == h.rec.Nonce {
		h.version = at // covers a renewal whose response was lost
		return false
	}
	return true
}

// Nonce implements objstore.Leadership.
func (h *Holder) Nonce() string { return h.rec.Nonce }

// Lost implements objstore.Leadership.
func (h *Holder) Lost() <-chan struct{} { return h.lost }

// Release implements objstore.Leadership. It frees the lease, so that the next candidate need not
// wait.
func (h *Holder) Release() error {
	var err error
	h.once.Do(func() {
		close(h.stop)
		h.wg.Wait()
		select {
		case <-h.lost:
			return
		default:
		}
		h.rec.Free = true
		// An invocation needs the other half of its time to return.
		ctx, cancel := context.WithTimeout(context.Background(), h.within(2*idlePoll)/2)
		defer cancel()
		err = h.renewPersistently(ctx, 0)
		if errors.Is(err, objstore.ErrPrecondition) && !h.taken(ctx) { // a canceled renewal has arrived
			err = h.renewPersistently(ctx, 0)
		}
		if errors.Is(err, objstore.ErrPrecondition) {
			err = nil // another process has the lease
		}
	})
	return err
}
