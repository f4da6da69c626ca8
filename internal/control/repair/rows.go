package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
)

// maxKeyBytes bounds the keys of a request, which become part of every manifest until they are
// repaired.
const maxKeyBytes = 4 << 20

// Rows asks the job to read some rows of a mirrored table again.
type Rows struct {
	Source string     `json:"source"`         // the name of the node that copies the table
	Key    []string   `json:"key"`            // the columns of its key
	Keys   [][]string `json:"keys,omitempty"` // as for connectors.Capture.Repair; none: all rows
}

// HasOnlyRows reports whether the request asks for rows, and has no flags. A running job carries
// such a request out by itself.
func (r *Request) HasOnlyRows() bool { return len(r.Rows) > 0 && len(r.flags()) == 0 }

// Normalize merges the requests for the same table, and asks for all rows instead of too many or
// malformed keys.
func Normalize(requests []Rows) (merged []Rows) {
	index := map[string]int{}
	for _, r := range requests {
		i, ok := index[r.Source]
		switch {
		case !ok:
			index[r.Source], merged = len(merged), append(merged, r)
		case len(r.Keys) == 0 || len(merged[i].Keys) == 0 || !slices.Equal(r.Key, merged[i].Key):
			merged[i].Keys = nil
		default:
			keys := slices.Concat(merged[i].Keys, r.Keys)
			slices.SortFunc(keys, slices.Compare)
			merged[i].Keys = slices.CompactFunc(keys, slices.Equal)
		}
	}
	total := 0
	for i, r := range merged {
		size, isValid := 0, len(r.Keys) <= connectors.MaxRepairKeys
		for _, key := range r.Keys {
			isValid = isValid && len(key) == len(r.Key)
			for _, value := range key {
				size += len(value) + len(`"",`)
			}
		}
		if isValid && total+size <= maxKeyBytes {
			total += size
		} else {
			merged[i].Keys = nil
		}
	}
	return merged
}

// AddRows requests rows in addition to those that are pending. It refuses to replace pending flags.
func AddRows(ctx context.Context, store *checkpoint.Store, rows []Rows) error {
	const maxAttempts = 10
	for attempt := 1; ; attempt++ {
		was, version, err := read(ctx, store)
		if err != nil {
			return err
		}
		manifest, _, err := store.ReadBare(ctx)
		if err != nil {
			return err
		}
		r := Request{ID: store.Clock.Random(8), Run: manifest.Run, At: store.Clock.Now().UTC().Truncate(time.Second)}
		if was.IsPending(manifest) {
			if !was.HasOnlyRows() {
				return base.WithKind(base.Invalid, fmt.Errorf("another repair is pending (%s): restart the job, or "+
					"withdraw it with sabot repair --cancel", was))
			}
			r.Rows = was.Rows
		}
		r.Rows = Normalize(slices.Concat(r.Rows, rows))
		if _, err = store.Bucket.PutIf(ctx, store.Paths.Repair(), r.encode(), version); err == nil {
			return nil
		}
		isRace := errors.Is(err, objstore.ErrPrecondition) || errors.Is(err, objstore.ErrConflict)
		if !isRace || attempt == maxAttempts {
			return fmt.Errorf("store the request: %w", err)
		}
	}
}
