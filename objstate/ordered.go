package objstate

import (
	"fmt"

	"github.com/zeebo/xxh3"

	"github.com/sabot-stream/sabot/objstate/segment"
)

// Ordered is the state table of relational operators: a multiset of rows per key, sorted by suffix. It
// is stored as Runs.
//
// A row has a count, which may be negative, as in the Z-sets of DBSP (Budiu et al., VLDB 2023). Counts
// add up, so writes are blind: an insert or a retraction reads nothing, and needs no unique key. Runs
// store such a write as a merge operand; see segment.Add. Reads go through a Cursor, which merges a few
// rows of a key at a time. One key may therefore be larger than memory.
//
// An operator that needs the columns of a row checks it out, with Add or Cursor.Row. That copies the row to
// Cols, where it has one number however it was reached. The number is valid until the step ends with the
// lane's event, even if the count has dropped to zero; but see Hold and Shed. The changes of these rows reach
// the runs at the end of the step, or when their key is read. Matches is faster for an operator that changes
// none of the rows that it reads.
//
// In the methods, slot is the slot of a key in Keys, and row is an index into Cols.
type Ordered struct {
	// Cols is indexed by row. The first column is private; see Count. The suffix must determine the others,
	// unless the operator uses Touch or Put.
	Cols []Column
	// Written holds the values of the rows that Write returns. It has the same schema as Cols.
	Written []Column

	k       *Keys
	spec    Spec
	runs    *Runs
	changes []*Changes

	rows  checkouts
	loose []uint32 // the rows with rowListed
	dirty []uint32 // the rows with rowDirty
	held  int      // the number of rows that are held
	// checkedOut counts the rows that cursors have checked out during the current step, or since the last
	// Shed. A wide row counts as several.
	checkedOut int64
	planned    int64 // the budget of the last call of Steps, until the event ends
	// writes increases with each write to another row than the last; see Cursor.isCurrent.
	writes      uint64
	lastWritten uint32

	reads
	matches  Matches
	serial   uint64    // the last result of NextSerial, or 0 before the first
	expiring *Expiring // nil unless the rows expire
}

// Ordered adds an ordered table. It must be called before the first batch. The first column of the
// schema is the count, an int64.
func (k *Keys) Ordered(spec Spec) *Ordered {
	o := &Ordered{k: k, spec: spec, runs: k.s.newRuns(spec), rows: newCheckouts(spec), lastWritten: NoSlot}
	o.Cols, o.Written, o.epoch = o.rows.cols, o.runs.Cols, 1
	o.matches.Cols = segment.NewColumns(spec.Columns())
	k.ordered = append(k.ordered, o)
	return o
}

// Write is a faster Add that needs no slot, and checks nothing out. The caller must set the row's other
// columns, at the returned index of Written, before it reads the table. Write implies EndStep, so no row may
// be held.
func (o *Ordered) Write(hash uint64, key, suffix []byte, n int64) (index uint32) {
	if o.rows.live > 0 {
		if o.held > 0 {
			panic("objstate: a direct write would not reach the rows that are held")
		}
		o.EndStep()
	}
	if e := o.expiring; e != nil && e.needsEvent(SuffixTime(suffix)) {
		slot, _ := o.k.addUnloaded(hash, key)
		e.schedule(slot, SuffixTime(suffix))
	}
	return o.runs.Add(hash, key, suffix, n)
}

// Add adds n, which may be negative, to the count of a row. It reads nothing. If fresh is set, the
// caller must set the row's other columns.
func (o *Ordered) Add(slot uint32, suffix []byte, n int64) (row uint32, fresh bool) {
	if row = o.find(slot, suffix); row == NoSlot {
		row = o.newRow(slot, o.rows.copySuffix(suffix))
	}
	return row, o.addTo(row, n)
}

func (o *Ordered) addTo(row uint32, n int64) (fresh bool) {
	o.markWritten(row)
	count := &o.Cols[0].Ints[row]
	fresh = *count == 0
	*count += n
	if o.expiring != nil {
		o.expiring.noteRow(o.Owner(row), SuffixTime(o.Suffix(row)))
	}
	return fresh
}

