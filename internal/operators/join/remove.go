package join

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// A retraction searches the list of its key. Many retractions from a long list, such as the only one of a
// cross join, would take quadratic time, so a batch indexes the list after some searches.
const (
	longList        = 64
	searchesPerList = 16
)

// removalIndex finds the entries that the retractions of one batch refer to. It lacks the entries that
// the batch adds after their list was indexed. These are at the front of the list.
type removalIndex struct {
	searches map[uint32]int // by key slot
	hashes   []uint64       // by batch row
	entries  map[rowOfKey][]uint32
}

type rowOfKey struct {
	slot uint32
	hash uint64
}

// remove deletes the entry that a retraction refers to, if it was stored.
func (j *join) remove(me *joinState, x *probeRow) {
	same := func(e uint32) bool {
		return (me.expires == nil || me.expires.Time(e) == x.at) &&
			(me.time < 0 || me.timeOf(e) == base.Time(j.b.Times[x.row])) && me.rows.Same(me.table.Cols, e, x.row)
	}
	if r := &j.removals; j.indexForRemoval(me, x.slot) {
		key := rowOfKey{x.slot, r.hashes[x.row]}
		list := r.entries[key]
		if i := slices.IndexFunc(list, same); i >= 0 {
			me.table.Delete(list[i])
			list[i], r.entries[key] = list[0], list[1:]
			return
		}
	}
	for e := me.table.First(x.slot); e != objstate.NoSlot; e = me.table.Next(e) {
		if same(e) {
			me.table.Delete(e)
			return
		}
	}
}

// indexForRemoval counts a search in the list of a key, and reports whether j.removals covers that list.
func (j *join) indexForRemoval(me *joinState, slot uint32) bool {
	r := &j.removals
	switch {
	case r.searches[slot] == searchesPerList:
		return true
	case me.table.Count(slot) < longList:
		return false
	case r.searches == nil:
		r.searches = map[uint32]int{}
	}
	if r.searches[slot]++; r.searches[slot] < searchesPerList {
		return false
	}
	if r.entries == nil {
		r.entries, r.hashes = map[rowOfKey][]uint32{}, me.rows.Hashes(operator.Iota(j.b.N), nil)
		for _, x := range j.probes {
			r.entries[rowOfKey{x.slot, r.hashes[x.row]}] = nil
		}
	}
	stored := rowstore.NewColumnar(me.rows.Fields, me.rows.First) // me.rows stays bound to the batch
	for chunk := range slices.Chunk(slices.Collect(me.table.Of(slot)), 1024) {
		cols := stored.Take(me.table.Cols, chunk)
		stored.Bind(cols)
		for k, hash := range stored.Hashes(operator.Iota(len(chunk)), nil) {
			if list, wanted := r.entries[rowOfKey{slot, hash}]; wanted {
				r.entries[rowOfKey{slot, hash}] = append(list, chunk[k])
			}
		}
		release(cols)
	}
	return true
}
