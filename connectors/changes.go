package connectors

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/arrow/batch"
)

// Changes describes the rows of a chunk as changes of a table. Every Chunk of a changelog source
// has it. The zero value describes no rows.
type Changes struct {
	// Ops has the kind of each row's change. OpInsert and OpUpdate carry the new row, and OpDelete at least
	// its key. A key change is a delete followed by an insert, as is every update of a table without a key.
	// OpTruncate removes all rows, and its columns are null.
	Ops []string
	// Versions has the version of each change if the source has SourceCapabilities.Changes, and is
	// otherwise nil.
	Versions []ChangeVersion
	// CommitTimes has the time at which the database has committed each change, in microseconds
	// since 1970. It is 0 for the rows of a snapshot, and may end before Ops. See
	// CapturedTable.NeedsTimes.
	CommitTimes []int64
	// Through promises that all changes with an earlier commit time have been returned, including
	// this chunk. A chunk without rows may have it, as a heartbeat. It is 0 if unknown.
	Through int64
	// Gaps has the rows that lack some values, by index. A LogReader may use it only as its CapturedTable allows.
	Gaps map[int]Gaps
	// Presences covers at least the events of the chunk. It may be nil.
	Presences []ColumnPresence
}

// Gaps lists the values that a change does not have. They are null in its row.
type Gaps struct {
	// Omitted has the indices of the columns whose values an OpUpdate has left unchanged, and does not
	// repeat because they are large. The engine takes them from the previous row of the key.
	Omitted []int `json:"omitted,omitempty"`
	// Invalid describes the values that could not be read.
	Invalid []Invalid `json:"invalid,omitempty"`
}

// Invalid describes values of a changelog's row that could not be read.
type Invalid = batch.Invalid

// IsZero reports whether the change has all of its values.
func (g Gaps) IsZero() bool { return len(g.Omitted) == 0 && len(g.Invalid) == 0 }

// Len returns the number of rows.
func (c *Changes) Len() int { return len(c.Ops) }

// Add describes the next row, except for its version. It retains the slices of gaps.
func (c *Changes) Add(op string, gaps Gaps) {
	if !gaps.IsZero() {
		if c.Gaps == nil {
			c.Gaps = map[int]Gaps{}
		}
		c.Gaps[len(c.Ops)] = gaps
	}
	c.Ops = append(c.Ops, op)
}

// SetCommitTime records the commit time of the row that was added last.
func (c *Changes) SetCommitTime(micros int64) {
	c.CommitTimes = append(c.CommitTimes, make([]int64, len(c.Ops)-len(c.CommitTimes))...)
	c.CommitTimes[len(c.Ops)-1] = micros
}

// Truncate keeps only the first n rows.
func (c *Changes) Truncate(n int) {
	for row := n; row < len(c.Ops); row++ {
		delete(c.Gaps, row)
	}
	c.Ops, c.Versions = c.Ops[:min(n, len(c.Ops))], c.Versions[:min(n, len(c.Versions))]
	c.CommitTimes = c.CommitTimes[:min(n, len(c.CommitTimes))]
}

// ChangeVersion locates a change in its database's log. Unknown fields are zero.
type ChangeVersion struct {
	Flags    ChangeFlags
	Table    uint32    // hash of the table's qualified name
	Server   uint32    // hash of the server, if each server has its own positions
	Position [2]uint64 // log sequence number, with the most significant word first
	Millis   int64     // when the database made the change, since 1970
	Emitted  int64     // when the producer sent the event, in milliseconds on its own clock
}

// ChangeFlags are properties of a change. Their values are stored.
type ChangeFlags uint8

// The flags of a change.
const (
	// FromSnapshot marks a row that was read from the table rather than from the log.
	FromSnapshot ChangeFlags = 1 << iota
	// Redundant marks a delete without a position that normally repeats the preceding delete. It is
	// ignored for keys that may have had a delete with a position.
	Redundant
	// WasDeleted marks the stored version of such a key. Only the engine sets it.
	WasDeleted
	// Replayed marks a truncation that the job has applied before. Only the engine sets it.
	Replayed
)

// HasPosition reports whether the position is known.
func (v ChangeVersion) HasPosition() bool { return v.Position != [2]uint64{} }

// Precedes reports whether v is certainly older than w. If in doubt, it returns false: a replay
// ends with the newest change anyway, whereas a skipped change is lost.
//
// An event that seems older but was emitted later is in doubt. It is either a replay, or comes from a
// server that has taken over with lower positions and a clock that is behind.
func (v ChangeVersion) Precedes(w ChangeVersion) bool { return v.SeemsOlder(w) && !v.emittedAfter(w) }

func (v ChangeVersion) emittedAfter(w ChangeVersion) bool {
	return w.Emitted != 0 && v.Emitted > w.Emitted
}