// addNew is Add for one copy of a row whose suffix has never been used.
func (o *Ordered) addNew(slot uint32, suffix []byte) (row uint32) {
	row = o.newRow(slot, o.rows.copySuffix(suffix))
	o.rows.rows[row].flags |= rowCounted
	o.addTo(row, 1)
	return row
}

// Put overwrites a row with one copy. It reads nothing. The caller must set the row's other columns.
func (o *Ordered) Put(slot uint32, suffix []byte) (row uint32) {
	row, _ = o.Add(slot, suffix, 0)
	o.Cols[0].Ints[row] = 1
	x := &o.rows.rows[row]
	if x.flags&rowCounted == 0 {
		x.sealed = 1 // the runs may have the row, so deleting it must leave a tombstone
	}
	x.flags |= rowCounted | rowReplaced
	return row
}

// NextSerial returns a number that no earlier call has returned for the table, even before a restart. It makes
// a suffix for a row that no retraction will look for.
func (o *Ordered) NextSerial() uint64 {
	if o.serial == 0 {
		o.serial = o.firstSerial()
	}
	o.serial++
	return o.serial
}

// firstSerial returns a pseudorandom start for the serial numbers of this store. A blind write cannot
// detect a collision, so the start is derived from the identity of all earlier writes.
func (o *Ordered) firstSerial() uint64 {
	seed := o.k.s.firstSerial()
	for _, r := range o.k.s.o.Refs().Of(o.runs.h.p.Name) {
		seed = xxh3.HashStringSeed(r.Object, seed^uint64(r.CRC))
	}
	return seed
}

// find returns the number of a row if it is checked out, and otherwise NoSlot.
func (o *Ordered) find(slot uint32, suffix []byte) (row uint32) {
	if o.stateOf(slot).rows == 0 {
		return NoSlot
	}
	return o.rows.find(slot, suffix)
}

// newRow checks out a row that is not checked out yet, with a count of zero. It keeps the suffix.
func (o *Ordered) newRow(slot uint32, suffix []byte) (row uint32) {
	row = o.rows.add(slot, suffix)
	o.rows.unindexed = append(o.rows.unindexed, row)
	state := o.stateOf(slot)
	if state.rows++; state.rows == 1 {
		o.k.ref(slot) // the rows store only the slot of their key
	}
	o.list(row)
	return row
}

// checkOut returns the number of a row that a read has found in the current runs.
func (o *Ordered) checkOut(slot uint32, suffix []byte, h *hit) (row uint32) {
	if row = o.find(slot, suffix); row == NoSlot {
		return o.checkOutNew(slot, suffix, h)
	}
	o.setStoredCount(row, h.count)
	return row
}

// checkOutNew is checkOut for a row that is known not to be checked out.
func (o *Ordered) checkOutNew(slot uint32, suffix []byte, h *hit) (row uint32) {
	row = o.newRow(slot, suffix)
	o.checkedOut += int64(1 + (len(suffix)+o.rows.copyValues(row, h))/budgetedWidth)
	o.setStoredCount(row, h.count)
	return row
}

// setStoredCount makes the count of a row the total, given its count in the runs.
func (o *Ordered) setStoredCount(row uint32, count int64) {
	if x := &o.rows.rows[row]; x.flags&rowCounted == 0 {
		o.Cols[0].Ints[row] += count - x.sealed
		x.sealed, x.flags = count, x.flags|rowCounted
	}
}

// Count returns the count of a row. For a row that no cursor has returned, it must read the table, which
// Prefetch can prepare.
func (o *Ordered) Count(row uint32) int64 {
	if o.rows.rows[row].flags&rowCounted == 0 {
		o.readCount(row)
	}
	return o.Cols[0].Ints[row]
}

func (o *Ordered) readCount(row uint32) {
	slot, suffix := o.Owner(row), o.Suffix(row)
	count := int64(0)
	if h := o.windowAt(slot, target{suffix: unsafeString(suffix)}, &reach{}).find(suffix); h != nil {
		count = h.count
	}
	o.setStoredCount(row, count)
}

