package timers

import "github.com/sabot-stream/sabot/internal/base"

// intervalBits is the number of bits for a timer's time within its interval. Intervals are 2^22
// microseconds long, about 4 seconds, so that time, id, slot and state fit into one word.
const (
	intervalBits  = 22
	intervalWidth = 1 << intervalBits
)

// item packs a timer into one word. From the most significant bit, it holds the time within the
// interval, the ID, the slot and the state, so items sort in firing order.
type item uint64

// state records whether a timer is set and whether it has been checkpointed.
type state uint8

const (
	absent    state = iota // no entry
	tombstone              // fired or canceled
	fresh                  // set since the last snapshot
	stored                 // set, and written by a snapshot

	stateBits = 2
	stateMask = 1<<stateBits - 1
)

func itemOf(t Timer) item {
	return item(uint64(t.At)<<(64-intervalBits) | uint64(t.ID)<<(32+stateBits) | uint64(t.Slot)<<stateBits)
}

func (i item) state() state { return state(i & stateMask) }

func (i item) set() bool { return i.state() >= fresh }

func intervalOf(at base.Time) int64 { return int64(at) >> intervalBits }

// interval is one bucket of the calendar queue: a hash set of items. When it becomes the earliest
// interval, its items are also sorted into a queue.
type interval struct {
	number  int64
	entries []item // open addressing with linear probing; 0 is a free entry
	shift   uint   // shifts a hash right to an index into entries
	used    int    // entries that are not free, tombstones included
	live    int    // entries of timers that are set

	dirty  bool   // whether Set.dirty lists the interval
	recent []item // timers added since the last call to Changes
	many   bool   // recent is incomplete, and Changes must scan all entries

	queue queue
}

// minEntries is the minimum size of a hash set.
const minEntries = 16

// reset empties the interval and gives it a new number.
func (v *interval) reset(number int64) {
	if v.entries == nil {
		v.resize(minEntries)
	}
	clear(v.entries)
	v.number, v.used, v.live, v.recent, v.many = number, 0, 0, v.recent[:0], false
}

// resize allocates an empty hash set of n entries, where n is a power of two.
func (v *interval) resize(n int) {
	v.entries, v.shift = make([]item, n), 64
	for ; n > 1; n /= 2 {
		v.shift--
	}
}

// find returns the index of a timer's entry, or the index at which to add it, and its state.
func (v *interval) find(i item) (at int, s state) {
	h := uint64(i) >> stateBits
	h = (h ^ h>>31) * 0x9e3779b97f4a7c15
	mask := len(v.entries) - 1
	for at = int(h >> v.shift); ; at++ {
		e := v.entries[at&mask]
		if e == 0 {
			return at & mask, absent
		}
		if e^i <= stateMask {
			return at & mask, e.state()
		}
	}
}

// add sets a timer that is not set, given the index and the state returned by find.
func (v *interval) add(i item, at int, was, now state) {
	v.live++
	if was == tombstone {
		v.entries[at] = i | item(now)
		return
	}
	v.entries[at] = i | item(now)
	if v.used++; 8*v.used > 5*len(v.entries) {
		v.rebuild()
	}
}

// drop replaces an entry by a tombstone. Clearing it would break the probe sequences of other
// timers.
func (v *interval) drop(at int) {
	v.entries[at] = v.entries[at]&^stateMask | item(tombstone)
	v.live--
}

// rebuild drops all tombstones and fits the hash set to the number of timers that are set.
func (v *interval) rebuild() {
	old := v.entries
	n := minEntries
	for 8*(v.live+1) > 3*n {
		n *= 2
	}
	v.resize(n)
	v.used = 0
	for _, e := range old {
		if e.set() {
			at, _ := v.find(e &^ stateMask)
			v.entries[at] = e
			v.used++
		}
	}
}

// compact frees memory once most entries are tombstones. Otherwise, repeatedly setting and
// canceling timers would grow the interval without bound.
func (v *interval) compact(s *sorter) {
	if v.used-v.live > 32+3*v.live {
		v.rebuild()
	}
	if v.queue.sorted && v.queue.len() > 64+2*v.live {
		v.queue.clear(s)
	}
}

// trackAdded records a new timer for Changes. Beyond an eighth of the entries, a full scan is
// cheaper.
func (v *interval) trackAdded(i item) {
	if v.many = v.many || len(v.recent) >= len(v.entries)/8; !v.many {
		v.recent = append(v.recent, i)
	}
}

// flush calls put for each fresh timer and marks it as stored.
func (v *interval) flush(put func(Timer)) {
	if v.many {
		for at, e := range v.entries {
			if e.state() == fresh {
				v.entries[at] = e | item(stored)
				put(v.timer(e))
			}
		}
	}
	for _, i := range v.recent {
		if at, s := v.find(i); s == fresh {
			v.entries[at] |= item(stored)
			put(v.timer(i))
		}
	}
	v.recent, v.many = v.recent[:0], false
}

// timer unpacks an item.
func (v *interval) timer(i item) Timer {
	at := v.number<<intervalBits | int64(i>>(64-intervalBits))
	return Timer{At: base.Time(at), Slot: uint32(i >> stateBits), ID: uint8(i >> (32 + stateBits))}
}

// first returns the interval's earliest timer and the index of its entry. At least one timer must
// be set.
func (v *interval) first(s *sorter) (i item, at int) {
	if !v.queue.sorted {
		v.queue.fill(v.entries, s)
	}
	for {
		i = v.queue.first()
		at, state := v.find(i)
		if state >= fresh {
			return i, at
		}
		v.queue.pop() // a tombstone
	}
}
