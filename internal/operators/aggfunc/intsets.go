package aggfunc

import (
	"encoding/binary"
	"math/bits"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/objstate"
)

// intSets has a set of integers for each key, with a flag for each condition under which a value has been seen.
// Values are never removed.
//
// State has the changes of each set in runs: one row of the key for each checkpoint in which it has changed. A
// checkpoint thus costs as much as the changes, however they are spread over large sets. The sets themselves are
// only in memory, and are computed from the runs when a key is read.
type intSets struct {
	runs    *objstate.Entries
	code    func(suffix []byte) int64 // the value of a row that earlier versions wrote for a single one
	all     uint64                    // the flags of the conditions
	of      []keyInts                 // by slot
	changes []intChange               // since the last save
	sorted  []intChange               // scratch: the same, one key after the other
	changed []uint32                  // the slots of their keys
	barrier uint32                    // number of the next barrier
	held    int64                     // bytes of all tables
	warmed  uint64                    // result of reads that warm the cache
}

// keyInts is the set of one key.
type keyInts struct {
	intSet
	changes uint32 // number of its changes since the last save; see sort
	barrier uint32 // the run ends before this barrier
	run     *run   // the object of a row
}

// intChange is new flags of a value.
type intChange struct {
	v     int64
	flags uint64
	slot  uint32
	known bool // the value had others before
}

// maxChanges is the number of changes that are collected before they are added to runs. Together they fit into the
// processor's cache, and each key is looked at once for all of its changes.
const maxChanges = 1 << 15

// newFlags is flags that a value has got for the first time.
type newFlags struct {
	k     int // the row's place in the update
	flags uint64
}

// see adds values[row] to the set of slots[k], for each row rows[k], with the flags under[row]. It returns the flags that
// are new, in the memory of fresh.
func (x *intSets) see(slots []uint32, rows []int32, values []int64, under []uint64, fresh []newFlags) []newFlags {
	one := SingleGroup(slots)
	if one {
		x.extend(slots[:1])
	} else {
		x.extend(slots)
	}
	fresh = fresh[:0]
	for from := 0; from < len(slots); from += seenTogether {
		to := min(from+seenTogether, len(slots))
		var unseen [seenTogether]uint8
		n := 0
		if s := &x.of[slots[from]]; one && s.dense {
			n = s.unseenDense(rows[from:to], values, under, &unseen)
		} else {
			n = x.unseen(slots[from:to], rows[from:to], values, under, &unseen)
		}
		for _, i := range unseen[:n] {
			k := from + int(i)
			row := rows[k]
			if flags := x.Add(slots[k], values[row], under[row]); flags != 0 {
				fresh = append(fresh, newFlags{k, flags})
			}
		}
		if len(x.changes) >= maxChanges {
			x.save()
		}
	}
	return fresh
}

// extend makes room for the sets of slots.
func (x *intSets) extend(slots []uint32) {
	most := uint32(0)
	for _, slot := range slots {
		most = max(most, slot)
	}
	if n := int(most) + 1; n > len(x.of) {
		x.of = append(x.of, make([]keyInts, n+n/2-len(x.of))...)
	}
}

// seenTogether is the number of values that are looked for together.
const seenTogether = 64

// unseen sets out to those of some rows whose value may have new flags, and returns their number. A value that has all
// flags is mostly at its first place. The loops have no branch that depends on the place's content, so that the cache
// misses of many rows overlap. For the other values, add finds the places in the cache.
func (x *intSets) unseen(slots []uint32, rows []int32, values []int64, under []uint64, out *[seenTogether]uint8) (n int) {
	var places [seenTogether]*uint64
	touched := uint64(0)
	for k, slot := range slots {
		s, v := &x.of[slot], values[rows[k]]
		if places[k&(seenTogether-1)] = s.place(v); s.wide {
			touched |= s.touch(v)
		}
	}
	x.warmed = touched
	for k, row := range rows {
		e, v := *places[k&(seenTogether-1)], values[row]
		if x.of[slots[k]].dense {
			e = uint64(v)<<narrowFlags | flagsAt(e, v)
		}
		missing := uint64(int64(e)>>narrowFlags^v) | under[row]&^(e&(1<<narrowFlags-1))
		out[n&(seenTogether-1)] = uint8(k)
		n += int((missing | -missing) >> 63)
	}
	return n
}