// SeemsOlder reports whether v is older than w according to both the database's log and its clock.
//
// Positions start over if a database is restored, migrated or switched to another server, which shows
// as a lower position at a later time. So does a transaction that began before a snapshot and
// committed after it.
func (v ChangeVersion) SeemsOlder(w ChangeVersion) bool {
	if v.Flags&FromSnapshot == 0 && w.Flags&FromSnapshot != 0 {
		return v.precedes(w, -lockWait)
	}
	return v.precedes(w, 0)
}

// lockWait is the time in milliseconds that may pass between a change's time and its place in the log.
const lockWait = int64(time.Minute / time.Millisecond)

func (v ChangeVersion) precedes(w ChangeVersion, tolerance int64) bool {
	otherServer := v.Server != w.Server && v.Server != 0 && w.Server != 0
	if !v.HasPosition() || v.Table != w.Table || otherServer {
		return false
	}
	return slices.Compare(v.Position[:], w.Position[:]) < 0 && v.Millis <= w.Millis+tolerance
}

// precedesAcrossKeys is SeemsOlder for a change and a truncation, which no replay puts in order. MySQL,
// which names its servers, reports when a statement began, so its times do not follow its log exactly.
func (v ChangeVersion) precedesAcrossKeys(w ChangeVersion) bool {
	if v.Server != 0 && w.Server != 0 && (v.Flags|w.Flags)&FromSnapshot == 0 {
		return v.precedes(w, lockWait)
	}
	return v.SeemsOlder(w)
}

// Survives reports whether a row that was written at v is unaffected by a truncation.
func (v ChangeVersion) Survives(truncation ChangeVersion) bool {
	if v.Table != truncation.Table {
		return v.Table != 0 && truncation.Table != 0
	}
	v.Flags = 0 // a truncation locks the table, so it cannot overlap a snapshot
	switch {
	case truncation.emittedAfter(v) && truncation.Flags&Replayed == 0:
		// Whatever the positions say, which may come from a new server. If the truncation is older after
		// all, the producer is replaying its log, and will send the row again.
		return false
	case v.HasPosition() && truncation.precedesAcrossKeys(v):
		return true
	case truncation.HasPosition() && v.emittedAfter(truncation):
		return true // if the change was replayed, so is the truncation
	case v.precedesAcrossKeys(truncation):
		return false
	}
	// The positions are missing, or belong to different histories.
	return truncation.HasPosition() && v.Millis > truncation.Millis
}

// Append appends the encoding of v, which is one uvarint per field.
func (v ChangeVersion) Append(dst []byte) []byte {
	for _, x := range [...]uint64{
		uint64(v.Flags), uint64(v.Table), uint64(v.Server), v.Position[0], v.Position[1], uint64(v.Millis),
		uint64(v.Emitted),
	} {
		dst = binary.AppendUvarint(dst, x)
	}
	return dst
}

// ParseChangeVersion decodes the version at the start of b. Missing fields are zero.
func ParseChangeVersion(b []byte) (v ChangeVersion, rest []byte) {
	next := func() uint64 {
		x, n := binary.Uvarint(b)
		b = b[max(n, 0):]
		return x
	}
	v = ChangeVersion{
		ChangeFlags(next()), uint32(next()), uint32(next()), [2]uint64{next(), next()}, int64(next()), int64(next()),
	}
	return v, b
}

// Truncations holds the encoded version of the latest truncation of each table. It is immutable.
type Truncations [][]byte

// Follow reports whether a truncation has already removed the change v.
func (t Truncations) Follow(v ChangeVersion) bool {
	return slices.ContainsFunc(t, func(encoded []byte) bool {
		truncation, _ := ParseChangeVersion(encoded)
		return v.precedesAcrossKeys(truncation) && !v.emittedAfter(truncation)
	})
}

// Has reports whether v is one of the truncations, whenever it was emitted.
func (t Truncations) Has(v ChangeVersion) bool {
	return slices.ContainsFunc(t, func(encoded []byte) bool {
		known, _ := ParseChangeVersion(encoded)
		known.Emitted = v.Emitted
		return known == v
	})
}

// With adds an encoded truncation, and reports whether it is new. A truncation without a position
// is always new, and is not recorded.
func (t Truncations) With(encoded []byte) (_ Truncations, isNew bool) {
	v, _ := ParseChangeVersion(encoded)
	if !v.HasPosition() {
		return t, true
	}
	var out Truncations
	for _, other := range t {
		if w, _ := ParseChangeVersion(other); v == w || v.Precedes(w) {
			return t, false
		} else if v.Table != w.Table {
			out = append(out, other)
		}
	}
	return append(out, slices.Clone(encoded)), true
}
