package objstate

import (
	"encoding/binary"
	"fmt"

	"github.com/zeebo/xxh3"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Ordered is the state table of relational operators: a multiset of rows per key, sorted by suffix.
//
// A row has a count, which may be negative, as in the Z-sets of DBSP (Budiu et al., VLDB 2023). Counts
// add up, so writes are blind: an insert or a retraction reads nothing, and needs no unique key. Segments
// store such a write as a merge operand; see segment.Add. Reads go through a Cursor, which loads ranges of
// a key into memory. One key may therefore be larger than memory.
//
// A row in memory is in one of two states:
//
//	exact     Its count is the total. It shadows all segments, and is written as a put or a tombstone.
//	relative  Its count is the sum of its uncommitted changes. It is written as a merge operand.
//
// Within a covered range of a key, all rows are in memory and exact. A complete table covers everything.
// Outside these ranges, a new row is relative, and leaves memory once its changes are committed.
//
// In the methods, slot is the slot of a key in Keys, and row is an index into Cols. Row numbers are valid
// until the lane's next event, even if the count has dropped to zero; but see Hold and Shed.
type Ordered struct {
	// Cols is indexed by row. The first column is private; see Count. The suffix must determine the
	// others, or else the operator must keep them up to date for all copies of the row.
	Cols []Column

	k      *Keys
	h      handle
	t      *Table // rows by local key, as in Entries; its hash index is never built
	sorted sortedRows
	spans  map[uint32][]span // covered ranges by key slot, ascending and with gaps; see keyPartlyCovered
	zeros  []uint32          // rows with rowListed
	holds  []int32           // by row; may be shorter than the table
	hand   uint32            // clock hand of shrink
	serial uint64            // last serial number used by Append, or 0 before the first

	expiring *Expiring // nil unless the rows expire

	flights
	reader rangeReader
	recent recentLoads

	local, number []byte // scratch
	taken         []item
}

// Flags of a row. They reuse bits that only a partial Table needs.
const (
	rowRelative = flagUnloaded // the count excludes the segments
	rowListed   = flagPinned   // freeZeros will examine the row
	rowDetached = flagCached   // not in sortedRows; the row only waits for its tombstone to be frozen
)

// Flags of a key in a partial table.
const (
	keyCovered       = 1 << iota // all its rows are in memory
	keyPartlyCovered             // Ordered.spans has its covered ranges
	keyReferenced                // CLOCK reference bit
)

// Ordered adds an ordered table. It must be called before the first batch. The first column of the
// schema is the count, an int64.
func (k *Keys) Ordered(spec Spec) *Ordered {
	o := &Ordered{k: k, t: newTableOf(spec), spans: map[uint32][]span{}}
	o.Cols, o.sorted.suffix = o.t.Cols, o.Suffix
	o.t.expand = func(local []byte) (hash uint64, key, suffix []byte) {
		slot := slotOf(local)
		return k.Hash(slot), k.Key(slot), local[4:]
	}
	o.h = k.s.register(spec, (*orderedPart)(o))
	o.h.p.lazy = true
	k.ordered, k.parts = append(k.ordered, o), append(k.parts, o.h)
	return o
}

// addKey initializes the state of a new key slot, which may have been used before.
func (o *Ordered) addKey(slot uint32) {
	if int(slot) >= len(o.sorted.keys) {
		o.sorted.keys = extend(o.sorted.keys, len(o.k.flags))
	}
	o.uncover(slot)
	if o.expiring != nil {
		o.expiring.addKey(slot)
	}
}

// Add adds n, which may be negative, to the count of a row. It never reads segments. If fresh is set,
// the caller must set the row's other columns.
func (o *Ordered) Add(slot uint32, suffix []byte, n int64) (row uint32, fresh bool) {
	p := probeOf(suffix)
	at, row := o.sorted.seek(slot, &p)
	if row == NoSlot {
		row, fresh = o.create(slot, at, &p), true
	}
	o.touch(slot, row)
	count := &o.Cols[0].Ints[row]
	fresh = fresh || *count == 0
	*count += n
	if *count == 0 {
		o.list(row)
	}
	return row, fresh
}

// Append adds a row with a count of one, whose suffix is a new 8-byte serial number. It is for rows that
// no retraction will look for. The caller must set the row's other columns.
func (o *Ordered) Append(slot uint32) (row uint32) {
	o.number = binary.BigEndian.AppendUint64(o.number[:0], o.Reserve(1))
	row, _ = o.Add(slot, o.number, 1)
	return row
}

// Reserve allocates n consecutive serial numbers, and returns the first.
func (o *Ordered) Reserve(n int) (first uint64) {
	if o.serial == 0 {
		o.serial = o.firstSerial()
	}
	first = o.serial + 1
	o.serial += uint64(n)
	return first
}

// firstSerial returns a pseudorandom start for the serial numbers of this store. A blind write cannot
// detect a collision, so the start is derived from the identity of all earlier writes.
func (o *Ordered) firstSerial() uint64 {
	seed := o.k.s.firstSerial()
	for _, r := range o.k.s.o.Refs().Of(o.h.p.Name) {
		seed = xxh3.HashStringSeed(r.Object, seed^uint64(r.CRC))
	}
	return seed
}

// create adds a clean row with a count of zero at a position of its key.
func (o *Ordered) create(slot uint32, at position, p *probe) (row uint32) {
	o.local = append(binary.LittleEndian.AppendUint32(o.local[:0], slot), p.suffix...)
	it := p.item
	it.row = o.t.insert(0, o.local)
	if o.sorted.isEmpty(slot) {
		o.k.ref(slot) // the rows store only the slot of their key
	}
	o.sorted.insert(slot, at, it)
	if o.expiring != nil {
		o.expiring.schedule(slot, it.time())
	}
	if o.k.partial {
		o.flights.track(it.row, len(o.t.flags))
		if _, covered := o.spanAt(slot, target{suffix: unsafeString(o.local[4:])}); !covered {
			o.t.flags[it.row] |= rowRelative
		}
	}
	return it.row
}

// Count returns the count of a row that a cursor has returned, or at whose suffix Prefetch has read.
func (o *Ordered) Count(row uint32) int64 { return o.Cols[0].Ints[row] }

// Suffix returns the suffix of a row. It is valid as long as the row number, and must not be modified.
func (o *Ordered) Suffix(row uint32) []byte { return o.t.Key(row)[4:] }

// Owner returns the slot of the key to which a row belongs.
func (o *Ordered) Owner(row uint32) (slot uint32) { return slotOf(o.t.Key(row)) }

// Touch marks a row that a cursor has returned as dirty. It must precede a write to the row's columns.
func (o *Ordered) Touch(row uint32) {
	if o.t.flags[row]&flagDirty == 0 {
		o.touch(o.Owner(row), row)
	}
}

func (o *Ordered) touch(slot, row uint32) {
	o.t.TouchOne(row)
	o.k.pin(slot)
}

// Delete sets the count of a row that a cursor has returned to zero.
func (o *Ordered) Delete(row uint32) {
	o.Touch(row)
	o.Cols[0].Ints[row] = 0
	o.list(row)
}

// Hold keeps a row in memory, with its number and its values, until Release has been called as often.
func (o *Ordered) Hold(row uint32) {
	if int(row) >= len(o.holds) {
		o.holds = extend(o.holds, len(o.t.flags))
	}
	o.holds[row]++
}

// Release undoes Hold.
func (o *Ordered) Release(row uint32) {
	o.holds[row]--
	if o.holds[row] == 0 && o.Count(row) == 0 {
		o.list(row)
	}
}

// isNeeded reports whether a row must stay in memory even if its count is zero or it is clean.
func (o *Ordered) isNeeded(row uint32) bool {
	return (int(row) < len(o.holds) && o.holds[row] > 0) || o.inFlight(row)
}

// list schedules a row whose count is zero for freeZeros.
func (o *Ordered) list(row uint32) {
	if o.t.flags[row]&rowListed == 0 {
		o.t.flags[row] |= rowListed
		o.zeros = append(o.zeros, row)
	}
}

// freeZeros removes the rows whose count is zero. A row that must stay is listed again when the reason
// ends: by Release, or by the commit of its last change. The operator must not hold any row number.
func (o *Ordered) freeZeros() {
	for i, row := range o.zeros {
		if i%WarmRows == 0 && o.IsLarge() {
			o.warmRemovals(o.zeros[i:min(i+WarmRows, len(o.zeros))])
		}
		flags := o.t.flags[row]
		if flags&rowListed == 0 { // it has been evicted since
			continue
		}
		o.t.flags[row] &^= rowListed
		switch needsTombstone := flags&flagStored != 0; {
		case o.Count(row) != 0 || o.isNeeded(row):
			// It has been inserted again, or must stay.
		case !needsTombstone:
			o.unlink(row)
			o.t.remove(row)
		case !o.k.partial:
			// Nothing will be loaded, so cursors need not step over the row until its tombstone commits.
			o.k.ref(o.Owner(row))
			o.unlink(row)
			o.t.flags[row] |= rowDetached
		}
	}
	o.zeros = o.zeros[:0]
}

// unlink removes a row from the list of its key.
func (o *Ordered) unlink(row uint32) {
	slot, p := o.Owner(row), probeOf(o.Suffix(row))
	at, _ := o.sorted.seek(slot, &p)
	o.sorted.remove(slot, at)
	o.releaseIfEmpty(slot)
}

// releaseIfEmpty releases a key if the last of its rows has just left memory.
func (o *Ordered) releaseIfEmpty(slot uint32) {
	if !o.sorted.isEmpty(slot) {
		return
	}
	o.k.unref(slot)
	if o.expiring != nil {
		o.expiring.emptied(slot)
	}
}

// evict drops the clean rows of a key from memory, except for one, and returns their number. The key is
// no longer covered anywhere.
func (o *Ordered) evict(slot, except uint32) (evicted int) {
	o.uncover(slot)
	if o.sorted.isEmpty(slot) {
		return 0
	}
	o.taken = o.sorted.takeAll(slot, o.taken[:0])
	for _, it := range o.taken {
		if it.row == except || o.t.flags[it.row]&flagDirty != 0 || o.isNeeded(it.row) {
			o.sorted.insert(slot, o.sorted.end(slot), it)
			continue
		}
		o.t.remove(it.row)
		evicted++
	}
	if cap(o.taken) > 1<<itemPageBits { // not counted against the memory limit
		o.taken = nil
	}
	o.releaseIfEmpty(slot)
	return evicted
}

// shrink evicts about the given fraction of the rows, and returns their number. It chooses keys by the
// CLOCK algorithm. Only reads count as references, because writes need no rows in memory.
func (o *Ordered) shrink(fraction float64) (evicted int) {
	if !o.k.partial {
		return 0
	}
	goal, slots := int(fraction*float64(o.t.size()))+1, uint32(o.k.limit())
	for left := 2 * slots; left > 0 && evicted < goal && o.t.size() > o.uncommitted(); left-- {
		o.hand = (o.hand + 1) % slots
		if k := &o.sorted.keys[o.hand]; k.state&keyReferenced != 0 {
			k.state &^= keyReferenced
		} else if !o.sorted.isEmpty(o.hand) {
			evicted += o.evict(o.hand, NoSlot)
		}
	}
	return evicted
}

// startPaging prepares a complete table to become partial. All its changes must have been flushed.
func (o *Ordered) startPaging() {
	o.flights.track(0, len(o.t.flags))
	if e := o.expiring; e != nil && e.external != nil { // any key may have rows that only the segments hold now
		e.external.Drop()
		return
	}
	for slot := range o.k.limit() {
		o.sorted.keys[slot].state = keyCovered
	}
}

// uncommitted returns an upper bound on the number of rows that cannot be evicted yet.
func (o *Ordered) uncommitted() int { return len(o.t.dirty) + o.rowsInFlight }

// usage returns the memory of the table.
func (o *Ordered) usage() usage {
	const spanBytes, flightBytes = 160, 16
	u := o.t.usage().add(o.sorted.usage())
	fixed := int64(4*cap(o.holds) + 4*cap(o.frozenIn) + 8*cap(o.sent) + flightBytes*o.rowsInFlight)
	fixed += int64(spanBytes * len(o.spans))
	u = u.add(usage{allocated: fixed, live: fixed})
	if n := int64(o.t.size()); n > 0 {
		u.uncommitted = u.live / n * min(n, int64(o.uncommitted()))
	}
	if o.expiring != nil {
		u = u.add(o.expiring.usage())
	}
	return u
}

// check verifies the lists of rows, and adds their references to refs, which is indexed by key slot.
func (o *Ordered) check(refs []uint32) error {
	rows := 0
	for slot := range uint32(len(refs)) {
		if o.expiring != nil && o.expiring.eventAt[slot] != base.NoTime {
			refs[slot]++
		}
		if o.sorted.isEmpty(slot) {
			continue
		}
		refs[slot]++
		var last *probe
		for at, more := (position{}), true; more; more = o.sorted.nextLeaf(slot, &at) {
			for _, it := range o.sorted.items(slot, at) {
				p := probeOf(o.Suffix(it.row))
				_, found := o.sorted.seek(slot, &p)
				if o.Owner(it.row) != slot || found != it.row || (last != nil && o.sorted.compare(it, last) <= 0) {
					return fmt.Errorf("row %d is misplaced among the rows of the key in slot %d", it.row, slot)
				}
				if o.Count(it.row) == 0 && o.t.flags[it.row]&flagDirty == 0 && !o.isNeeded(it.row) {
					return fmt.Errorf("row %d is kept without a count", it.row)
				}
				last = &p
				rows++
			}
		}
	}
	for row := range uint32(o.t.limit()) {
		if o.t.flags[row]&rowDetached != 0 {
			refs[o.Owner(row)]++
			rows++
		}
	}
	if rows != o.t.size() {
		return fmt.Errorf("the keys list %d rows, but the table has %d", rows, o.t.size())
	}
	return nil
}

// orderedPart adapts Ordered to Part.
type orderedPart Ordered

// Freeze implements Part.
func (r *orderedPart) Freeze(f *Frame) { (*Ordered)(r).freeze(f) }

// Load implements Part. A partial table collects the versions of a range, and a complete table preloads.
func (r *orderedPart) Load(hash uint64, key, suffix []byte, rows *segment.Rows, i int) {
	o := (*Ordered)(r)
	if o.k.partial {
		o.reader.versions.Append(rows, i)
		return
	}
	slot, _ := o.k.addUnloaded(hash, key)
	p := probeOf(suffix)
	at, row := o.sorted.seek(slot, &p)
	if row == NoSlot {
		row = o.create(slot, at, &p)
	}
	count := &o.Cols[0].Ints[row]
	older := *count
	switch rows.Ops[i] {
	case segment.Delete:
		*count = 0
	case segment.Add:
		o.t.loadValues(row, rows, i)
		*count += older
	default:
		o.t.loadValues(row, rows, i)
	}
	if *count == 0 {
		o.unlink(row)
		o.t.remove(row)
	}
}
