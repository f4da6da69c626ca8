package objstate

// request marks a slot of a partial table as referenced, and queues it for loading if it is
// unloaded.
func (t *Table) request(slot uint32) {
	if !t.partial {
		return
	}
	f := t.flags[slot] | flagReferenced
	if f&(flagUnloaded|flagQueued) == flagUnloaded {
		f |= flagQueued
		t.missing = append(t.missing, slot)
	}
	t.flags[slot] = f
}

// lookupKeys returns the lookup keys of the queued slots, reusing the given slice.
func (t *Table) lookupKeys(lookups []LookupKey, suffix []byte) []LookupKey {
	lookups = lookups[:0]
	for _, slot := range t.missing {
		lookups = append(lookups, LookupKey{Hash: t.Hash(slot), Key: t.Key(slot), Suffix: suffix})
	}
	return lookups
}

// markLoaded marks the queued slots as loaded and empties the queue.
func (t *Table) markLoaded() {
	for _, slot := range t.missing {
		t.flags[slot] &^= flagUnloaded | flagQueued
	}
	t.missing = t.missing[:0]
}

// pin keeps a key in memory until the next snapshot commits. It is for changes that do not dirty
// the key's own row, such as a tombstone or a modified entry.
func (t *Table) pin(slot uint32) {
	if !t.partial {
		return
	}
	if f := t.flags[slot]; f&flagPinned == 0 {
		t.flags[slot] = f | flagPinned
		t.pins = append(t.pins, slot)
		t.both += int(f & flagDirty / flagDirty)
	}
}

// markInFlight records that all changes since the last barrier are part of the given snapshot.
func (t *Table) markInFlight(snapshot uint64) {
	for _, slot := range t.pins {
		f := t.flags[slot]
		t.flags[slot] = f&^flagPinned | flagInFlight
		if f&flagInFlight == 0 {
			t.inFlight = append(t.inFlight, slot)
		}
	}
	t.inFlightSnapshot, t.dirty, t.pins, t.both = snapshot, t.dirty[:0], t.pins[:0], 0
}

// onCommit makes the in-flight slots evictable if their snapshot has been committed.
func (t *Table) onCommit(committed uint64) {
	if t.inFlightSnapshot <= committed {
		for _, slot := range t.inFlight {
			t.flags[slot] &^= flagInFlight
		}
		t.inFlight = t.inFlight[:0]
	}
}

// uncommitted returns an upper bound on the number of slots that cannot be evicted.
func (t *Table) uncommitted() int { return t.changed() + len(t.inFlight) }

// changed returns an upper bound on the number of slots modified since the last barrier.
func (t *Table) changed() int { return len(t.dirty) + len(t.pins) - t.both }

// evict chooses up to n clean, cold slots and returns how many it found. It passes each to drop,
// which must remove or unload the slot.
//
// This is the CLOCK algorithm: the hand clears the reference bit of each slot that it passes, and
// evicts a slot whose bit is already clear.
func (t *Table) evict(n int, drop func(slot uint32)) (evicted int) {
	if !t.partial {
		return 0
	}
	// Collect victims in groups, so that their index entries can be prefetched.
	var found [probeRows]uint32
	slots, k := uint32(t.limit()), 0
	flush := func() {
		t.prefetch(found[:k])
		for _, slot := range found[:k] {
			drop(slot)
		}
		evicted, k = evicted+k, 0
	}
	for left := 2 * slots; left > 0 && evicted+k < n; left-- {
		if t.hand++; t.hand >= slots {
			flush() // otherwise the second pass would choose the same victims again
			t.hand = 0
		}
		slot := t.hand
		switch f := t.flags[slot]; {
		case !t.inUse(slot) || f&(flagUncommitted|flagUnloaded) != 0:
		case f&flagReferenced != 0:
			t.flags[slot] = f &^ flagReferenced
		default:
			found[k] = slot
			k++
			if k == probeRows {
				flush()
			}
		}
	}
	flush()
	return evicted
}

// drop evicts a slot. Its row remains in segments.
func (t *Table) drop(slot uint32) { t.remove(slot) }

// unload evicts the values of a slot but keeps its key.
func (t *Table) unload(slot uint32) {
	t.clearValues(slot)
	t.flags[slot] = flagUnloaded
}

// dropUnloaded frees an unloaded slot, unless it is queued for loading.
func (t *Table) dropUnloaded(slot uint32) {
	if t.flags[slot]&flagQueued == 0 {
		t.remove(slot)
	}
}

// evictable reports whether a slot is loaded and has no uncommitted changes.
func (t *Table) evictable(slot uint32) bool { return t.flags[slot]&(flagUncommitted|flagUnloaded) == 0 }

func (t *Table) isUnloaded(slot uint32) bool { return t.flags[slot]&flagUnloaded != 0 }
