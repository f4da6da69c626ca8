package startup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/objstore"
)

// ReadStart is like ReadManifest, but also adds the requests in the bucket to an attempt.
func ReadStart(ctx context.Context, env *Env, flags Flags, a Attempt) (checkpoint.Head, Attempt, error) {
	var ownerErr error
	var reading sync.WaitGroup
	if !flags.Drain { // a drain must finish the run as it is
		reading.Go(func() { a.ofOwner, ownerErr = request.Owner.Read(ctx, env.Store) })
		reading.Go(func() { a.ofClients = readOrWarn(ctx, env, request.Clients) })
	}
	intent := Intent{Flags: flags, Action: a.Own}
	head, err := ReadManifest(ctx, env, intent)
	reading.Wait()
	if err == nil {
		return head, a, ownerErr
	}
	// A request to start over can do without an intact manifest.
	startsOver := func(r request.Request) bool { return r.StartOver }
	if objstore.IsTransient(err) || !slices.ContainsFunc(a.ofOwner, startsOver) {
		return head, a, err
	}
	intent.StartOver = true
	standIn, standInErr := ReadManifest(ctx, env, intent)
	if standInErr != nil || !slices.ContainsFunc(request.Owner.Pending(a.ofOwner, standIn.Manifest), startsOver) {
		return head, a, err
	}
	a.unreadable = err
	return standIn, a, nil
}

// OwnerLog returns the owner's log as ReadStart has read it, even if the manifest was unreadable.
// The caller of Begin must first settle any removal in it.
func (a Attempt) OwnerLog() []request.Request { return a.ofOwner }

// readOrWarn returns the requests in a log. If the job cannot read them, it continues without them.
func readOrWarn(ctx context.Context, env *Env, log request.Log) []request.Request {
	if log == request.Clients && !env.Job.Outline.TakesRequests() {
		return nil
	}
	all, err := log.Read(ctx, env.Store)
	if err != nil && ctx.Err() == nil {
		env.Log.Warn("could not look for new requests", "key", log.Key(env.Store.Paths), "error", err)
	}
	return all
}

// slowCheck is the time after which the author of a request may have given up on it.
const slowCheck = time.Second

// canceledRequest is the error of an edit whose request was canceled while it was being checked.
type canceledRequest struct{ id string }

func (canceledRequest) Error() string { return "a client has canceled its statement" }

// checkNotCanceled reads the clients' log again if a source has kept an edit waiting since began. A DROP
// cannot be undone, so it must not take effect long after its client was told of a timeout.
func checkNotCanceled(ctx context.Context, env *Env, e clientEdit, began time.Time) error {
	if e.applied == nil || env.Clock.Now().Sub(began) < slowCheck {
		return nil
	}
	for _, later := range readOrWarn(ctx, env, request.Clients) {
		if slices.ContainsFunc(e.applied, func(r request.Request) bool { return r.ID == later.Cancel }) {
			return canceledRequest{later.Cancel}
		}
	}
	return nil
}

// maxAttempts is the number of processes that may die while they compile a request, before it is
// refused.
const maxAttempts = 3

// attempts is the body of the object ATTEMPTS.
type attempts struct {
	Request string `json:"request"`
	Count   int    `json:"count"`
}

// countAttempt records that a new process is about to compile the oldest pending request, and
// returns the attempt to make. A statement that exhausts the memory or the stack ends the process
// before it can commit a refusal, and would otherwise do so at every start.
//
// If the start fails, and the process thus has survived, the caller must call forget.
func countAttempt(ctx context.Context, env *Env, a Attempt, last *pb.Manifest) (_ Attempt, forget func()) {
	pending := request.Clients.Pending(a.ofClients, last)
	if len(pending) == 0 {
		return a, func() {}
	}
	bucket, key := env.Store.Bucket, env.Store.Paths.Attempts()
	var earlier attempts
	body, _, err := bucket.Get(ctx, key)
	if err != nil || json.Unmarshal(body, &earlier) != nil || earlier.Request != pending[0].ID {
		earlier = attempts{Request: pending[0].ID}
	}
	if err == nil || errors.Is(err, objstore.ErrNotFound) {
		body, _ = json.Marshal(attempts{earlier.Request, earlier.Count + 1}) // a string and a number
		err = bucket.Put(ctx, key, body)
	}
	if err != nil {
		env.Log.Warn("could not count the attempt to apply a client's request", "error", err)
	}
	a.oneRequest = earlier.Count > 0 // a later request may have been the cause
	if earlier.Count >= maxAttempts {
		a = a.refusing(earlier.Request, refusalOf(sqlstate.OutOfMemory, fmt.Sprintf("%d processes have ended "+
			"while they compiled this statement, perhaps because they ran out of memory", earlier.Count)))
	}
	return a, func() { _ = bucket.Delete(ctx, key) } // at worst, the request is refused
}
