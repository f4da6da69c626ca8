package objstate

import (
	"math"
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// TailSpec describes entries that are ordered by a rank, where a change needs only the rows of the
// same or a higher rank, and a bounded context before them.
type TailSpec struct {
	Rank       func(row uint32) int64 // must be the same for all versions of a row
	Rows       int                    // most rows in the context; 0: any number
	Span       int64                  // greatest distance in rank within the context; 0: any
	AppendOnly bool                   // rows are never deleted
}

// Tail keeps only the highest-ranking rows of each key in memory once memory is short. Rows that
// arrive roughly in order then need no reads, however many rows their key has. Whenever the rows in
// memory change, the key is no longer Known.
type Tail struct {
	TailSpec
	e     *Entries
	keys  []keyTail // by slot; a slot beyond it has all its rows
	slots []uint32  // keys that Load must read
	ranks []int64   // scratch of sorted
}

// keyTail describes which rows of a key are in memory. The zero value means all.
type keyTail struct {
	unread    bool  // none
	truncated bool  // only rows whose rank is at least floor
	floor     int64 // if snapshot
	safe      int64 // if snapshot: the lowest rank whose context is in memory

	// While the key is read:
	wanted bool
	need   int64 // the next value of safe
	least  int64 // the next value of floor
	trimAt int   // number of rows at which least is raised again
}

// minTail is the number of rows below which a key is not worth shortening.
const minTail = 8

// Tail declares the order of the rows. It must be called before the first batch, and for at most one
// table of the keys. The operator must call Want and Load before it uses any rows.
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

// reset is called for keys that have just come into memory.
func (t *Tail) reset(slots []uint32) {
	for _, slot := range slots {
		*t.of(slot) = keyTail{unread: t.e.h.p.lazy}
	}
}

// Request announces changes at ranks[i] of the keys in slots[i]. It returns the keys that Load will read.
func (t *Tail) Request(slots []uint32, ranks []int64) []uint32 {
	for i, slot := range slots {
		switch k := t.of(slot); {
		case k.wanted:
			k.need = min(k.need, ranks[i])
		case k.unread || k.truncated && ranks[i] < k.safe:
			k.wanted, k.need, k.least, k.trimAt = true, ranks[i], math.MinInt64, minTail
			t.slots = append(t.slots, slot)
		}
	}
	return t.slots
}

// Load reads the rows that the announced changes need.
func (t *Tail) Load() {
	keys := t.e.k
	keys.wants = keys.wants[:0]
	for _, slot := range t.slots {
		keys.wants = append(keys.wants, LookupKey{Hash: keys.Hash(slot), Key: keys.Key(slot)})
	}
	t.e.h.lookup(keys.wants, base.NoTime)
	for _, slot := range t.slots {
		k := t.of(slot)
		*k = keyTail{truncated: k.least > math.MinInt64, floor: k.least, safe: k.need}
		keys.flags[slot] &^= flagKnown
	}
	t.slots = t.slots[:0]
}

// load applies row i of a segment to a key. row is its version in memory, or NoSlot.
func (t *Tail) load(slot, row uint32, rows *segment.Rows, i int) {
	// From the floor up, memory is newer than the segments, both in the rows it has and those it lacks.
	k, e := t.of(slot), t.e
	if row != NoSlot && k.truncated && t.Rank(row) >= k.floor {
		return
	}
	if e.load(slot, row, rows, i); rows.Ops[i] == segment.Delete {
		return
	}
	if rank := t.Rank(e.last); rank < k.least || k.truncated && rank >= k.floor {
		e.forget(e.last)
		return
	}
	// Rows come in no useful order, so the context is narrowed whenever the key has doubled. That is
	// wrong if a newer segment may still delete rows of the context.
	if t.AppendOnly && e.Count(slot) >= k.trimAt {
		if k.least = max(k.least, t.context(t.sorted(slot), k.need)); k.truncated {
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

// context returns the lowest rank that a change at the given rank needs.
func (t *Tail) context(sorted []int64, rank int64) int64 {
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
			t.e.forget(row)
			dropped++
		}
	}
	return dropped
}

// shrink evicts the early rows of keys without uncommitted changes, and returns their number. A
// quarter stays, for rows that arrive out of order.
func (t *Tail) shrink() (dropped int) {
	if !t.Active() {
		return 0
	}
	keys := t.e.k
	for slot := range uint32(keys.limit()) {
		n := t.e.Count(slot)
		if n < minTail+2*t.Rows || !keys.idle(slot) {
			continue
		}
		k, ranks := t.of(slot), t.sorted(slot)
		safe := ranks[n-n/4]
		if floor := t.context(ranks, safe); floor > ranks[0] {
			dropped += t.dropBelow(slot, floor)
			*k = keyTail{truncated: true, floor: floor, safe: safe}
			keys.flags[slot] &^= flagKnown
		}
	}
	return dropped
}
