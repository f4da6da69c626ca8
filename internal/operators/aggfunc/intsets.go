package aggfunc

import (
	"encoding/binary"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// intSets is the valueSet for integers over append-only input.
//
// A small set is stored as a log of runs, so a checkpoint writes little more than the changes. The
// set itself exists only in memory, and is rebuilt from the log when its key is loaded. A set that
// outgrows maxLogged moves to pages, which are read and evicted one by one. Its intSet is then a
// cache that discards duplicates.
//
// With a table entry for each value, as strings have, finding and writing the entries would
// dominate a distinct count of ids.
type intSets struct {
	argument
	store      *objstate.Store
	table      *objstate.Entries
	all        uint64      // mask of the filters in use
	bounded    bool        // see Context.Bounded
	maxLogged  int32       // the number of values beyond which a set moves to pages
	sets       []keyInts   // indexed by slot
	changes    []intChange // not yet appended to runs
	changed    []uint32    // slots that occur in changes
	barrier    uint32      // number of the next barrier
	bytes      int64       // total size of the sets
	prefetched uint64      // keeps the compiler from eliminating prefetch loads

	// Scratch space.
	sorted        []intChange // changes grouped by key
	unsure        []pagedValue
	heads, others rowRequests
}

// keyInts is the set of one key.
type keyInts struct {
	intSet
	changes uint32 // number of buffered changes; see sort
	barrier uint32 // run and head are valid until this barrier
	run     *run   // the end of the log, which the head references
	head    uint32 // a row of the table
	loaded  bool
	paged   bool
}

// maxLoggedValues bounds intSets.maxLogged. Replaying such a log takes less than a millisecond.
const maxLoggedValues = 1 << 14

// intChange records that a value has gained flags.
type intChange struct {
	v     int64
	flags uint64
	slot  uint32
	known bool // the value was already in the set
}

// maxChanges is the size of the change buffer. Buffering amortizes the access to each key's run,
// and this many changes still fit in the CPU cache.
const maxChanges = 1 << 15

func (*intSets) schema(int) segment.Schema {
	return segment.Schema{{Name: seenColumn, Type: types.Int64}, changesField}
}

func (x *intSets) open(store *objstate.Store, keys *objstate.Keys, table *objstate.Entries, filters int) {
	x.store, x.table = store, table
	x.all, x.barrier = 1<<filters-1, 1
	table.Sparse()
	keys.AddSidecar(x)
}

func (x *intSets) apply(rows []int32, slots []uint32, masks []uint64, dst []setChange) []setChange {
	return x.insert(slots, rows, x.Ints, masks, dst)
}

// insert adds values[rows[k]] with the flags masks[rows[k]] to the set of slots[k], for each k. It
// returns the changes, reusing fresh.
func (x *intSets) insert(slots []uint32, rows []int32, values []int64, masks []uint64, fresh []setChange) []setChange {
	one := SingleGroup(slots)
	if one {
		x.extend(slots[:1])
	} else {
		x.extend(slots)
	}
	fresh = fresh[:0]
	x.maxLogged = x.logLimit()
	largest, most := objstate.NoSlot, x.maxLogged
	// Most rows are duplicates. A cheap probe discards them, and only the rest take the full
	// insert.
	for from := 0; from < len(slots); from += probeBatch {
		to := min(from+probeBatch, len(slots))
		var unseen [probeBatch]uint8
		n := 0
		if s := &x.sets[slots[from]]; one && s.dense {
			n = s.probeDense(rows[from:to], values, masks, &unseen)
		} else {
			n = x.probe(slots[from:to], rows[from:to], values, masks, &unseen)
		}
		for _, i := range unseen[:n] {
			k := from + int(i)
			slot, v := slots[k], values[rows[k]]
			s := &x.sets[slot]
			if !s.loaded {
				x.load(slots[k:])
			}
			switch flags := x.add(slot, v, masks[rows[k]]); {
			case flags == 0:
			// A duplicate that was not in its home cell.
			case s.paged:
				x.unsure = append(x.unsure, pagedValue{setChange: setChange{k, flags}, v: v, slot: slot})
			default:
				fresh = append(fresh, setChange{k, flags})
				if s.n > most {
					largest, most = slot, s.n
				}
			}
		}
		if len(x.changes) >= maxChanges {
			x.save()
		}
	}
	fresh = x.resolve(fresh)
	// Pages may take several times the memory of their set, so only one set moves per batch.
	if largest != objstate.NoSlot {
		x.moveToPages(largest)
	}
	return fresh
}

// logLimit returns the current value for x.maxLogged.
func (x *intSets) logLimit() int32 {
	if x.bounded { // pages would only save memory
		return int32(min(1<<30, x.store.RowBudget()))
	}
	return int32(min(maxLoggedValues, x.store.RowBudget()/8))
}

// extend grows x.sets to cover slots.
func (x *intSets) extend(slots []uint32) {
	if n := int(slices.Max(slots)) + 1; n > len(x.sets) {
		x.sets = append(x.sets, make([]keyInts, n+n/2-len(x.sets))...)
	}
}

// probeBatch is the number of lookups whose cache misses are overlapped.
const probeBatch = 64

// probe checks each value's home cell only. It writes the positions of the rows that may be new to
// out, and returns their count. No branch depends on a cell's content, so the cache misses overlap,
// and the subsequent inserts find their cells in the cache.
func (x *intSets) probe(slots []uint32, rows []int32, values []int64, masks []uint64, out *[probeBatch]uint8) (n int) {
	var cells [probeBatch]*uint64
	touched := uint64(0)
	for k, slot := range slots {
		s, v := &x.sets[slot], values[rows[k]]
		cells[k&(probeBatch-1)] = s.homeCell(v)
		if s.wide {
			touched |= s.prefetch(v)
		}
	}
	x.prefetched = touched
	for k, row := range rows {
		e, v := *cells[k&(probeBatch-1)], values[row]
		if x.sets[slots[k]].dense {
			e = uint64(v)<<narrowFlags | flagsAt(e, v)
		}
		missing := uint64(int64(e)>>narrowFlags^v) | masks[row]&^(e&(1<<narrowFlags-1))
		out[n&(probeBatch-1)] = uint8(k)
		n += int((missing | -missing) >> 63)
	}
	return n
}

// add adds a value to a key's set, and returns the flags that it gained.
func (x *intSets) add(slot uint32, v int64, flags uint64) uint64 {
	s := &x.sets[slot]
	held := len(s.table)
	was := s.add(v, flags)
	x.bytes += 8 * int64(len(s.table)-held)
	if flags &^= was; flags == 0 || s.paged {
		return flags
	}
	if s.changes == 0 {
		x.changed = append(x.changed, slot)
	}
	s.changes++
	x.changes = append(x.changes, intChange{v, flags, slot, was != 0})
	return flags
}

// flush implements valueSet.
func (x *intSets) flush(barrier bool) {
	x.save()
	if barrier {
		x.barrier++
	}
}

// Bytes implements objstate.Sidecar.
func (x *intSets) Bytes() int64 { return x.bytes }

// Forget implements objstate.Sidecar.
func (x *intSets) Forget(slot uint32) {
	if int(slot) < len(x.sets) {
		x.bytes -= 8 * int64(len(x.sets[slot].table))
		x.sets[slot] = keyInts{}
	}
}

// intDecoder returns a decoder for single-column keys of type t, or nil if t does not have an
// integer layout.
func intDecoder(t arrow.DataType) func(key []byte) int64 {
	switch types.LayoutOf(t) {
	case types.Uint:
		return func(key []byte) int64 { return int64(binary.BigEndian.Uint64(key[1:])) }
	case types.Int:
		return func(key []byte) int64 { return int64(binary.BigEndian.Uint64(key[1:]) ^ 1<<63) }
	}
	return nil
}