// Get checks out the row with a suffix. If the table has no such row, its count is zero, and the
// caller must set its other columns before it adds copies. Like Count, Get may read the table.
func (o *Ordered) Get(slot uint32, suffix []byte) (row uint32) {
	if row = o.find(slot, suffix); row != NoSlot {
		o.Count(row)
		return row
	}
	w := o.windowAt(slot, target{suffix: unsafeString(suffix)}, &reach{})
	if h := w.find(suffix); h != nil {
		return o.checkOutNew(slot, h.key()[w.prefix:], h)
	}
	row = o.newRow(slot, o.rows.copySuffix(suffix))
	o.setStoredCount(row, 0)
	return row
}

// IsNegative reports whether the count of a row is known to be negative. It reads nothing.
func (o *Ordered) IsNegative(row uint32) bool {
	isKnown := o.rows.rows[row].flags&rowCounted != 0 ||
		o.cachedWindow(o.Owner(row), target{suffix: unsafeString(o.Suffix(row))}) != nil
	return isKnown && o.Count(row) < 0
}

// Suffix returns the suffix of a row. It is valid as long as the row number, and must not be modified.
func (o *Ordered) Suffix(row uint32) []byte { return o.rows.rows[row].suffix }

// Owner returns the slot of the key to which a row belongs.
func (o *Ordered) Owner(row uint32) (slot uint32) { return o.rows.rows[row].slot }

// Touch declares that the operator changes the columns of a row. Like Count, it may read the table.
//
// Blind writes that cancel out leave no trace. If the suffix does not determine the columns, the operator
// must therefore touch each row that it retracts, or else a later insert may get the old values back.
func (o *Ordered) Touch(row uint32) {
	if o.rows.rows[row].flags&(rowReplaced|rowWritten) != rowReplaced|rowWritten {
		o.Count(row)
		o.markWritten(row)
		o.rows.rows[row].flags |= rowReplaced
	}
}

// Delete sets the count of a row to zero. Like Count, it may read the table.
func (o *Ordered) Delete(row uint32) {
	o.Count(row)
	o.markWritten(row)
	o.Cols[0].Ints[row] = 0
}

func (o *Ordered) markWritten(row uint32) {
	if row != o.lastWritten {
		o.writes, o.lastWritten = o.writes+1, row
	}
	x := &o.rows.rows[row]
	if x.flags&rowDirty == 0 {
		o.dirty = append(o.dirty, row)
		o.keys[x.slot].isWritten = true
	}
	x.flags |= rowDirty | rowWritten
	o.list(row)
}

// writeBack moves the changes of the rows that are checked out to the log of the runs.
func (o *Ordered) writeBack() {
	if len(o.dirty) == 0 {
		return
	}
	r := o.runs
	r.begin()
	for _, row := range o.dirty {
		x, count := &o.rows.rows[row], o.Cols[0].Ints[row]
		state := &o.keys[x.slot]
		state.isWritten, state.epoch = false, 0
		op, n := segment.Add, count-x.sealed
		if x.flags&rowReplaced != 0 {
			op, n = segment.Put, count
		}
		switch {
		case n != 0:
			at := r.log.add(o.k.Hash(x.slot), o.k.Key(x.slot), x.suffix, op)
			r.log.copyValues(at, o.Cols, row)
			r.Cols[0].Ints[at] = n
		case op == segment.Put && x.sealed != 0:
			r.log.add(o.k.Hash(x.slot), o.k.Key(x.slot), x.suffix, segment.Delete)
		}
		x.sealed, x.flags = count, x.flags&^(rowDirty|rowReplaced)
	}
	o.dirty, o.lastWritten = o.dirty[:0], NoSlot
	o.version++
}

// seal makes all changes readable.
func (o *Ordered) seal() {
	o.runs.begin()
	o.sealWrites()
	o.writeBack()
	o.runs.seal()
	o.windowsOf = o.runs.version // writeBack has dropped the windows of the written keys
}

