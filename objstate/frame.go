package objstate

import (
	"encoding/binary"
	"slices"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Frame holds unsorted copies of the rows that a part modified between two barriers. It is the
// counterpart of an immutable memtable that waits to be flushed.
type Frame struct {
	rows  segment.Rows
	times []int64 // selects each row's period; only for parts with periods
	timed bool
	runs  *frozenRuns // of a table of runs; if set, they supply all rows

	pending  []*Table // tables with rows left to copy
	expected int      // rows that are scheduled, but have no capacity reserved yet
	deleted  []deletedRows

	snapshot  uint64 // number of the snapshot that the frame belongs to
	committed uint64 // number of the last committed snapshot
}

// deletedRows lists the keys deleted from a table. A key may have been inserted again since.
type deletedRows struct {
	keys        []deletedKey
	suffix      []byte // shared by all keys, unless ownSuffixes is set
	at          int64
	ownSuffixes bool
}

func newFrame(p *part) *Frame {
	f := &Frame{rows: *segment.New(p.Columns()), timed: p.PeriodWidth > 0}
	f.rows.Packing = p.packing()
	for i := range f.rows.Cols {
		if c := &f.rows.Cols[i]; c.Offsets != nil { // strings are immutable, so the frame shares them
			c.Offsets, c.Strings = nil, []string{}
		}
	}
	return f
}

// empty reports whether there is nothing to write.
func (f *Frame) empty() bool {
	return f.rows.Len() == 0 && f.expected == 0 && len(f.deleted) == 0 && f.runs == nil
}

// sort completes and reorders the rows, and returns their order by key, with one row for each key.
func (f *Frame) sort() (order segment.Order) {
	repeats := f.addTombstones()
	if f.rows.Len() == 0 {
		return order
	}
	columns := len(f.rows.Cols)
	if f.timed { // the times must move with their rows
		f.rows.Cols = append(f.rows.Cols, Column{Ints: f.times})
	}
	f.rows = *segment.Partition(&f.rows)
	if f.timed {
		f.times, f.rows.Cols = f.rows.Cols[columns].Ints, f.rows.Cols[:columns]
	}
	order = segment.Sort(&f.rows)
	if repeats {
		// Puts are taken from the table at the barrier, so the key was inserted again after its deletion.
		order.Dedupe(func(row uint32) bool { return f.rows.Ops[row] == segment.Put })
	}
	return order
}

// addTombstones appends a tombstone for each deleted key, and reports whether there were any. The
// frame may then have duplicate keys.
func (f *Frame) addTombstones() bool {
	for _, d := range f.deleted {
		for _, k := range d.keys {
			suffix, at := d.suffix, d.at
			if d.ownSuffixes {
				suffix = k.suffix
				if f.timed {
					at = int64(SuffixTime(suffix))
				}
			}
			f.delete(k.hash, k.key, suffix, at)
		}
	}
	return len(f.deleted) > 0
}

// reserve allocates capacity for n more rows with the given key length. Growing incrementally would
// cost more than copying the rows.
func (f *Frame) reserve(n, key int) {
	f.rows.Reserve(n, key)
	if f.timed {
		f.times = slices.Grow(f.times, n)
	}
}

// keyLength estimates the average length of key plus suffix from a sample of the slots. If lengths
// vary, it errs on the high side.
func (t *Table) keyLength(slots []uint32) int {
	sum, n, longest := 0, 0, 0
	for i := 0; i < len(slots); i += 1 + len(slots)/64 {
		_, key, local := t.expanded(slots[i])
		sum, n, longest = sum+len(key)+len(local), n+1, max(longest, len(key)+len(local))
	}
	return min(longest, sum/n+sum/n/16+1)
}

// puts copies rows of a table, column by column. The suffix and time apply to all rows, unless the
// table has local keys, which carry their own.
func (f *Frame) puts(t *Table, slots []uint32, suffix []byte, at int64) {
	r, before := &f.rows, f.rows.Len()
	if f.expected > 0 {
		f.reserve(f.expected, 4+len(suffix)+t.keyLength(t.pending.slots))
		f.expected = 0
	}
	keys, offsets := r.KeyBytes, r.KeyOffsets
	for _, slot := range slots {
		hash, key, local := t.expanded(slot)
		if t.expand != nil {
			suffix = local
		}
		keys = binary.BigEndian.AppendUint32(keys, rowkey.Hash32(hash))
		keys = append(append(keys, key...), suffix...)
		offsets = append(offsets, uint32(len(keys)))
		if f.timed {
			if t.expand != nil {
				at = int64(SuffixTime(suffix))
			}
			f.times = append(f.times, at)
		}
	}
	r.KeyBytes, r.KeyOffsets = keys, offsets
	for range slots {
		r.Ops = append(r.Ops, segment.Put)
	}
	for i := range r.Cols {
		r.Cols[i].Gather(before, &t.Cols[i], slots)
	}
}

func (f *Frame) row(hash uint64, key, suffix []byte, at int64, op segment.Op) {
	r := &f.rows
	r.KeyBytes = binary.BigEndian.AppendUint32(r.KeyBytes, rowkey.Hash32(hash))
	r.KeyBytes = append(append(r.KeyBytes, key...), suffix...)
	r.KeyOffsets = append(r.KeyOffsets, uint32(len(r.KeyBytes)))
	r.Ops = append(r.Ops, op)
	if f.timed {
		f.times = append(f.times, at)
	}
}

// delete appends a tombstone.
func (f *Frame) delete(hash uint64, key, suffix []byte, at int64) {
	f.row(hash, key, suffix, at, segment.Delete)
	for i := range f.rows.Cols {
		c := &f.rows.Cols[i]
		if f.rows.Packing != nil && i == len(f.rows.Cols)-1 {
			c.Strings = append(c.Strings, "")
			continue
		}
		c.AppendNull(len(f.rows.Ops) - 1)
	}
}

// Row appends a row for a Part that has no Table. For a put, values must have one int64 per column.
// The time at selects the period, if the part has periods.
func (f *Frame) Row(hash uint64, key, suffix []byte, at int64, op segment.Op, values ...int64) {
	if op == segment.Delete {
		f.delete(hash, key, suffix, at)
		return
	}
	f.row(hash, key, suffix, at, op)
	for i, v := range values {
		f.rows.Cols[i].Ints = append(f.rows.Cols[i].Ints, v)
		if c := &f.rows.Cols[i]; c.Valid != nil {
			c.Valid = append(c.Valid, true)
		}
	}
}
