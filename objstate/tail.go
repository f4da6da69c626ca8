package objstate

import (
	"math"
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// TailSpec describes entries that are ordered by rank. A change at some rank may depend only on
// rows of the same or a higher rank, and on a bounded lookback before it, like a SQL window frame.
type TailSpec struct {
	Rank       func(row uint32) int64 // must be the same for all versions of a row
	Rows       int                    // maximum number of rows in the lookback, or 0 for no limit
	Span       int64                  // maximum rank distance of the lookback, or 0 for no limit
	AppendOnly bool                   // rows are never deleted
}

// Tail keeps only the highest-ranking rows of each key in memory under memory pressure. Rows that
// arrive roughly in order then cause no reads, however large their key is. Loading or evicting rows
// resets Table.Cached for the key.
type Tail struct {
	TailSpec
	e     *Entries
	keys  []keyTail // by slot; slots beyond the end are fully loaded
	slots []uint32  // keys that Load must read
	ranks []int64   // scratch
}

// keyTail describes which rows of a key are in memory. The zero value means all.
type keyTail struct {
	unread    bool // no rows are loaded
	truncated bool // only rows with a rank of at least floor are loaded
	floor     int64
	safe      int64 // if truncated, the lowest rank whose lookback is loaded

	// The remaining fields are used between Request and the end of Load.
	wanted bool
	need   int64 // the next value of safe
	least  int64 // the next value of floor
	trimAt int   // row count at which least is recomputed
}

// minTail is the number of rows below which a key is not worth truncating.
const minTail = 8

// Tail enables paging by rank. It must be called before the first batch, and on at most one table
// of a Keys. The operator must call Request and Load before it accesses any rows.
func (e *Entries) Tail(spec TailSpec) *Tail {
	e.k.tail = &Tail{TailSpec: spec, e: e}
	return e.k.tail
}

// Active reports whether keys may lack some of their rows.
func (t *Tail) Active() bool { return !t.e.k.Complete() && t.e.h.p.lazy }

func (t *Tail) of(slot uint32) *keyTail {
	if n := int(slot) + 1 - len(t.keys); n > 0 {
		t.keys = append(t.keys, make([]keyTail, n)...)
	}
	return &t.keys[slot]
}

// reset initializes the state of keys that have just been loaded.
func (t *Tail) reset(slots []uint32) {
	for _, slot := range slots {
		*t.of(slot) = keyTail{unread: t.e.h.p.lazy}
	}
}

// Request announces a change at ranks[i] for each key slots[i]. It returns the keys that Load will
// read.
func (t *Tail) Request(slots []uint32, ranks []int64) []uint32 {
	for i, slot := range slots {
		switch k := t.of(slot); {
		case k.wanted:
			k.need = min(k.need, ranks[i])
		case k.unread || (k.truncated && ranks[i] < k.safe):
			k.wanted, k.need, k.least, k.trimAt = true, ranks[i], math.MinInt64, minTail
			t.slots = append(t.slots, slot)
		}
	}
	return t.slots
}

// Load reads the rows that the announced changes need.
func (t *Tail) Load() {
	keys := t.e.k
	keys.lookups = keys.lookups[:0]
	for _, slot := range t.slots {
		keys.lookups = append(keys.lookups, LookupKey{Hash: keys.Hash(slot), Key: keys.Key(slot)})
	}
	t.e.h.lookup(keys.lookups, base.NoTime)
	for _, slot := range t.slots {
		k := t.of(slot)
		*k = keyTail{truncated: k.least > math.MinInt64, floor: k.least, safe: k.need}
		keys.flags[slot] &^= flagCached
	}
	t.slots = t.slots[:0]
}

// load applies row i of a segment to a key. row is its version in memory, or NoSlot.
func (t *Tail) load(slot, row uint32, rows *segment.Rows, i int) {
	// At and above the floor, memory is authoritative: a row that is absent there has been deleted.
	k, e := t.of(slot), t.e
	if row != NoSlot && k.truncated && t.Rank(row) >= k.floor {
		return
	}
	e.load(slot, row, rows, i)
	if rows.Ops[i] == segment.Delete {
		return
	}
	if rank := t.Rank(e.last); rank < k.least || (k.truncated && rank >= k.floor) {
		e.evictRow(e.last)
		return
	}
	// Rows do not arrive in rank order, so trim to the lookback whenever their number has doubled.
	// This is safe only if no newer segment can delete a row of the lookback.
	if t.AppendOnly && e.Count(slot) >= k.trimAt {
		k.least = max(k.least, t.lookback(t.sorted(slot), k.need))
		if k.truncated {
			k.least = min(k.least, k.floor)
		}
		t.dropBelow(slot, k.least)
		k.trimAt = max(minTail, 2*e.Count(slot))
	}
}

// sorted returns the ranks of a key's rows in memory. They are valid until the next call.
func (t *Tail) sorted(slot uint32) []int64 {
	t.ranks = t.ranks[:0]
	for row := range t.e.Of(slot) {
		t.ranks = append(t.ranks, t.Rank(row))
	}
	slices.Sort(t.ranks)
	return t.ranks
}

// lookback returns the lowest rank on which a change at the given rank depends.
func (t *Tail) lookback(sorted []int64, rank int64) int64 {
	floor := int64(math.MinInt64)
	if before, _ := slices.BinarySearch(sorted, rank); t.Rows > 0 && before >= t.Rows {
		floor = sorted[before-t.Rows]
	}
	if t.Span > 0 && rank > math.MinInt64+t.Span {
		floor = max(floor, rank-t.Span)
	}
	return floor
}

func (t *Tail) dropBelow(slot uint32, floor int64) (dropped int) {
	for row := range t.e.Of(slot) {
		if t.Rank(row) < floor {
			t.e.evictRow(row)
			dropped++
		}
	}
	return dropped
}

// shrink evicts the low-ranking rows of clean keys and returns their number. It keeps the top
// quarter and its lookback, for rows that arrive out of order.
func (t *Tail) shrink() (dropped int) {
	if !t.Active() {
		return 0
	}
	keys := t.e.k
	for slot := range uint32(keys.limit()) {
		n := t.e.Count(slot)
		if n < minTail+2*t.Rows || !keys.evictable(slot) {
			continue
		}
		k, ranks := t.of(slot), t.sorted(slot)
		safe := ranks[n-n/4]
		if floor := t.lookback(ranks, safe); floor > ranks[0] {
			dropped += t.dropBelow(slot, floor)
			*k = keyTail{truncated: true, floor: floor, safe: safe}
			keys.flags[slot] &^= flagCached
		}
	}
	return dropped
}
