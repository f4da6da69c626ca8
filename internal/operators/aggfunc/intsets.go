package aggfunc

import (
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// intSets is the valueSet for integers over append-only input.
//
// Its state is log-structured: each checkpoint appends one run per changed key, so its cost is
// proportional to the changes rather than to the size of the sets. The sets themselves exist only
// in memory, and are rebuilt from the runs when a key is loaded.
type intSets struct {
	argument
	runs       *objstate.Entries
	decodeKey  func(suffix []byte) int64 // decodes a row with a single value; see convertFlags
	all        uint64                    // mask of the filters in use
	sets       []keyInts                 // indexed by slot
	changes    []intChange               // not yet appended to runs
	sorted     []intChange               // scratch: changes grouped by key
	changed    []uint32                  // slots that occur in changes
	barrier    uint32                    // number of the next barrier
	bytes      int64                     // total size of the sets
	prefetched uint64                    // keeps the compiler from eliminating prefetch loads
}

// keyInts is the set of one key.
type keyInts struct {
	intSet
	changes uint32 // number of buffered changes; see sort
	barrier uint32 // the barrier that seals run
	run     *run   // the latest run, which a state row references
}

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

func (x *intSets) open(keys *objstate.Keys, table *objstate.Entries, filters int) {
	x.runs, x.all, x.barrier = table, 1<<filters-1, 1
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
			row := rows[k]
			if flags := x.add(slots[k], values[row], masks[row]); flags != 0 {
				fresh = append(fresh, setChange{k, flags})
			}
		}
		if len(x.changes) >= maxChanges {
			x.save()
		}
	}
	return fresh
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
	if s.table == nil {
		x.load(slot)
	}
	held := len(s.table)
	was := s.add(v, flags)
	x.bytes += 8 * int64(len(s.table)-held)
	if flags &^= was; flags == 0 {
		return 0
	}
	if s.changes == 0 {
		x.changed = append(x.changed, slot)
	}
	s.changes++
	x.changes = append(x.changes, intChange{v, flags, slot, was != 0})
	return flags
}

// save appends the buffered changes to the runs of their keys.
func (x *intSets) save() {
	x.sort()
	from := uint32(0)
	for k, slot := range x.changed {
		if k%probeBatch == 0 {
			x.prefetchRuns(x.changed[k:min(k+probeBatch, len(x.changed))])
		}
		s := &x.sets[slot]
		if s.barrier != x.barrier {
			x.begin(slot)
		}
		r, before := append(*s.run, 0), int64(0)
		for i := from; i < s.changes; i++ {
			c := &x.sorted[i]
			r, before = r.append(c.v, before, c.flags, c.known), c.v
		}
		*s.run, from, s.changes = r, s.changes, 0
	}
	x.changes, x.changed = x.changes[:0], x.changed[:0]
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
		if r := x.sets[slot].run; r != nil {
			sum |= (*r)[len(*r)-1]
		}
	}
	x.prefetched = uint64(sum)
}

// begin starts a key's run for the current checkpoint interval.
func (x *intSets) begin(slot uint32) {
	if x.runs.Count(slot)%mergedRuns == mergedRuns-1 {
		x.compact(slot)
	}
	s, size := &x.sets[slot], 16
	if s.run != nil { // expect a similar length
		size += len(*s.run) * 9 / 8
	}
	r := make(run, 0, size)
	s.barrier, s.run = x.barrier, &r
	x.put(slot, s.run)
}

func (x *intSets) put(slot uint32, r *run) (row uint32) {
	row = x.runs.Add(slot)
	column := &x.runs.Cols[1]
	column.SetObject(row, r)
	column.Valid[row] = true
	return row
}

// load rebuilds a key's set from its runs.
func (x *intSets) load(slot uint32) {
	s := &x.sets[slot]
	for row := x.runs.First(slot); row != objstate.NoSlot; row = x.runs.Next(row) {
		x.run(row).each(func(v int64, flags uint64, _ bool) {
			if flags &= x.all; flags != 0 {
				s.add(v, flags)
			}
		})
	}
	x.bytes += 8 * int64(len(s.table))
}

// run returns the run in a state row. It converts the single-value rows that convertFlags writes.
func (x *intSets) run(row uint32) run {
	column := &x.runs.Cols[1]
	if r, ok := column.Object(row).(*run); ok {
		return *r
	}
	if column.Valid[row] {
		return run(column.Strings[row])
	}
	return run{0}.append(x.decodeKey(x.runs.Suffix(row)), 0, uint64(x.runs.Cols[0].Ints[row]), false)
}

const (
	// mergedRuns is the number of runs in a size class that triggers a compaction.
	mergedRuns = 8
	// runClasses is the number of size classes, which grow by a factor of eight. The largest class
	// is never compacted.
	runClasses = 6
	largeRun   = 1 << (3 * (runClasses - 1))
)

// compact concatenates a key's small runs, by size-tiered compaction. Each value is rewritten at
// most once per size class.
func (x *intSets) compact(slot uint32) {
	var by [runClasses][]uint32
	add := func(row uint32, bytes int) {
		c := min((bits.Len(uint(bytes))-1)/3, runClasses-1)
		by[c] = append(by[c], row)
	}
	for row := range x.runs.Of(slot) {
		add(row, len(x.run(row)))
	}
	for c := range runClasses - 1 {
		if len(by[c]) < mergedRuns {
			continue
		}
		all := new(run)
		for _, row := range by[c] {
			*all = append(*all, x.run(row)...)
			x.runs.Delete(row)
			if len(*all) >= largeRun {
				x.put(slot, all)
				all = new(run)
			}
		}
		if len(*all) > 0 {
			add(x.put(slot, all), len(*all))
		}
	}
}

// flush implements valueSet. A barrier seals all runs.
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
