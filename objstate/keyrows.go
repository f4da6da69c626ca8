package objstate

import (
	"github.com/sabot-stream/sabot/objstate/segment"
)

// keyRows is the state of a Keys whose values are stored as Runs.
type keyRows struct {
	runs *Runs // nil if the hash table is the only form of the values in memory
	// The hash table is emptied once it has this many keys.
	cacheKeys int
	reloaded  int // keys that have been read from the runs since cacheKeys last grew
	probes    []probe
}

// Rows is like Values, for a table that is stored as Runs. The hash table is then only a cache in front of
// these, which absorbs the changes of hot keys. It starts with room for the given number of keys; see
// Recycle. k must have no other tables, timers or sidecars.
func (k *Keys) Rows(spec Spec, cacheKeys int) {
	k.runs, k.cacheKeys = k.s.newRuns(k.useValues(spec)), cacheKeys
	k.partial, k.fill = true, k.readRows
	if spec.Packed > 0 {
		k.Cols[len(k.Cols)-1].UseArena()
	}
}

// RowsSpec returns the spec of the table that Keys.Rows or Keys.Values adds for a spec.
func RowsSpec(spec Spec) Spec {
	spec.GainsColumns, spec.SingleRow = true, true
	return spec
}

// readRows loads the values of all queued keys.
func (k *Keys) readRows() {
	r := k.runs
	r.seal()
	probes := k.probes[:0]
	for _, slot := range k.missing {
		probes = append(probes, probeOf(k.Hash(slot), slot))
	}
	k.probes = probes
	step := newStepRead(probes, maxRows, maxRows)
	defer step.close()
	step.columns = len(k.Cols)
	r.newestFirst(0, step.add)
	if !r.resident {
		// A row shadows all older versions, so it does no harm if the segments have some of the runs' rows.
		k.lookups = k.lookupKeys(k.lookups, nil)
		stored := r.lookup(k.lookups)
		step.add(&stored)
	}
	step.each(r, probes, k.Key, func(slot uint32, found []segment.Position) {
		if len(found) == 0 {
			return
		}
		from := step.Block(found[0]).Cols
		for c := range k.Cols {
			k.Cols[c].Set(slot, &from[c], int(found[0].Row))
		}
		// It may have had values only in columns that were since removed.
		if !k.allNull(slot) {
			k.flags[slot] |= flagStored
		}
		k.reloaded++
	})
	r.skipped = 0 // a read of one row steps over no others
	k.markLoaded()
}

// maxRows stands for no limit on a number of rows.
const maxRows = 1<<31 - 1

// writeBack moves the changed values to the log of their runs, which makes all slots evictable.
func (k *Keys) writeBack() {
	k.freeEmpty()
	log := &k.runs.log
	for _, d := range k.deleted { // first, because a key may have been inserted again
		log.add(d.hash, d.key, nil, segment.Delete)
	}
	for i, slot := range k.dirty {
		if i%probeRows == 0 {
			k.Warm(k.dirty[i:min(i+probeRows, len(k.dirty))])
		}
		if k.flags[slot]&flagDirty == 0 { // it was deleted, or is listed twice
			continue
		}
		k.flags[slot] = k.flags[slot]&^flagDirty | flagStored
		log.copyValues(log.add(k.Hash(slot), k.Key(slot), nil, segment.Put), k.Cols, slot)
		if log.Len() >= logRows {
			k.runs.seal()
		}
	}
	for _, slot := range k.pins {
		k.flags[slot] &^= flagPinned
	}
	k.deleted, k.dirty, k.pins, k.both = nil, k.dirty[:0], k.pins[:0], 0
	k.dropDeleted()
}

// Slice is like Runs.Slice, for a table from Rows. The operator must not hold any slot.
func (k *Keys) Slice(lo, hi uint64, visit func(Row) error) (end uint64, err error) {
	k.begin()
	k.writeBack()
	return k.runs.Slice(lo, hi, visit)
}

// Recycle empties the hash table of a table from Rows if it is full. The operator must not hold any slot.
//
// A few passes over all keys cost little. But if the same keys return more often than that, the cache
// doubles.
func (k *Keys) Recycle() {
	// While the table is paged, a miss costs a request, so the memory limit alone decides which keys stay.
	if k.size() < k.cacheKeys || !k.runs.resident {
		return
	}
	const passes = 2
	if rows, _ := k.runs.size(); k.reloaded > passes*rows && k.reloaded > k.cacheKeys {
		k.cacheKeys, k.reloaded = 2*k.cacheKeys, 0
		return
	}
	k.writeBack()
	k.clearKeys()
}
