package objstate

import (
	"encoding/binary"
	"slices"

	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// ExternalRows is a batch of rows that belong to a TimedEntries, but that the operator keeps
// outside the table. A snapshot writes them like any other rows of the table.
type ExternalRows struct {
	Hashes []uint64      // parallel to Keys
	Keys   rowkey.Column // stream keys
	Rows   []int32       // by row: index into Keys
	Times  []base.Time   // by row
	Number uint64        // row i has the serial number Number+Rows[i]; see Reserve
	Cols   []Column      // values, by row

	Release func() // called once the rows have been copied
}

// Reserve allocates n consecutive serial numbers for external rows, and returns the first.
func (t *TimedEntries) Reserve(n int) uint64 {
	first := t.serial + 1
	t.serial += uint64(n)
	return first
}

// ExternalLog holds the external rows of a complete table.
type ExternalLog interface {
	// Freeze is called at each barrier, and returns functions that produce the rows to write. The
	// functions run concurrently with the lane, so the rows must be immutable.
	Freeze() []func() ExternalRows
	// Bytes returns the memory used by the rows.
	Bytes() int64
	// Drop releases all rows. It is called when the table becomes partial; from then on, the table
	// loads the rows from segments.
	Drop()
}

// AttachLog includes the rows of log in the table's snapshots and memory usage.
func (t *TimedEntries) AttachLog(log ExternalLog) { t.external = log }

// Adopt moves an external row that a snapshot has already written into the table. It returns NoSlot
// if the row has expired. The caller must fill in the values that were written.
func (t *TimedEntries) Adopt(slot uint32, at base.Time, number uint64) (row uint32) {
	if t.isExpired(at) {
		return NoSlot
	}
	t.suffix = externalSuffix(t.suffix[:0], at, number)
	row, _ = t.Ensure(slot, t.suffix)
	t.t.flags[row] |= flagStored
	return row
}

func externalSuffix(dst []byte, at base.Time, number uint64) []byte {
	return binary.BigEndian.AppendUint64(appendTime(dst, at), number)
}

// addExternal copies the external rows into the frame. It runs on the encoding goroutine.
func (f *Frame) addExternal() {
	// Reserve once, because each reservation copies the frame.
	all, rows, keyBytes := make([]ExternalRows, len(f.external)), 0, 0
	for i, get := range f.external {
		if all[i] = get(); len(all[i].Rows) > 0 {
			rows, keyBytes = rows+len(all[i].Rows), len(all[i].Keys.Bytes)/all[i].Keys.Len()
		}
	}
	f.reserve(rows, 4+keyBytes+16)
	for _, r := range all {
		before := f.rows.Len()
		if len(r.Rows) == 0 {
			r.Release()
			continue
		}
		slots, suffix := make([]uint32, len(r.Rows)), []byte(nil)
		for i, k := range r.Rows {
			slots[i] = uint32(i)
			suffix = externalSuffix(suffix[:0], r.Times[i], r.Number+uint64(k))
			f.row(r.Hashes[k], r.Keys.At(int(k)), suffix, int64(r.Times[i]), segment.Put)
		}
		for i := range f.rows.Cols {
			f.rows.Cols[i].Gather(before, &r.Cols[i], slots)
		}
		r.Release()
	}
	f.external = nil
}

// Complete reports whether every key that has state is in memory. Like Slots, it may preload the
// stored state.
func (k *Keys) Complete() bool {
	k.begin()
	return !k.partial
}

// Find is like Slots, but yields NoSlot for an absent key instead of adding it. It requires that
// Complete is true.
func (k *Keys) Find(hashes []uint64, keys rowkey.Column, rows []int32, dst []uint32) []uint32 {
	if rows == nil {
		rows = k.s.identity(len(hashes))
	}
	dst = slices.Grow(dst[:0], len(rows))[:len(rows)]
	k.lookupBatch(hashes, keys, rows, dst)
	return dst
}