// Hold keeps a row checked out, with its number and its values, until Release has been called as often.
func (o *Ordered) Hold(row uint32) {
	x := &o.rows.rows[row]
	if x.holds++; x.holds == 1 {
		o.held++
	}
}

// Release undoes Hold.
func (o *Ordered) Release(row uint32) {
	x := &o.rows.rows[row]
	if x.holds--; x.holds == 0 {
		o.held--
		o.list(row)
	}
}

// list schedules a row to be freed when the step ends.
func (o *Ordered) list(row uint32) {
	if x := &o.rows.rows[row]; x.flags&rowListed == 0 {
		x.flags |= rowListed
		o.loose = append(o.loose, row)
	}
}

// EndStep frees the rows that are not held, as the end of the lane's event does. Their numbers become
// invalid.
func (o *Ordered) EndStep() {
	o.writeBack()
	o.forgetWindows()
	o.matches.reset()
	o.runs.recent, o.runs.last, o.runs.largest = 0, 0, 0
	o.checkedOut, o.planned = 0, 0
	switch {
	case len(o.loose) == 0:
		// Nothing has happened.
	case o.held > 0:
		o.free(NoSlot, 0)
	default:
		for _, row := range o.loose {
			o.leaveKey(row)
		}
		o.rows.reset()
		o.loose = o.loose[:0]
	}
}

// leaveKey releases the key of a row that is about to be freed.
func (o *Ordered) leaveKey(row uint32) {
	if slot := o.Owner(row); slot != NoSlot {
		if o.keys[slot].rows--; o.keys[slot].rows == 0 {
			o.k.unref(slot)
		}
	}
}

// free frees the rows that are not held and have none of the flags in keep, either of one key or of all if
// slot is NoSlot. The caller must drop the windows of these keys.
func (o *Ordered) free(slot uint32, keep uint8) {
	o.version++
	kept := o.loose[:0]
	for _, row := range o.loose {
		switch x := &o.rows.rows[row]; {
		case x.flags&(keep|rowDirty) != 0 || (slot != NoSlot && x.slot != slot):
			kept = append(kept, row)
		case x.holds > 0: // Release lists it again
			x.flags &^= rowListed | rowWritten
			o.rows.detach(row)
		default:
			o.leaveKey(row)
			o.rows.remove(row)
		}
	}
	o.loose = kept
	o.rows.index() // or else the list would grow with each step
}

// usage returns the memory of the table, apart from its runs.
func (o *Ordered) usage() usage {
	u := o.rows.usage().add(usage{allocated: int64(4*(cap(o.loose)+cap(o.dirty))) + o.reads.bytes()})
	u.allocated += o.matches.bytes()
	for _, c := range o.changes {
		u = u.add(c.usage())
	}
	if o.expiring != nil {
		u = u.add(o.expiring.usage())
	}
	return u
}

// release frees the buffers that are not in use. It must follow EndStep.
func (o *Ordered) release() {
	if o.rows.live == 0 {
		o.rows.release()
		o.matches.release()
		o.loose, o.dirty, o.keys, o.windows, o.hits = nil, nil, nil, nil, nil
	}
	for _, c := range o.changes {
		if c.log.Len() == 0 {
			c.log.release()
		}
	}
}

// check verifies that no row has leaked, and adds the references to keys to refs, which is indexed by slot.
func (o *Ordered) check(refs []uint32) error {
	rows := make([]uint32, len(o.keys))
	for row, x := range o.rows.rows {
		if x.flags&rowInUse == 0 {
			continue
		}
		if x.holds == 0 || o.find(x.slot, x.suffix) != uint32(row) {
			return fmt.Errorf("row %d is checked out without a reason, or twice", row)
		}
		rows[x.slot]++
	}
	for slot, n := range rows {
		if n != o.keys[slot].rows {
			return fmt.Errorf("the key in slot %d has %d rows, but counts %d", slot, n, o.keys[slot].rows)
		}
		if n > 0 {
			refs[slot]++
		}
	}
	if o.expiring != nil {
		o.expiring.countEvents(refs)
	}
	return nil
}