// Add adds a value to the set of a key, and returns those flags that are new.
func (x *intSets) Add(slot uint32, v int64, flags uint64) uint64 {
	s := &x.of[slot]
	if s.table == nil {
		x.load(slot)
	}
	held := len(s.table)
	was := s.Add(v, flags)
	x.held += 8 * int64(len(s.table)-held)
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

// save adds the changes to the runs of their keys.
func (x *intSets) save() {
	x.sort()
	from := uint32(0)
	for k, slot := range x.changed {
		if k%seenTogether == 0 {
			x.warmRuns(x.changed[k:min(k+seenTogether, len(x.changed))])
		}
		s := &x.of[slot]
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

// sort copies the changes in the order of the keys in x.changed. It replaces each key's number of changes by the end of
// its part.
func (x *intSets) sort() {
	if len(x.sorted) < len(x.changes) {
		x.sorted = make([]intChange, len(x.changes)+len(x.changes)/4)
	}
	at := uint32(0)
	for _, slot := range x.changed {
		s := &x.of[slot]
		at, s.changes = at+s.changes, at
	}
	for _, c := range x.changes {
		s := &x.of[c.slot]
		x.sorted[s.changes] = c
		s.changes++
	}
}

// warmRuns reads the ends of runs, so that their cache misses overlap.
func (x *intSets) warmRuns(slots []uint32) {
	sum := byte(0)
	for _, slot := range slots {
		if r := x.of[slot].run; r != nil {
			sum |= (*r)[len(*r)-1]
		}
	}
	x.warmed = uint64(sum)
}

// begin adds a run for the changes of a key until the next barrier.
func (x *intSets) begin(slot uint32) {
	if x.runs.Count(slot)%mergedRuns == mergedRuns-1 {
		x.Merge(slot)
	}
	s, size := &x.of[slot], 16
	if s.run != nil { // the next run is probably as long
		size += len(*s.run) * 9 / 8
	}
	r := make(run, 0, size)
	s.barrier, s.run = x.barrier, &r
	x.put(slot, s.run)
}

func (x *intSets) put(slot uint32, r *run) (row uint32) {
	row = x.runs.Add(slot)
	text := &x.runs.Cols[1]
	text.SetObject(row, r)
	text.Valid[row] = true
	return row
}

// load computes the set of a key from its state.
func (x *intSets) load(slot uint32) {
	s := &x.of[slot]
	for row := x.runs.First(slot); row != objstate.NoSlot; row = x.runs.Next(row) {
		x.run(row).each(func(v int64, flags uint64, _ bool) {
			if flags &= x.all; flags != 0 {
				s.Add(v, flags)
			}
		})
	}
	x.held += 8 * int64(len(s.table))
}

// run returns the run in a row. Earlier versions had a row for each value.
func (x *intSets) run(row uint32) run {
	text := &x.runs.Cols[1]
	if r, ok := text.Object(row).(*run); ok {
		return *r
	}
	if text.Valid[row] {
		return run(text.Strings[row])
	}
	return run{0}.append(x.code(x.runs.Suffix(row)), 0, uint64(x.runs.Cols[0].Ints[row]), false)
}

const (
	// mergedRuns is the number of runs of similar size that become one.
	mergedRuns = 8
	// runClasses is the number of sizes that are told apart, each eight times the one before. Runs of the last one
	// stay as they are.
	runClasses = 6
	largeRun   = 1 << (3 * (runClasses - 1))
)

// Merge joins small runs, so that a key that changes in each checkpoint has few of them. Each value is written
// again at most once for each class of sizes.
func (x *intSets) Merge(slot uint32) {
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

// flush ends the runs of all keys. It is called before a barrier.
func (x *intSets) flush() {
	x.save()
	x.barrier++
}

// Bytes implements objstate.Beside.
func (x *intSets) Bytes() int64 { return x.held }

// Forget implements objstate.Beside.
func (x *intSets) Forget(slot uint32) {
	if int(slot) < len(x.of) {
		x.held -= 8 * int64(len(x.of[slot].table))
		x.of[slot] = keyInts{}
	}
}

// integerCode returns the function that decodes a value of type t from a key with it alone, or nil if t is not an
// integer or a time.
func integerCode(t arrow.DataType) func(key []byte) int64 {
	switch {
	case arrow.IsUnsignedInteger(t.ID()):
		return func(key []byte) int64 { return int64(binary.BigEndian.Uint64(key[1:])) }
	case arrow.IsInteger(t.ID()) || t.ID() == arrow.DATE32 || t.ID() == arrow.TIMESTAMP:
		return func(key []byte) int64 { return int64(binary.BigEndian.Uint64(key[1:]) ^ 1<<63) }
	}
	return nil
}
