// Package repair passes one-time flags to a job through its bucket, for deployments that have no
// command line of their own, such as a Lambda function.
//
// The object REPAIR holds the latest request. A start that carries it out stores its id in the first
// manifest that it commits, so the request takes effect exactly once, whatever crashes. The object stays
// until the next request replaces it, because buckets cannot delete conditionally.
package repair

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
)

// Request asks the next start to act as if it had some flags, which mean the same as in run.Options.
type Request struct {
	ID string `json:"id"`
	// Run is the run to repair. It keeps an old request from discarding a later run, even if that
	// run has lost its manifest.
	Run string    `json:"run"`
	At  time.Time `json:"at"`

	Fresh          bool     `json:"fresh,omitempty"`
	Resnapshot     []string `json:"resnapshot,omitempty"`
	Rebuild        []string `json:"rebuild,omitempty"`
	Existing       string   `json:"existing_output,omitempty"`
	AllowStateLoss bool     `json:"allow_state_loss,omitempty"`
	// Confirmed means that the user has agreed to the deletion of published output.
	Confirmed bool `json:"confirmed,omitempty"`
}

// String returns the flags as on a command line, or "" if there are none.
func (r *Request) String() string {
	var flags []string
	if r.Fresh {
		flags = append(flags, "--fresh")
	}
	for _, source := range r.Resnapshot {
		flags = append(flags, "--resnapshot "+source)
	}
	for _, view := range r.Rebuild {
		flags = append(flags, "--rebuild "+view)
	}
	if r.Existing != "" {
		flags = append(flags, "--existing-output="+r.Existing)
	}
	if r.AllowStateLoss {
		flags = append(flags, "--allow-state-loss")
	}
	return strings.Join(flags, " ")
}

// IsPending reports whether a start from manifest must carry the request out. Both may be nil.
func (r *Request) IsPending(manifest *pb.Manifest) bool {
	return r != nil && manifest != nil && r.Run == manifest.Run && r.ID != manifest.Instance.GetLastRepair()
}

// Read returns the latest request, which may have been carried out, or nil.
func Read(ctx context.Context, store *checkpoint.Store) (*Request, error) {
	body, _, err := store.Bucket.Get(ctx, store.Paths.Repair())
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("look for a requested repair: %w", err)
	}
	var r Request
	if err := json.Unmarshal(body, &r); err != nil {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("the request in %s is damaged (%w): delete it with "+
			"sabot repair --cancel", store.Paths.Repair(), err))
	}
	return &r, nil
}

// Write replaces the latest request.
func Write(ctx context.Context, store *checkpoint.Store, r *Request) error {
	body, _ := json.Marshal(r) // it has only strings, booleans and a time
	if err := store.Bucket.Put(ctx, store.Paths.Repair(), body); err != nil {
		return fmt.Errorf("store the request: %w", err)
	}
	return nil
}
