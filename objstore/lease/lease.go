// Package lease elects one leader per job on buckets without locks. The object LEASE in the job's
// folder names the leader.
//
// A lease provides liveness only. Safety comes from the terms in CURRENT: two leaders at the same
// time do no harm, because the later one fences the earlier one.
//
// Requests cost money, so a holder does not renew its lease while no standby waits in the bucket.
// It only checks, at a long interval, whether LEASE is still its own and whether a standby has
// written the object STANDBY. A candidate waits in one of two ways:
//
//   - It asks the holder itself, at the addresses in LEASE (Locker.Ask). As long as the holder
//     answers, it is alive, and neither side sends more than an occasional request to the bucket.
//   - If it cannot reach the holder, it writes STANDBY. A live holder finds this object and renews
//     LEASE at a short interval from then on. The candidate takes over after its own polls have
//     seen an unchanged LEASE for a whole lease, each of them in time. Elapsed time alone proves
//     nothing, because either process may have been stopped.
//
// A holder that cannot reach the bucket for the length of a lease stops answering candidates,
// because one of them may be able to reach it and should then take over.
//
// If a candidate that used to ask falls silent, the holder checks for STANDBY at the short
// interval, so that the candidate does not have to wait for the next of the infrequent checks.
package lease

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/clock"
	"github.com/sabot-stream/sabot/objstore"
)

const (
	// idlePoll is how often a holder checks the bucket while it knows of no standby there.
	idlePoll = 10 * time.Second
	// renewalsPerLease is how many times per lease a holder renews while a standby waits.
	renewalsPerLease = 3
	// quietPolls is the number of consecutive polls without a change after which a candidate takes
	// over. They span a whole lease, in which a live holder that knows of the candidate renews
	// several times.
	quietPolls = renewalsPerLease
	// standbyTTL is how long a holder remembers a standby, in renewal intervals. A standby that
	// waits in the bucket registers twice in that time.
	standbyTTL = 60
	// asksPerLease is how many times per lease a candidate asks the holder.
	asksPerLease = 10
	// A candidate waits lease/triesPerLease for one answer. If a holder that has answered before
	// stays silent for silentShare of a lease, the candidate turns to the bucket.
	triesPerLease = 5
	silentShare   = 2.0 / 5
	// rereadLease is how long a candidate asks the holder before it reads LEASE again.
	rereadLease = time.Minute
	// retryUnreachable is when a candidate asks a holder again that it could not reach.
	retryUnreachable = 30 * time.Second
)

// record is the content of LEASE.
type record struct {
	Owner   string    `json:"owner"` // for messages
	Nonce   string    `json:"nonce"` // identifies the leadership
	Since   time.Time `json:"since"`
	Renewed uint64    `json:"renewed"`
	Every   int64     `json:"every_ms"`           // longest interval between the holder's checks for standbys
	Lease   int64     `json:"lease_ms,omitempty"` // length of the holder's lease
	Addrs   []string  `json:"addrs,omitempty"`    // addresses at which the holder answers Ask
	Free    bool      `json:"free,omitempty"`
}

// Locker implements objstore.Locker on any bucket. It is not safe for concurrent use.
type Locker struct {
	Bucket objstore.Bucket
	Clock  clock.Clock
	// Ask asks the process at one of the addresses whether it holds the leadership, on behalf of
	// the named standby. It returns nil if it does, and must return when ctx ends. If Ask is nil,
	// candidates wait in the bucket.
	Ask func(ctx context.Context, addrs []string, leadership, standby string) error
	// Alive is called whenever the holder has shown that it is alive, by an answer or in the
	// bucket. It must not block. May be nil.
	Alive func()
	Log   *slog.Logger // may be nil

	name string // identifies this process among the standbys
	// Nonce of the next leadership. It is kept until that begins, because a late request of an
	// earlier attempt may still write it.
	nonce        string
	answered     event  // leadership that answered last
	unreached    event  // leadership, with its addresses, that could not be reached
	registered   event  // leadership for which this process last wrote STANDBY
	registration string // body of that STANDBY
	warned       string // leadership for which the log already has a warning
}

// event records when something last happened to a leadership.
type event struct {
	of string
	at time.Time
}

// within reports whether the event concerns the given leadership and is less than d old.
func (o event) within(of string, now time.Time, d time.Duration) bool {
	ago := now.Sub(o.at)
	return o.of == of && ago >= 0 && ago < d
}

