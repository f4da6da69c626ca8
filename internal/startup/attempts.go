package startup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/control/clientview"
	"github.com/sabot-stream/sabot/objstore"
)

// maxAttempts is the number of processes that may die while they compile a request, before it is refused.
const maxAttempts = 3

// attempts is the body of the object ATTEMPTS.
type attempts struct {
	Request string `json:"request"`
	Count   int    `json:"count"`
}

// CountAttempt records that a new process is about to compile the oldest pending request, and returns the flags
// for its start. A statement that exhausts the memory or the stack ends the process before it can commit a
// refusal, and would otherwise do so at every start.
//
// If the start fails, and the process thus has survived, the caller must call forget.
func CountAttempt(ctx context.Context, env *Env, flags Flags, last *pb.Manifest) (_ Flags, forget func()) {
	pending := clientview.Pending(flags.Requests, last)
	if len(pending) == 0 {
		return flags, func() {}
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
	flags.oneRequest = earlier.Count > 0 // a later request may have been the cause
	if earlier.Count >= maxAttempts {
		flags = flags.refusing(earlier.Request, refusalOf(sqlstate.OutOfMemory, fmt.Sprintf("%d processes have ended "+
			"while they compiled this statement, perhaps because they ran out of memory", earlier.Count)))
	}
	return flags, func() { _ = bucket.Delete(ctx, key) } // at worst, the request is refused
}

// CheckRequests returns connectors.ErrReplan if clients have made requests that a manifest has not settled.
func CheckRequests(ctx context.Context, env *Env, manifest *pb.Manifest) error {
	if len(clientview.Pending(readRequests(ctx, env), manifest)) > 0 {
		return connectors.ErrReplan
	}
	return nil
}

// readRequests returns Flags.Requests. If the job cannot read them, it continues without them.
func readRequests(ctx context.Context, env *Env) []clientview.Request {
	if !env.Job.Outline.TakesRequests() {
		return nil
	}
	requests, err := clientview.Read(ctx, env.Store)
	if err != nil && ctx.Err() == nil {
		env.Log.Warn("could not look for new client views", "key", env.Store.Paths.Requests(), "error", err)
	}
	return requests
}
