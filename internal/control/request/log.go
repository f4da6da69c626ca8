package request

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstore"
)

const (
	// maxPending is below maxOutcomes, so that a sender has time to find its outcome.
	maxPending     = 50
	maxObjectBytes = 8 << 20
	maxIDBytes     = 64
	// maxTransientAttempts bounds the attempts to write a log during an outage of the bucket.
	maxTransientAttempts = 10
)

// ErrFull means that a job has too many pending requests to take another one.
var ErrFull = errors.New("too many requests wait for the job: start it, or wait until it has applied them")

// Log selects one of the two logs of a job. The permissions of the bucket decide who may write it.
type Log int

// The logs of a job.
const (
	Clients Log = iota // _requests/JOB
	Owner              // JOB/REQUESTS
)

// Key returns the key of the log's object.
func (l Log) Key(paths checkpoint.Paths) string {
	if l == Owner {
		return paths.OwnerRequests()
	}
	return paths.Requests()
}

// Check returns the reason why the log may not carry a request, or nil.
func (l Log) Check(r Request) *plan.Refusal {
	state := string(sqlstate.InsufficientPrivilege)
	switch {
	case l == Clients && (r.IsRepair() || r.Existing != ""):
		return &plan.Refusal{State: state, Message: "permission denied: only the owner of a job can request a repair"}
	case l == Owner && (len(r.Statements) > 0 || r.Cancel != ""):
		return &plan.Refusal{State: state, Message: "a repair cannot contain statements"}
	}
	return nil
}

// Read returns the requests in the log, which may be settled. A damaged or oversized log has none.
func (l Log) Read(ctx context.Context, store *checkpoint.Store) ([]Request, error) {
	all, _, err := l.read(ctx, store)
	return all, err
}

// IsDamaged reports whether the log exists, but cannot be decoded.
func (l Log) IsDamaged(ctx context.Context, store *checkpoint.Store) bool {
	all, version, err := l.read(ctx, store)
	return err == nil && all == nil && version != objstore.Absent
}

func (l Log) read(ctx context.Context, store *checkpoint.Store) (all []Request, _ objstore.Version, _ error) {
	body, version, err := l.get(ctx, store)
	switch {
	case errors.Is(err, objstore.ErrNotFound):
		return nil, objstore.Absent, nil
	case err != nil:
		return nil, version, fmt.Errorf("read the job's requests: %w", err)
	case json.Unmarshal(body, &all) != nil:
		return nil, version, nil // the next request overwrites it
	}
	return all, version, nil
}

func (l Log) get(ctx context.Context, store *checkpoint.Store) ([]byte, objstore.Version, error) {
	key := l.Key(store.Paths)
	if l == Owner {
		return store.Bucket.Get(ctx, key)
	}
	for { // A client may have written an object of any size.
		size, version, err := store.Bucket.Stat(ctx, key)
		if err != nil || size == 0 || size > maxObjectBytes {
			return nil, version, err
		}
		body, err := store.Bucket.GetRangeIf(ctx, key, 0, size, version)
		wasReplaced := errors.Is(err, objstore.ErrPrecondition) || errors.Is(err, objstore.ErrNotFound)
		if !wasReplaced {
			return body, version, err
		}
	}
}

// Pending returns the requests that a manifest has not settled, in order. If the manifest is nil,
// there are none.
func (l Log) Pending(all []Request, manifest *pb.Manifest) []Request {
	return slices.DeleteFunc(l.tail(all, manifest), func(r Request) bool { return l.IsSettled(manifest, r) })
}

// tail returns the oldest pending request, and the requests that continue its sequence.
func (l Log) tail(all []Request, manifest *pb.Manifest) (tail []Request) {
	if manifest == nil {
		return nil
	}
	next := *l.in(manifest.Instance).last + 1
	for _, r := range all {
		isValid := r.ID != "" && len(r.ID) <= maxIDBytes && !contains(tail, r.ID)
		if r.Number == next && isValid && len(tail) < maxPending {
			tail = append(tail, r)
			next++
		}
	}
	return tail
}

func contains(all []Request, id string) bool {
	return slices.ContainsFunc(all, func(r Request) bool { return r.ID == id })
}

// ReadManifest returns a manifest that it has read during the call. It may be bare.
type ReadManifest func(context.Context) (*pb.Manifest, error)

// Submit appends a request to the log of a job that exists, and returns it with its number and id.
// If it fails for any reason but ErrFull, the request may take effect all the same.
func (l Log) Submit(ctx context.Context, store *checkpoint.Store, newest ReadManifest, r Request) (Request, error) {
	r.ID = rand.Text()
	if !r.Remove {
		newest = unlessRemoving(newest)
	}
	err := l.update(ctx, store, newest, func(tail []Request, manifest *pb.Manifest) []Request {
		if contains(tail, r.ID) || l.OutcomeOf(manifest, r.ID) != nil {
			return nil // Only the response to the previous write was lost.
		}
		r.Number = *l.in(manifest.Instance).last + uint64(len(tail)) + 1
		return append(tail, r)
	})
	return r, err
}

// Withdraw empties the pending requests. They keep their numbers, because a start may have read
// them already. Such a start still carries them out.
func (l Log) Withdraw(ctx context.Context, store *checkpoint.Store, newest ReadManifest) error {
	return l.update(ctx, store, unlessRemoving(newest), func(tail []Request, _ *pb.Manifest) []Request {
		for i, r := range tail {
			tail[i] = Request{Number: r.Number, ID: r.ID}
		}
		return tail
	})
}

// unlessRemoving fails once the job's removal has begun. A write to the log could then drop the
// removal, which must stay as a tombstone.
func unlessRemoving(newest ReadManifest) ReadManifest {
	return func(ctx context.Context) (*pb.Manifest, error) {
		manifest, err := newest(ctx)
		if manifest.GetInstance().GetRemoving() {
			return nil, base.WithKind(base.Invalid, errors.New("the job is being removed. Complete that with sabot rm"))
		}
		return manifest, err
	}
}

// update replaces the log with the result of change, unless that is nil. change must be idempotent,
// because it is called again after a write whose effect is unknown.
func (l Log) update(ctx context.Context, store *checkpoint.Store, newest ReadManifest,
	change func(tail []Request, manifest *pb.Manifest) []Request) error {
	failures := 0 // Lost races do not count, because each means that another sender has succeeded.
	for attempt := 0; ; attempt++ {
		// Read the log first. The manifest has then settled all requests that others have removed.
		all, version, err := l.read(ctx, store)
		if err != nil {
			return err
		}
		manifest, err := newest(ctx)
		if err != nil {
			return err
		}
		next := change(l.tail(all, manifest), manifest)
		if next == nil {
			return nil
		}
		body, _ := json.Marshal(next) // it has only strings, numbers and booleans
		if len(next) > maxPending || len(body) > maxObjectBytes {
			return ErrFull
		}
		_, err = store.Bucket.PutIf(ctx, l.Key(store.Paths), body, version)
		if err == nil {
			return nil
		}
		if objstore.IsTransient(err) && failures < maxTransientAttempts {
			failures++
		} else if !errors.Is(err, objstore.ErrPrecondition) {
			return fmt.Errorf("store the request: %w", err)
		}
		if err := store.Clock.Sleep(ctx, min(time.Duration(attempt)*5*time.Millisecond, time.Second)); err != nil {
			return err
		}
	}
}