// Lead implements objstore.Locker. If a live process holds the lease, it returns a
// *objstore.HeldError: at once if the holder answers, otherwise after a few polls. To keep waiting,
// call Lead again. The Leadership is a *Holder.
func (l *Locker) Lead(
	ctx context.Context, prefix string, lease time.Duration, force bool,
) (objstore.Leadership, error) {
	host, err := os.Hostname()
	if err != nil {
		host = "?"
	}
	if l.name == "" {
		l.name = l.Clock.Random(8)
	}
	if l.nonce == "" {
		l.nonce = l.Clock.Random(8)
	}
	folder := strings.TrimSuffix(prefix, "/")
	h := &Holder{
		Locker:    l,
		key:       folder + "/LEASE",
		standby:   folder + "/STANDBY",
		lease:     lease,
		every:     max(lease/renewalsPerLease, 10*time.Millisecond),
		lost:      make(chan struct{}),
		stop:      make(chan struct{}),
		announced: make(chan []string, 1),
		waits:     map[string]time.Time{},
		heard:     map[string]time.Time{},
		rec: record{
			Owner: fmt.Sprintf("process %d on %s", os.Getpid(), host),
			Nonce: l.nonce,
			Since: l.Clock.Now().UTC(),
			Lease: lease.Milliseconds(),
		},
	}
	if err := h.acquire(ctx, force); err != nil {
		if held := (*objstore.HeldError)(nil); errors.As(err, &held) && l.Alive != nil {
			l.Alive()
		}
		return nil, err
	}
	l.nonce = ""
	h.wg.Go(h.run)
	return h, nil
}

// Leader returns the process that holds the lease of a job. A holder that nobody waits for renews its lease
// rarely, so it may have ended long ago.
func Leader(ctx context.Context, b objstore.Bucket, prefix string) (objstore.Leader, error) {
	body, _, err := b.Get(ctx, strings.TrimSuffix(prefix, "/")+"/LEASE")
	if errors.Is(err, objstore.ErrNotFound) {
		return objstore.Leader{}, nil
	}
	if err != nil {
		return objstore.Leader{}, fmt.Errorf("read the lease: %w", err)
	}
	var r record
	if err := json.Unmarshal(body, &r); err != nil {
		return objstore.Leader{}, base.WithKind(base.Corrupt, fmt.Errorf("read the lease: %w", err))
	}
	if r.Free {
		return objstore.Leader{}, nil
	}
	return objstore.Leader{Owner: r.Owner, Addrs: r.Addrs}, nil
}

// read returns the content and version of LEASE. A missing LEASE is free and has version Absent.
func (h *Holder) read(ctx context.Context) (record, objstore.Version, error) {
	var r record
	body, v, err := h.Bucket.Get(ctx, h.key)
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return r, "", fmt.Errorf("read the lease: %w", err)
	}
	h.reachedBucket()
	if err != nil {
		return record{Free: true}, objstore.Absent, nil
	}
	if json.Unmarshal(body, &r) != nil {
		r = record{Owner: "a process whose lease is unreadable", Nonce: string(v), Every: h.every.Milliseconds()}
	}
	return r, v, nil
}

// renew writes the lease if it is still at the version that this process saw last.
func (h *Holder) renew(ctx context.Context, every time.Duration) error {
	h.rec.Renewed++
	h.rec.Every = every.Milliseconds()
	body, err := json.Marshal(h.rec)
	if err != nil {
		return fmt.Errorf("encode the lease: %w", err)
	}
	v, err := h.Bucket.PutIf(ctx, h.key, body, h.version)
	switch {
	case err == nil:
		h.version = v
		h.reachedBucket()
		return nil
	case errors.Is(err, objstore.ErrPrecondition), base.KindOf(err) == base.Invalid:
		return fmt.Errorf("take the lease: %w", err)
	}
	// The error leaves the effect unknown, so the object decides. If it has this nonce and this
	// count, the write took effect.
	now, at, readErr := h.read(ctx)
	if readErr != nil {
		return errors.Join(fmt.Errorf("take the lease: %w", err), readErr)
	}
	if now.Nonce == h.rec.Nonce {
		h.version = at
		if now.Renewed == h.rec.Renewed {
			return nil
		}
	}
	if at == h.version {
		return fmt.Errorf("take the lease: %w", err)
	}
	return fmt.Errorf("take the lease: %w", objstore.ErrPrecondition)
}
