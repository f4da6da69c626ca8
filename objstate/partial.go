package objstate

// want marks a slot of a partial table as used, and lists it as missing if it is hollow.
func (t *Table) want(slot uint32) {
	if !t.partial {
		return
	}
	f := t.flags[slot] | flagUsed
	if f&(flagHollow|flagWanted) == flagHollow {
		f |= flagWanted
		t.missing = append(t.missing, slot)
	}
	t.flags[slot] = f
}

// wanted returns the lookups for the missing slots. It reuses the memory of wants.
func (t *Table) wanted(wants []LookupKey, suffix []byte) []LookupKey {
	wants = wants[:0]
	for _, slot := range t.missing {
		wants = append(wants, LookupKey{t.Hash(slot), t.Key(slot), suffix})
	}
	return wants
}

// filled declares that the rows of the missing slots have been loaded.
func (t *Table) filled() {
	for _, slot := range t.missing {
		t.flags[slot] &^= flagHollow | flagWanted
	}
	t.missing = t.missing[:0]
}

// mark records that state which belongs to the slot's key, but is kept elsewhere, has changed. The
// slot stays in memory until that change is committed.
func (t *Table) mark(slot uint32) {
	if !t.partial {
		return
	}
	if f := t.flags[slot]; f&flagMarked == 0 {
		t.flags[slot] = f | flagMarked
		t.marks = append(t.marks, slot)
		t.both += int(f & flagDirty / flagDirty)
	}
}

// markInFlight records that all changes since the last barrier are part of the given snapshot.
func (t *Table) markInFlight(snapshot uint64) {
	for _, slot := range t.marks {
		f := t.flags[slot]
		if t.flags[slot] = f&^flagMarked | flagInFlight; f&flagInFlight == 0 {
			t.inFlight = append(t.inFlight, slot)
		}
	}
	t.inFlightSnapshot, t.dirty, t.marks, t.both = snapshot, t.dirty[:0], t.marks[:0], 0
}

// settle makes slots evictable whose changes are committed. Committed is the number of the last
// committed snapshot.
func (t *Table) settle(committed uint64) {
	if t.inFlightSnapshot <= committed {
		for _, slot := range t.inFlight {
			t.flags[slot] &^= flagInFlight
		}
		t.inFlight = t.inFlight[:0]
	}
}

// busy returns the number of slots that cannot be evicted. It may be too high, never too low.
func (t *Table) busy() int { return t.changed() + len(t.inFlight) }

// changed returns the number of slots whose state has changed since the last barrier. It may be too high, never too low.
func (t *Table) changed() int { return len(t.dirty) + len(t.marks) - t.both }

// evict chooses up to n slots without uncommitted changes that have not been used lately, and calls
// drop for each. It must remove the slot by drop or hollow. evict returns the number of slots
// chosen.
//
// It runs the CLOCK algorithm: the hand clears the mark of used slots, and evicts a slot whose mark
// is still clear when it returns.
func (t *Table) evict(n int, drop func(slot uint32)) (evicted int) {
	if !t.partial {
		return 0
	}
	// Slots are dropped in chunks, so that the index entries of a whole chunk are read together.
	var found [probeRows]uint32
	slots, k := uint32(t.limit()), 0
	flush := func() {
		t.warm(found[:k])
		for _, slot := range found[:k] {
			drop(slot)
		}
		evicted, k = evicted+k, 0
	}
	for left := 2 * slots; left > 0 && evicted+k < n; left-- {
		if t.hand++; t.hand >= slots {
			flush() // before the hand meets them again
			t.hand = 0
		}
		slot := t.hand
		switch f := t.flags[slot]; {
		case !t.inUse(slot) || f&(flagBusy|flagHollow) != 0:
		case f&flagUsed != 0:
			t.flags[slot] = f &^ flagUsed
		default:
			if found[k], k = slot, k+1; k == probeRows {
				flush()
			}
		}
	}
	flush()
	return evicted
}

// drop evicts a slot. Its row remains in segments.
func (t *Table) drop(slot uint32) { t.remove(slot) }

// hollow evicts the values of a slot but keeps its key in memory.
func (t *Table) hollow(slot uint32) {
	for i := range t.Cols {
		t.Cols[i].zero(slot)
	}
	t.flags[slot] = flagHollow
}

// dropHollow evicts a hollow slot, unless it is listed as missing.
func (t *Table) dropHollow(slot uint32) {
	if t.flags[slot]&flagWanted == 0 {
		t.remove(slot)
	}
}

// idle reports whether a slot can be evicted: it has values, and all its changes are committed.
func (t *Table) idle(slot uint32) bool { return t.flags[slot]&(flagBusy|flagHollow) == 0 }

// isHollow reports whether the slot's values must be read from segments.
func (t *Table) isHollow(slot uint32) bool { return t.flags[slot]&flagHollow != 0 }
