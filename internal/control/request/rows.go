package request

import (
	"slices"

	"github.com/sabot-stream/sabot/connectors"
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
