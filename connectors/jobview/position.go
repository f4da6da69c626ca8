package jobview

import (
	"encoding/json"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/view"
)

// position is the JSON of a connectors.Position.
type position struct {
	view.Cursor
	// Unless Open is set, all tables of the reader have the rows of the checkpoint Whole.
	Open  bool   `json:"open,omitempty"`
	Whole uint64 `json:"whole,omitempty"`
	// SkipGap means that the user has accepted the gap that an append-only source has reported.
	SkipGap bool `json:"skip_gap,omitempty"`
	// Skipped counts the gaps in the view's history that such a source has passed over.
	Skipped int64 `json:"skipped,omitempty"`
	// Omitted is the last value that the reader has reported.
	Omitted view.Omitted `json:"omitted,omitzero"`
}

// abandonedLog is a view.Cursor.Log that no view has, so the follower reports a gap.
const abandonedLog = "abandoned"

func parsePosition(at connectors.Position) (p position, err error) {
	if at == "" {
		return position{Open: true}, nil // the first copy is a transaction
	}
	if err := json.Unmarshal([]byte(at), &p); err != nil {
		return p, invalid("%q is not a position in a view: %v", at, err)
	}
	return p, nil
}

func (p position) encode() connectors.Position {
	encoded, _ := json.Marshal(p) // it has only strings, numbers and booleans
	return connectors.Position(encoded)
}
