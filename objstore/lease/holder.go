package lease

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/objstore"
)

// Holder is the leadership that Lead returns. It is safe for concurrent use.
type Holder struct {
	*Locker
	key, standby string
	lease        time.Duration
	every        time.Duration // interval of renewals and checks while a standby waits
	rec          record
	version      objstore.Version
	lost         chan struct{}
	stop         chan struct{}
	announced    chan []string
	once         sync.Once
	wg           sync.WaitGroup

	mu    sync.Mutex
	waits map[string]time.Time // standbys that wait in the bucket, and when they last registered
	heard map[string]time.Time // standbys that ask this process, and when they last did

	reached time.Time // when the bucket last answered
}

// Announce publishes the addresses at which standbys can ask this process whether it leads. It may
// be called once, from any goroutine, and does not block.
func (h *Holder) Announce(addrs []string) { h.announced <- addrs }

// Answer reports whether this process holds the given leadership and can exercise it. If the bucket
// has not answered for the length of a lease, it cannot, and the standby must check the bucket
// itself.
func (h *Holder) Answer(leadership, standby string) bool {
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
	delete(h.waits, standby) // it now waits by asking
	return true
}

// reachedBucket records that the bucket has answered.
func (h *Holder) reachedBucket() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reached = h.Clock.Now()
}

// standbys reports whether a standby waits in the bucket, and whether one that used to ask has
// fallen silent and may be about to wait there.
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
	return len(h.waits) > 0, silent
}

// run renews the lease while a standby waits in the bucket, until another process takes the lease
// or Release is called. Other errors are retried: terms decide who may commit, not leases.
func (h *Holder) run() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		<-h.stop
		cancel()
	}()
	looked, seen := h.Clock.Now(), h.registration // this process's own registration is not news
	next, due := idlePoll, false                  // due: LEASE is out of date
	for {
		t := h.Clock.NewTimer(min(h.every, max(0, idlePoll-h.Clock.Now().Sub(looked))))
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
		if ago := h.Clock.Now().Sub(looked); waiting || silent || ago >= idlePoll || ago < 0 {
			looked = h.Clock.Now()
			if seen = h.look(ctx, seen); !waiting && h.taken(ctx) {
				close(h.lost)
				return
			}
			waiting, _ = h.standbys()
		}
		// Renew while a standby waits, and once more when the last one has gone, so that LEASE
		// shows the long interval again.
		was := next
		if next = idlePoll; waiting {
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

// look records the standby that has written STANDBY since the body seen, and returns the current
// body. A standby that is still waiting registers again in time.
func (h *Holder) look(ctx context.Context, seen string) string {
	body, _, err := h.Bucket.Get(ctx, h.standby)
	if err != nil || string(body) == seen {
		return seen
	}
	name, _, _ := strings.Cut(string(body), " ")
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.Clock.Now()
	if at, asking := h.heard[name]; asking && now.Sub(at) <= h.every {
		return seen // it still waits by asking; the next look finds the same body again
	}
	h.waits[name] = now
	return string(body)
}

// taken reports whether another process holds the lease.
func (h *Holder) taken(ctx context.Context) bool {
	now, at, err := h.read(ctx)
	if err != nil {
		return false // unknown
	}
	if now.Nonce == h.rec.Nonce {
		h.version = at // includes a renewal whose answer was lost
		return false
	}
	return true
}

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
		ctx, cancel := context.WithTimeout(context.Background(), idlePoll)
		defer cancel()
		if err = h.renew(ctx, 0); errors.Is(err, objstore.ErrPrecondition) {
			err = nil // another process has the lease
		}
	})
	return err
}
