package objstate

import (
	"encoding/binary"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/rows/uncleared"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// rowLog collects the rows of the next run, in the order in which they are written. Its columns are
// those of a memtable, and may be longer than the log.
type rowLog struct {
	segment.Rows
	capacity int // the length of the columns
	packing  *segment.Packing
	values   int // the number of columns, without timeColumn
}

func newRowLog(spec Spec) rowLog {
	l := rowLog{packing: spec.packing(), values: len(spec.Columns())}
	l.KeyOffsets, l.Cols = []uint32{0}, segment.NewColumns(spec.blockSchema())
	return l
}

// add appends a row whose values are zero or null, and returns its index.
func (l *rowLog) add(hash uint64, key, suffix []byte, op segment.Op) (row uint32) {
	row = uint32(len(l.Ops))
	if int(row) == l.capacity {
		l.capacity += max(1, min(l.capacity, growSlots))
		for i := range l.Cols {
			l.Cols[i].Extend(l.capacity, 2*l.capacity)
		}
		if l.capacity > cap(l.Ops) {
			l.Ops, l.KeyOffsets = doubled(l.Ops, l.capacity), doubled(l.KeyOffsets, l.capacity+1)
		}
	}
	if end := len(l.KeyBytes) + 4 + len(key) + len(suffix); end > cap(l.KeyBytes) {
		l.KeyBytes = doubled(l.KeyBytes, end)
	}
	l.KeyBytes = append(append(binary.BigEndian.AppendUint32(l.KeyBytes, rowkey.Hash32(hash)), key...), suffix...)
	l.KeyOffsets, l.Ops = append(l.KeyOffsets, uint32(len(l.KeyBytes))), append(l.Ops, op)
	if l.values < len(l.Cols) {
		l.Cols[l.values].Ints[row] = int64(SuffixTime(suffix))
	}
	return row
}

// doubled returns a copy of s with room for 2n values. A log starts empty after each barrier, and append
// would copy it five times over as it grows.
func doubled[T uncleared.Value](s []T, n int) []T { return append(uncleared.WithCap[T](2*n), s...) }

// copyValues sets the values of a row to those in a slot of a memtable.
func (l *rowLog) copyValues(row uint32, from []Column, slot uint32) {
	for i := range from {
		c := &l.Cols[i]
		c.Set(row, &from[i], int(slot))
		if o := c.Object(row); o != nil { // a run is immutable, whereas the object changes in place
			c.Clear(row)
			c.Strings[row] = unsafeString(o.Append(nil))
			if c.Valid != nil {
				c.Valid[row] = !from[i].IsNull(int(slot))
			}
		}
	}
}

// cloneValues is like copyValues, but also copies the strings, which may refer to a large block.
func (l *rowLog) cloneValues(row uint32, from []Column, slot uint32) {
	for i := range from {
		c := &l.Cols[i]
		if c.Strings == nil || from[i].Strings[slot] == "" {
			c.Set(row, &from[i], int(slot))
			continue
		}
		s := from[i].Strings[slot]
		c.SetRow(row, append(c.AllocRow(len(s))[:0], s...))
		if c.Valid != nil {
			c.Valid[row] = !from[i].IsNull(int(slot))
		}
	}
}

// load appends row i of a segment.
func (l *rowLog) load(hash uint64, key, suffix []byte, rows *segment.Rows, i int) {
	row := l.add(hash, key, suffix, rows.Ops[i])
	if rows.Ops[i] != segment.Delete {
		loadValues(l.Cols[:l.values], l.packing, row, rows, i)
	}
}

// sort empties the log, and returns its net effect as a run.
func (l *rowLog) sort(x mergeRules) (r run) {
	if l.Len() == 0 {
		return r
	}
	m := borrowMerger()
	defer returnMerger(m)
	m.AddLog(&l.Rows)
	x.appendResult(&r, m, l.Bytes()/int64(l.Len()))
	l.reset()
	return r
}

// reset removes all rows, and keeps the memory.
func (l *rowLog) reset() {
	l.KeyOffsets, l.KeyBytes, l.Ops, l.capacity = l.KeyOffsets[:1], l.KeyBytes[:0], l.Ops[:0], 0
	for i := range l.Cols {
		l.Cols[i].Reset()
	}
}

// release frees the memory of an empty log.
func (l *rowLog) release() {
	l.KeyOffsets, l.KeyBytes, l.Ops = []uint32{0}, nil, nil
	for i := range l.Cols {
		l.Cols[i].Release()
	}
}

func (l *rowLog) usage() usage {
	u := usage{allocated: int64(cap(l.KeyBytes) + 4*cap(l.KeyOffsets) + cap(l.Ops))}
	for i := range l.Cols {
		data, _ := l.Cols[i].DataBytes()
		u.allocated += l.Cols[i].SlotBytes() + data
	}
	if l.Len() > 0 {
		u.live, u.uncommitted = u.allocated, u.allocated
	}
	return u
}
