// Package repair passes one-time flags to a job through its bucket, for deployments that have no
// command line of their own, such as a Lambda function. It also passes the rows that a verification
// has found to differ.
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

	"github.com/dustin/go-humanize/english"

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

	Rows []Rows `json:"rows,omitempty"`
}

// String returns the flags as on a command line, or else describes the rows. It is "" for an empty
// request.
func (r *Request) String() string {
	if !r.HasOnlyRows() {
		return strings.Join(r.flags(), " ")
	}
	if len(r.Rows) > 1 {
		return fmt.Sprintf("reading rows of %d mirrored tables again", len(r.Rows))
	} else if keys := r.Rows[0].Keys; len(keys) > 0 {
		return fmt.Sprintf("reading %s of %q again", english.Plural(len(keys), "row", ""), r.Rows[0].Source)
	}
	return fmt.Sprintf("copying %q again", r.Rows[0].Source)
}

func (r *Request) flags() (flags []string) {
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
	return flags
}

// IsPending reports whether a start from manifest must carry the request out. Both may be nil.
func (r *Request) IsPending(manifest *pb.Manifest) bool {
	return r != nil && manifest != nil && r.Run == manifest.Run && r.ID != manifest.Instance.GetLastRepair()
}

// Read returns the latest request, which may have been carried out, or nil.
func Read(ctx context.Context, store *checkpoint.Store) (*Request, error) {
	r, _, err := read(ctx, store)
	return r, err
}

func read(ctx context.Context, store *checkpoint.Store) (*Request, objstore.Version, error) {
	body, version, err := store.Bucket.Get(ctx, store.Paths.Repair())
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, objstore.Absent, nil
	}
	if err != nil {
		return nil, version, fmt.Errorf("look for a requested repair: %w", err)
	}
	var r Request
	if err := json.Unmarshal(body, &r); err != nil {
		return nil, version, base.WithKind(base.Invalid, fmt.Errorf("the request in %s is damaged (%w): "+
			"delete it with sabot repair --cancel", store.Paths.Repair(), err))
	}
	return &r, version, nil
}

// Write replaces the latest request.
func Write(ctx context.Context, store *checkpoint.Store, r *Request) error {
	if err := store.Bucket.Put(ctx, store.Paths.Repair(), r.encode()); err != nil {
		return fmt.Errorf("store the request: %w", err)
	}
	return nil
}

func (r *Request) encode() []byte {
	body, _ := json.Marshal(r) // it has only strings, booleans and a time
	return body
}
