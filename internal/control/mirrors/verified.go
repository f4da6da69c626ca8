package mirrors

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/objstore"
)

// Verification is the result of the last comparison of a table with its destination.
type Verification struct {
	At time.Time `json:"at,omitzero"` // when it ended
	// EqualAt is the beginning of the last comparison that found no difference. It is zero if there
	// has been none.
	EqualAt   time.Time `json:"equal_at,omitzero"`
	Differing int       `json:"rows_differing,omitempty"`
	Repairing bool      `json:"repairing,omitempty"` // the job has been asked to repair those rows
	Problem   string    `json:"problem,omitempty"`   // why it came to no conclusion
	// Unrepaired counts the rows that still differed after the job's last repair. It is zero once
	// the table is equal.
	Unrepaired int `json:"rows_unrepaired,omitempty"`
}

// Verified is the content of the object VERIFIED. It is outside the manifest, because sabot verify
// writes it too. Losing it only makes the tables due again.
type Verified struct {
	Run    string              `json:"run"`
	Tables map[string]Progress `json:"tables"` // by the name of the source
	// Paid has the time until which each mirror has used up its rate.
	Paid map[string]time.Time `json:"paid"`
}

// Progress is the record of a table.
type Progress struct {
	Verification
	Pass *Pass `json:"pass,omitempty"` // nil unless continuous verification is under way
}

// Pass is a comparison of a table in several steps.
type Pass struct {
	Began      time.Time `json:"began"`
	Stepped    time.Time `json:"stepped"`
	Definition string    `json:"definition"`      // as in plan.MirrorTable
	After      *string   `json:"after,omitempty"` // the key that the steps have reached
	Rows       int64     `json:"rows"`            // of a step
	Attempts   int       `json:"attempts"`        // at the next step
	Differing  int       `json:"rows_differing"`
	Repairs    bool      `json:"repairs"` // some have been requested
}

// SetPass records the progress of a table, and keeps its last result.
func (v *Verified) SetPass(source string, p Pass) {
	v.Tables[source] = Progress{v.Tables[source].Verification, &p}
}

// ReadVerified returns the record of a run. It is empty if the object is missing or damaged.
func ReadVerified(ctx context.Context, store *checkpoint.Store, run string) (*Verified, error) {
	v, _, err := readVerified(ctx, store, run)
	return v, err
}

func readVerified(ctx context.Context, store *checkpoint.Store, run string) (*Verified, objstore.Version, error) {
	body, version, err := store.Bucket.Get(ctx, store.Paths.Verified())
	if errors.Is(err, objstore.ErrNotFound) {
		version = objstore.Absent
	} else if err != nil {
		return nil, version, fmt.Errorf("read the results of verifications: %w", err)
	}
	var v Verified
	if json.Unmarshal(body, &v) != nil || v.Run != run || v.Tables == nil || v.Paid == nil {
		v = Verified{Run: run, Tables: map[string]Progress{}, Paid: map[string]time.Time{}}
	}
	return &v, version, nil
}

// UpdateVerified changes the record of a manifest's run, and returns it. It drops the tables that
// the manifest lacks. It calls change again if another process has written meanwhile.
func UpdateVerified(ctx context.Context, store *checkpoint.Store, manifest *pb.Manifest, change func(*Verified)) (
	*Verified, error) {
	const maxAttempts = 10
	sources := map[string]bool{}
	for _, s := range manifest.Sources {
		sources[s.Name] = true
	}
	for _, m := range Planned(manifest) {
		for _, view := range m.Views {
			sources[view.Source] = true
		}
	}
	for attempt := 1; ; attempt++ {
		v, version, err := readVerified(ctx, store, manifest.Run)
		if err != nil {
			return nil, err
		}
		maps.DeleteFunc(v.Tables, func(source string, _ Progress) bool { return !sources[source] })
		change(v)
		body, err := json.Marshal(v)
		if err == nil {
			_, err = store.Bucket.PutIf(ctx, store.Paths.Verified(), body, version)
		}
		if err == nil {
			return v, nil
		}
		isRace := errors.Is(err, objstore.ErrPrecondition) || errors.Is(err, objstore.ErrConflict)
		if !isRace || attempt == maxAttempts {
			return nil, fmt.Errorf("store the results of verifications: %w", err)
		}
	}
}

// WithVerifications returns the mirrors of a run with the results of their tables. It does not
// modify all, and returns it if the bucket cannot be read.
func WithVerifications(ctx context.Context, store *checkpoint.Store, run string, all []Mirror) []Mirror {
	if len(all) == 0 {
		return all
	}
	v, err := ReadVerified(ctx, store, run)
	if err != nil {
		return all
	}
	all = slices.Clone(all)
	for i := range all {
		all[i].Tables = slices.Clone(all[i].Tables)
		for k, t := range all[i].Tables {
			if p := v.Tables[t.Source]; !p.At.IsZero() {
				all[i].Tables[k].Verified = &p.Verification
			}
		}
		slices.SortStableFunc(all[i].Tables, byUrgency)
	}
	return all
}
