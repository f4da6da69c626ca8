package join

import (
	"encoding/binary"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// joinState is the table of one side. An entry is a row of that table.
type joinState struct {
	*joinSide
	rows *rowstore.Rows
	cols []objstate.Column // indexed by entry
	// During probeMatches, an entry is a row of matches instead, and cols has its columns.
	matches *objstate.Matches

	// If isBlind is set, rows are stored with objstate.Ordered.Write. Either way, written has their columns.
	isBlind bool
	written []objstate.Column

	// Exactly one of ordered and table is set; see joinSide.isOrdered.
	ordered *objstate.Ordered
	table   *objstate.Entries
	expires *objstate.Expiring // extends ordered; nil if rows do not expire

	time       int            // state column of the event time; -1 if the expiry time implies it
	degree     int            // state column of the degree; -1 if it is not stored
	input      []int          // maps stored columns to batch columns
	key        []int          // key columns in the batch
	until      int            // batch column with the expiry time; see expiry.until
	log        *batchLog      // nil if all rows go to the table
	unmatched  *unmatchedRows // outer rows that have expired
	filter     *sideFilter    // nil if no predicate was pushed down to this side
	operands   *operands      // nil without a rangePlan
	newRows    []int32        // batch rows whose values are not written yet
	newEntries []uint32       // their entries
	suffixes   [2][]byte      // scratch
}

// first returns a cursor at the first entry of a key. The side must be ordered.
func (s *joinState) first(slot uint32) objstate.Cursor {
	if s.expires != nil {
		return s.expires.From(slot, base.NoTime)
	}
	return s.ordered.First(slot)
}

// prefetchFirst loads what first will read.
func (s *joinState) prefetchFirst(slots []uint32) {
	if s.expires != nil {
		s.ordered.Prefetch(slots, func(int) []byte { return s.expires.Start(base.NoTime) })
	} else {
		s.ordered.Prefetch(slots, nil)
	}
}

// hasRows reports whether a key has an entry.
func (s *joinState) hasRows(slot uint32) bool {
	if s.ordered == nil {
		return s.table.First(slot) != objstate.NoSlot
	}
	c := s.first(slot)
	return c.Valid()
}

// touch must precede a write to the columns of an entry.
func (s *joinState) touch(e uint32) {
	if s.ordered == nil {
		s.table.Touch(e)
	} else {
		s.ordered.Touch(e)
	}
}

// delete deletes an entry with all its copies.
func (s *joinState) delete(e uint32) {
	if s.ordered == nil {
		s.table.Delete(e)
	} else {
		s.ordered.Delete(e)
	}
}

func (s *joinState) suffixOf(e uint32) []byte {
	switch {
	case s.matches != nil:
		return s.matches.Suffix(e)
	case s.ordered == nil:
		return s.table.Suffix(e)
	}
	return s.ordered.Suffix(e)
}

// timeOf returns the event time of a stored row.
func (s *joinState) timeOf(e uint32) base.Time {
	if s.time >= 0 {
		return base.Time(s.cols[s.time].Ints[e])
	}
	return s.expires.Time(e) - 1 - s.expiry.after
}

// width returns the bytes of the strings in a stored row.
func (s *joinState) width(e uint32) (n int64) {
	for i := range s.cols {
		if strings := s.cols[i].Strings; strings != nil {
			n += int64(len(strings[e]))
		}
	}
	return n
}

// bind selects the batch whose rows are stored or compared next.
func (s *joinState) bind(b *batch.Batch) { s.rows.Bind(s.columnsOf(b)) }

// columnsOf returns the batch columns that this side stores.
func (s *joinState) columnsOf(b *batch.Batch) []arrow.Array {
	cols := make([]arrow.Array, len(s.input))
	for i, c := range s.input {
		cols[i] = b.Cols[c]
	}
	return cols
}

// appendFingerprint appends the identity of a row of the bound batch b.
func (s *joinState) appendFingerprint(dst []byte, b *batch.Batch, row int32) []byte {
	time := int64(0)
	if s.time >= 0 {
		time = b.Times[row]
	}
	return s.rows.AppendFingerprint(dst, row, time)
}

// writeValues copies the values of the new entries, column by column.
func (s *joinState) writeValues() {
	s.rows.Put(s.written, s.newRows, s.newEntries)
	s.newRows, s.newEntries = s.newRows[:0], s.newEntries[:0]
}

// add adds copies of a row to an ordered side, under the key of a row of b. It returns the index of the row in
// s.written, and whether the values must be written there. The slot is needed unless the side isBlind.
func (s *joinState) add(b *batch.Batch, row int32, slot uint32, suffix []byte, copies int64) (e uint32, fresh bool) {
	if s.isBlind {
		return s.ordered.Write(b.Hashes[row], b.Keys.At(int(row)), suffix, copies), true
	}
	return s.ordered.Add(slot, suffix, copies)
}

// serialSuffix returns the suffix for a row that no retraction will look for. It is valid until the next call.
func (s *joinState) serialSuffix(at base.Time) []byte {
	suffix := s.suffixes[0][:0]
	if s.expires != nil {
		suffix = objstate.AppendTime(suffix, at)
	}
	s.suffixes[0] = binary.BigEndian.AppendUint64(suffix, s.ordered.NextSerial())
	return s.suffixes[0]
}

// insertMarker records that the only row of a key was filtered.
func (s *joinState) insertMarker(b *batch.Batch, x *probeRow) {
	var suffix []byte
	if s.expires != nil {
		suffix = s.expires.Start(x.at)
	}
	s.add(b, x.row, x.slot, suffix, 1)
}

// isMarker reports whether a key suffix belongs to a marker, which has no sequence number.
func isMarker(suffix []byte, timed bool) bool { return len(suffix) == 0 || (timed && len(suffix) == 8) }

// mayHaveMarkers reports whether the table may contain markers. An edit that removes the unique key of one of
// two unique sides keeps its table, markers included.
func (s *joinState) mayHaveMarkers() bool { return s.unique || s.uniquePartner }

// withoutMarkers removes, in place, the pairs whose build entry is a marker.
func (s *joinState) withoutMarkers(pairs []pair) []pair {
	if s.mayHaveMarkers() {
		pairs = slices.DeleteFunc(pairs, func(p pair) bool { return isMarker(s.suffixOf(p.stored), s.expires != nil) })
	}
	return pairs
}

// unmatchedRows buffers rows that leave the state without a match: expired outer rows, or deferred lookups.
type unmatchedRows struct {
	rows    *rowstore.Rows
	columns *batch.Builder
	ends    []int64 // expiry times
	meta    batch.Rows
}

func newUnmatchedRows(rows *rowstore.Rows) *unmatchedRows {
	return &unmatchedRows{rows: rows, columns: batch.NewBuilder(arrow.NewSchema(rows.Fields, nil))}
}

// add copies entry e, which is about to be deleted.
func (w *unmatchedRows) add(s *joinState, e uint32, hash uint64, key []byte) {
	w.rows.AppendRow(w.columns, 0, s.cols, e)
	var at int64
	if s.expires != nil {
		at = int64(s.expires.Time(e))
	}
	w.ends = append(w.ends, at)
	w.meta.Add(at-1, hash, key) // the last time at which it could have matched
}
