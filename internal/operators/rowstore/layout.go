package rowstore

import (
	"encoding/binary"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow/bitutil"

	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// layout is the arrangement of rows in a memtable. It is independent of types: a row is a sequence
// of nullable 64-bit words, followed by its encoded strings. A new type with an existing physical
// layout therefore needs no change to state.
type layout interface {
	// put stores row rows[k] of the input in slots[k].
	put(cols []objstate.Column, in *input, rows []int32, slots []uint32)
	// word returns word w of a stored row.
	word(cols []objstate.Column, w int, slot uint32) (v int64, null bool)
	// gather is the batch form of word, in which NoSlot yields null. It reports whether any is
	// null.
	gather(cols []objstate.Column, w int, slots []uint32, dst []int64, nulls []bool) (anyNull bool)
	// strings returns the column with the encoded strings, and their offset in its values.
	strings() (col, offset int)
}

// columnar stores word w in column first+w, and the strings in the following column.
type columnar struct{ first, words int }

// wordsOf returns a column of integers or floats as words.
func wordsOf(c *objstate.Column) []int64 {
	if c.Floats != nil {
		return floatWords(c.Floats)
	}
	return c.Ints
}

func (l *columnar) put(cols []objstate.Column, in *input, rows []int32, slots []uint32) {
	for w := range in.words {
		c, from := &cols[l.first+w], &in.words[w]
		values := from.values
		if to := wordsOf(c); to != nil {
			for k, slot := range slots {
				to[slot] = values[rows[k]]
			}
		} else {
			for k, slot := range slots {
				c.Bools[slot] = values[rows[k]] != 0
			}
		}
		if valid := c.Valid; valid != nil {
			for k, slot := range slots {
				valid[slot] = !from.isNull(rows[k])
			}
		}
	}
	if len(in.strings) > 0 {
		to := cols[l.first+l.words].Strings
		for k, slot := range slots {
			b := make([]byte, in.stringsSize(rows[k]))
			in.encodeStrings(b, rows[k])
			to[slot] = unsafe.String(unsafe.SliceData(b), len(b))
		}
	}
}

func (l *columnar) word(cols []objstate.Column, w int, slot uint32) (v int64, null bool) {
	c := &cols[l.first+w]
	if c.Bools == nil {
		v = wordsOf(c)[slot]
	} else if c.Bools[slot] {
		v = 1
	}
	return v, c.IsNull(int(slot))
}

func (l *columnar) gather(cols []objstate.Column, w int, slots []uint32, dst []int64, nulls []bool) (anyNull bool) {
	values, valid := wordsOf(&cols[l.first+w]), cols[l.first+w].Valid
	clear(nulls)
	for k, slot := range slots {
		switch {
		case slot == objstate.NoSlot || (valid != nil && !valid[slot]):
			dst[k], nulls[k], anyNull = 0, true, true
		case values != nil:
			dst[k] = values[slot]
		default:
			dst[k], _ = l.word(cols, w, slot)
		}
	}
	return anyNull
}

func (l *columnar) strings() (col, offset int) { return l.first + l.words, 0 }

// packed stores each row as one string in column col.
type packed struct {
	*segment.Packing
	col   int
	chunk [chunkRows][]byte // scratch for put
}

// chunkRows is the number of rows transposed at a time, so that they stay in the CPU cache.
const chunkRows = 256

func (l *packed) put(cols []objstate.Column, in *input, rows []int32, slots []uint32) {
	to := &cols[l.col]
	for len(rows) > 0 {
		n := min(len(rows), chunkRows)
		for k, row := range rows[:n] {
			l.chunk[k] = to.AllocRow(l.Fixed() + in.stringsSize(row))
			l.AllValid(l.chunk[k])
		}
		for w := range in.words {
			l.putWord(w, &in.words[w], rows[:n])
		}
		for k, row := range rows[:n] {
			in.encodeStrings(l.chunk[k][l.Fixed():], row)
			to.SetRow(slots[k], l.chunk[k])
			l.chunk[k] = nil
		}
		rows, slots = rows[n:], slots[n:]
	}
}

func (l *packed) putWord(w int, from *wordVector, rows []int32) {
	at := l.Offset(w)
	for k, row := range rows {
		v := from.values[row]
		if from.isNull(row) {
			v = 0 // SameRow compares packed rows bytewise
			if from.nullable {
				bitutil.ClearBit(l.chunk[k], w)
			}
		}
		binary.LittleEndian.PutUint64(l.chunk[k][at:], uint64(v))
	}
}

func (l *packed) word(cols []objstate.Column, w int, slot uint32) (v int64, null bool) {
	row := cols[l.col].String(int(slot))
	if segment.PackedNull(row, w) {
		return 0, true
	}
	return int64(segment.PackedValue(row, l.Offset(w))), false
}

func (l *packed) gather(cols []objstate.Column, w int, slots []uint32, dst []int64, nulls []bool) (anyNull bool) {
	rows, at := cols[l.col].Strings, l.Offset(w)
	clear(nulls)
	for k, slot := range slots {
		if slot == objstate.NoSlot || segment.PackedNull(rows[slot], w) {
			dst[k], nulls[k], anyNull = 0, true, true
		} else {
			dst[k] = int64(segment.PackedValue(rows[slot], at))
		}
	}
	return anyNull
}

func (l *packed) strings() (col, offset int) { return l.col, l.Fixed() }
