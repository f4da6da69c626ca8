package aggfunc

import (
	"encoding/binary"

	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
)

// The suffix of a row of intSets is one of these kinds, followed by a number.
const (
	logRow  = iota // number 0 is the head, and the others are sealed runs
	pageRow        // see intPage
)

// pagedHead replaces the number of sealed runs in the head of a set that has pages instead.
const pagedHead = -1

// sealBytes is the length at which the run of a head is sealed. It bounds the bytes that a
// checkpoint writes again.
const sealBytes = 256

func appendRowSuffix(dst []byte, kind byte, number int64) []byte {
	return binary.BigEndian.AppendUint64(append(dst, kind), uint64(number))
}

// rowRequests collects rows of intSets, so that one lookup reads them all.
type rowRequests struct {
	slots    []uint32
	suffixes rowkey.Column
	rows     []uint32
	all      operator.Selection
}

func (r *rowRequests) reset() {
	r.slots = r.slots[:0]
	r.suffixes = rowkey.Column{Bytes: r.suffixes.Bytes[:0], Offsets: append(r.suffixes.Offsets[:0], 0)}
}

func (r *rowRequests) add(slot uint32, kind byte, number int64) {
	r.slots = append(r.slots, slot)
	r.suffixes.Bytes = appendRowSuffix(r.suffixes.Bytes, kind, number)
	r.suffixes.Offsets = append(r.suffixes.Offsets, int32(len(r.suffixes.Bytes)))
}

// ensure finds or creates the rows. The result is parallel to r.slots, and valid until the next
// call.
func (r *rowRequests) ensure(table *objstate.Entries) []uint32 {
	if len(r.slots) == 0 {
		return nil
	}
	r.rows = table.EnsureAll(r.slots, r.suffixes, r.all.First(len(r.slots)), r.rows)
	return r.rows
}

// load rebuilds the sets among slots that are not in memory. A paged set starts with an empty
// cache.
func (x *intSets) load(slots []uint32) {
	x.heads.reset()
	for _, slot := range slots {
		if s := &x.sets[slot]; !s.loaded {
			s.loaded = true
			x.heads.add(slot, logRow, 0)
		}
	}
	x.others.reset()
	for i, head := range x.heads.ensure(x.table) {
		slot := x.heads.slots[i]
		if !x.table.Cols[1].Valid[head] { // a new set, which is about to get a value
			x.openHead(slot, head)
			continue
		}
		x.sets[slot].paged = x.table.Cols[0].Ints[head] == pagedHead
		x.replay(slot, head)
		x.requestSealed(slot, head)
	}
	for i, row := range x.others.ensure(x.table) {
		x.replay(x.others.slots[i], row)
	}
}

// requestSealed adds the sealed runs of a set to x.others.
func (x *intSets) requestSealed(slot, head uint32) {
	for i := range x.table.Cols[0].Ints[head] {
		x.others.add(slot, logRow, i+1)
	}
}

// replay adds the run in a row to a set.
func (x *intSets) replay(slot, row uint32) {
	s := &x.sets[slot]
	held := len(s.table)
	x.bytesOf(row).each(func(v int64, flags uint64, _ bool) {
		if flags &= x.all; flags != 0 {
			s.add(v, flags)
		}
	})
	x.bytes += 8 * int64(len(s.table)-held)
}

// bytesOf returns the changesColumn of a row, and makes it non-null. The caller may modify the
// bytes if the row is dirty.
func (x *intSets) bytesOf(row uint32) *run {
	column := &x.table.Cols[1]
	r, ok := column.Object(row).(*run)
	if !ok {
		r = new(run(column.Strings[row]))
		column.SetObject(row, r)
		column.Valid[row] = true
	}
	return r
}

// openHead makes the head of a set dirty, so that it stays in memory until the next barrier.
func (x *intSets) openHead(slot, head uint32) {
	x.table.TouchOf(slot, head)
	s := &x.sets[slot]
	s.barrier, s.head, s.run = x.barrier, head, x.bytesOf(head)
}

// save appends the buffered changes to the logs of their keys.
func (x *intSets) save() {
	x.sort()
	x.heads.reset()
	for _, slot := range x.changed {
		if x.sets[slot].barrier != x.barrier {
			x.heads.add(slot, logRow, 0)
		}
	}
	for i, head := range x.heads.ensure(x.table) {
		x.openHead(x.heads.slots[i], head)
	}

	x.others.reset()
	from, sealed := uint32(0), x.table.Cols[0].Ints
	for k, slot := range x.changed {
		if k%probeBatch == 0 {
			x.prefetchRuns(x.changed[k:min(k+probeBatch, len(x.changed))])
		}
		s := &x.sets[slot]
		r, before := append(*s.run, 0), int64(0)
		for i := from; i < s.changes; i++ {
			c := &x.sorted[i]
			r, before = r.append(c.v, before, c.flags, c.known), c.v
		}
		*s.run, from, s.changes = r, s.changes, 0
		if len(r) >= sealBytes {
			sealed[s.head]++
			x.others.add(slot, logRow, sealed[s.head])
		}
	}
	x.changes, x.changed = x.changes[:0], x.changed[:0]

	for i, row := range x.others.ensure(x.table) {
		slot, column := x.others.slots[i], &x.table.Cols[1]
		x.table.TouchOf(slot, row)
		r := x.sets[slot].run
		column.Strings[row], column.Valid[row] = string(*r), true
		*r = (*r)[:0]
	}
}

// sort groups the changes by key with a counting sort. Afterwards, each key's changes field holds
// the end offset of its group in x.sorted.
func (x *intSets) sort() {
	if len(x.sorted) < len(x.changes) {
		x.sorted = make([]intChange, len(x.changes)+len(x.changes)/4)
	}
	at := uint32(0)
	for _, slot := range x.changed {
		s := &x.sets[slot]
		at, s.changes = at+s.changes, at
	}
	for _, c := range x.changes {
		s := &x.sets[c.slot]
		x.sorted[s.changes] = c
		s.changes++
	}
}

// prefetchRuns loads the tails of several runs, so that their cache misses overlap.
func (x *intSets) prefetchRuns(slots []uint32) {
	sum := byte(0)
	for _, slot := range slots {
		if r := x.sets[slot].run; len(*r) > 0 {
			sum |= (*r)[len(*r)-1]
		}
	}
	x.prefetched = uint64(sum)
}
