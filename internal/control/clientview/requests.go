package clientview

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstore"
)

const (
	// MaxOutcomes is the number of outcomes that a plan keeps.
	MaxOutcomes = 100
	// maxPending is below MaxOutcomes, so that a client has time to find its outcome.
	maxPending     = 50
	maxObjectBytes = 8 << 20
	maxIDBytes     = 64
)

// ErrFull means that a job has too many pending requests to take another one.
var ErrFull = errors.New("too many statements wait for the job: start it, or wait until it has applied them")

// Request is one edit: a statement, or the statements of a transaction.
type Request struct {
	Number     uint64      `json:"number"`
	ID         string      `json:"id"` // random
	Statements []Statement `json:"statements"`
	// AllowStateLoss permits an edit that may lose input.
	AllowStateLoss bool `json:"allow_state_loss,omitempty"`
}

// Statement is the text of one statement, without a semicolon.
type Statement struct {
	Text    string `json:"text"`
	Zone    string `json:"zone,omitempty"`    // as in plan.Client
	Follows string `json:"follows,omitempty"` // likewise
}

// Read returns the requests in a job's object, including the settled ones. A damaged or oversized object has none.
func Read(ctx context.Context, store *checkpoint.Store) ([]Request, error) {
	all, _, err := read(ctx, store)
	return all, err
}

func read(ctx context.Context, store *checkpoint.Store) (all []Request, _ objstore.Version, _ error) {
	key := store.Paths.Requests()
	for {
		// Get would read an object of any size.
		size, version, err := store.Bucket.Stat(ctx, key)
		if errors.Is(err, objstore.ErrNotFound) {
			return nil, objstore.Absent, nil
		}
		var body []byte
		if err == nil && size > 0 && size <= maxObjectBytes {
			body, err = store.Bucket.GetRangeIf(ctx, key, 0, size, version)
		}
		switch {
		case errors.Is(err, objstore.ErrPrecondition), errors.Is(err, objstore.ErrNotFound):
			continue // a server has just replaced it
		case err != nil:
			return nil, version, fmt.Errorf("read the requests of clients: %w", err)
		case json.Unmarshal(body, &all) != nil:
			return nil, version, nil // the next request overwrites it
		}
		return all, version, nil
	}
}

// Pending returns the requests that follow the last one that a manifest has settled. The manifest may be nil.
func Pending(all []Request, manifest *pb.Manifest) (pending []Request) {
	next := manifest.GetInstance().GetLastRequest() + 1
	for _, r := range all {
		isRepeated := slices.ContainsFunc(pending, func(other Request) bool { return other.ID == r.ID })
		isValid := r.ID != "" && len(r.ID) <= maxIDBytes && !isRepeated
		if manifest != nil && r.Number == next && isValid && len(pending) < maxPending {
			pending = append(pending, r)
			next++
		}
	}
	return pending
}

// Submit appends a request to the object of a job that exists, and returns it with its number and id. It also
// removes the settled requests. If it fails for any reason but ErrFull, the request may take effect all the same.
// newest must return a manifest that it has read during the call.
func Submit(ctx context.Context, store *checkpoint.Store, newest func(context.Context) (*pb.Manifest, error),
	r Request) (Request, error) {
	r.ID = rand.Text()
	for attempt := 0; ; attempt++ {
		// The object comes first. The manifest has then settled all requests that another server has removed.
		all, version, err := read(ctx, store)
		if err != nil {
			return r, err
		}
		manifest, err := newest(ctx)
		if err != nil {
			return r, err
		}
		pending := Pending(all, manifest)
		if attempt > 0 && isKnown(r.ID, pending, manifest) { // only the response to the last attempt was lost
			return r, nil
		}
		r.Number = manifest.Instance.GetLastRequest() + uint64(len(pending)) + 1
		body, _ := json.Marshal(append(pending, r)) // it has only strings, numbers and booleans
		if len(pending) == maxPending || len(body) > maxObjectBytes {
			return r, ErrFull
		}
		_, err = store.Bucket.PutIf(ctx, store.Paths.Requests(), body, version)
		if err == nil {
			return r, nil
		}
		isTransient := base.KindOf(err) == base.Retry && attempt < maxTransientAttempts
		if !errors.Is(err, objstore.ErrPrecondition) && !isTransient {
			return r, fmt.Errorf("store the request: %w", err)
		}
		if err := store.Clock.Sleep(ctx, min(time.Duration(attempt)*5*time.Millisecond, time.Second)); err != nil {
			return r, err
		}
	}
}

// maxTransientAttempts bounds the attempts of Submit during an outage of the bucket.
const maxTransientAttempts = 10

// isKnown reports whether a request is pending or settled.
func isKnown(id string, pending []Request, manifest *pb.Manifest) bool {
	if slices.ContainsFunc(pending, func(r Request) bool { return r.ID == id }) {
		return true
	}
	var p plan.Plan
	return json.Unmarshal(manifest.Plan, &p) == nil && p.OutcomeOf(id) != nil
}
