package objstate

import (
	"encoding/binary"
	"slices"

	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// ExternalRows is rows of a TimedEntries that are not in its memory, because the operator keeps them elsewhere.
// A snapshot writes them as if they were.
type ExternalRows struct {
	Hashes []uint64      // of the keys
	Keys   rowkey.Column // of the stream
	Rows   []int32       // the keys that rows have, by row
	Times  []base.Time   // by row
	Number uint64        // of the row whose key has the number 0; see Reserve
	Cols   []Column      // the rows lie in the slots from 0 on

	Release func() // called when they have been copied
}

// Reserve returns the first of n numbers that distinguish loose rows from others.
func (t *TimedEntries) Reserve(n int) uint64 {
	first := t.serial + 1
	t.serial += uint64(n)
	return first
}

// ExternalLog holds the loose rows of a complete table.
type ExternalLog interface {
	// Freeze is called at each barrier. It returns functions whose rows the snapshot writes. They are called
	// while the lane continues, so the rows must not change any more.
	Freeze() []func() ExternalRows
	// Bytes returns the memory that the rows take.
	Bytes() int64
	// Drop releases all rows. It is called when the table turns partial, and reads them from segments.
	Drop()
}

// AttachLog adds the rows of a log to the table.
func (t *TimedEntries) AttachLog(log ExternalLog) { t.loose = log }

// Adopt returns a loose row as one in memory, after a snapshot has written it, or NoSlot if it is gone. Its values
// must be set to those written.
func (t *TimedEntries) Adopt(slot uint32, at base.Time, number uint64) (row uint32) {
	if t.isGone(at) {
		return NoSlot
	}
	t.suffix = looseSuffix(t.suffix[:0], at, number)
	row, _ = t.Ensure(slot, t.suffix)
	t.t.flags[row] |= flagStored
	return row
}

func looseSuffix(dst []byte, at base.Time, number uint64) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, uint64(at)^1<<63), number)
}

// addLoose appends the loose rows of a part.
func (f *Frame) addLoose() {
	for _, get := range f.loose {
		r, before := get(), f.rows.Len()
		if len(r.Rows) == 0 {
			r.Release()
			continue
		}
		f.expect(len(r.Rows), 4+len(r.Keys.At(int(r.Rows[0])))+16)
		slots, suffix := make([]uint32, len(r.Rows)), []byte(nil)
		for i, k := range r.Rows {
			slots[i] = uint32(i)
			suffix = looseSuffix(suffix[:0], r.Times[i], r.Number+uint64(k))
			f.row(r.Hashes[k], r.Keys.At(int(k)), suffix, int64(r.Times[i]), segment.Put)
		}
		for i := range f.rows.Cols {
			gather(&f.rows.Cols[i], before, &r.Cols[i], slots)
		}
		r.Release()
	}
	f.loose = nil
}

// Complete reports whether all keys with state are in memory. It is known after the first call of Slots or Find.
func (k *Keys) Complete() bool {
	if !k.begun {
		k.begin()
	}
	return !k.partial
}

// Find is like Slots for keys that are all in memory, but adds none: the slot of a key without state is NoSlot.
func (k *Keys) Find(hashes []uint64, keys rowkey.Column, rows []int32, dst []uint32) []uint32 {
	if rows == nil {
		rows = k.s.ordinals(len(hashes))
	}
	dst = slices.Grow(dst[:0], len(rows))[:len(rows)]
	k.lookupBatch(hashes, keys, rows, dst)
	return dst
}
