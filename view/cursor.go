package view

import (
	"fmt"
	"hash/crc32"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Cursor describes the rows of a view that a Follower has delivered. The zero value stands for
// none. It may be stored as JSON.
//
// The rows are those that the view had at Checkpoint, with the first Applied rows of its next
// changes. During a copy, that holds only up to Key, in the order of the stored keys.
type Cursor struct {
	// Log identifies a log of the view. A restore, a fresh start or a new definition begins
	// another.
	Log        string `json:"log,omitempty"`
	Checkpoint uint64 `json:"checkpoint,omitempty"`
	Applied    int64  `json:"applied,omitempty"`

	Copying bool   `json:"copying,omitempty"`
	Key     []byte `json:"key,omitempty"`    // the last one that was copied; nil: none
	Copies  int64  `json:"copies,omitempty"` // how many copies of that row were delivered; 0: all
}

// isEmpty reports whether no row has been delivered, and no checkpoint completed.
func (c Cursor) isEmpty() bool { return c.Log == "" || (c.Copying && c.Key == nil) }

// logID also depends on the published columns: after an edit that swaps two names, the changes of a column
// no longer match the rows that were delivered.
func (m *Materialized) logID(l *pb.ViewLog) string {
	columns := crc32.Checksum(fmt.Appendf(nil, "%q", m.table.published.Published), castagnoli)
	return fmt.Sprintf("%s/%d/%s/%x", m.snap.manifest.Run, l.Term, l.Table, columns)
}

// cursorAtEnd returns the cursor of a follower that has the view's current rows.
func (m *Materialized) cursorAtEnd(l *pb.ViewLog) Cursor {
	last, _ := checkpoint.LastChange(l)
	return Cursor{Log: m.logID(l), Checkpoint: last}
}

// LastChange returns the cursor of a follower that has the view's current rows, and the time at
// which these were committed. If the view is being built, the error is of kind Retry.
func (m *Materialized) LastChange() (Cursor, time.Time, error) {
	l, err := m.log()
	if err != nil {
		return Cursor{}, time.Time{}, err
	}
	_, committedUs := checkpoint.LastChange(l)
	return m.cursorAtEnd(l), time.UnixMicro(committedUs), nil
}

// Gap is the reason why a follower cannot continue from its cursor.
type Gap uint8

// The gaps.
const (
	NoGap    Gap = iota
	Unlogged     // the view has changed, and has no history
	Expired      // the history no longer has the next changes
	Replaced     // the job was restored or started afresh, or the view was redefined
	// Interrupted means that a copy had stopped between the duplicates of a row, some of which are
	// gone.
	Interrupted
)

// String completes a sentence that begins with the name of a view.
func (g Gap) String() string {
	return [...]string{
		NoGap:       "continues",
		Unlogged:    "has changed, and has no history",
		Expired:     "has changes that have left its history",
		Replaced:    "has been redefined, or its job has been restored or started afresh",
		Interrupted: "has lost duplicates of a row while they were copied",
	}[g]
}

// gapAfter returns what keeps a follower from continuing after a cursor.
func (m *Materialized) gapAfter(c Cursor, l *pb.ViewLog) Gap {
	switch {
	// A cursor is ahead if someone has put an old copy of the bucket in its place.
	case c.Log != m.logID(l), c.Checkpoint > checkpoint.WholeEpoch(m.snap.manifest):
		return Replaced
	case c.Checkpoint >= l.Since:
		return NoGap
	case m.History() == 0:
		return Unlogged
	}
	return Expired
}
