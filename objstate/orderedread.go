package objstate

import (
	"iter"
	"slices"
	"sort"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// reads holds the rows that an Ordered table has read during the current step.
type reads struct {
	keys      []keyState // by slot; may be shorter than Keys
	windows   []window   // begins with emptyWindow and largeWindow
	epoch     uint64     // increases when all windows are dropped; never 0
	windowsOf uint64     // the Runs.version for which the windows are valid
	hits      []hit      // the chunk from which windows take their memory
	// version increases whenever a window may be outdated, or the numbers of its rows.
	version uint64
}

type keyState struct {
	epoch     uint64 // window is valid if this is the current one
	window    uint32 // the index of its last window
	rows      uint32 // how many of its rows are checked out
	isWritten bool   // some of these have changes that the runs lack
}

// These windows are shared. The first stands for any key without rows. The second contains nothing, and marks
// the keys that a prefetch has left to cursors.
const emptyWindow, largeWindow = 0, 1

// window is the merged rows of a range of one key. Their counts are not zero, but may be negative.
type window struct {
	span
	hits   []hit
	prefix int // the length of a key without its suffix
	// If the key has no other rows checked out than these hits, a further hit need not be searched among them.
	checkedOut uint32
	firstMatch uint32 // the number of its first row in Matches, if that row is there
}

// search returns the index of the first row whose suffix is at least the given one.
func (w *window) search(suffix string) int {
	if suffix <= w.lo {
		return 0
	}
	return sort.Search(len(w.hits), func(i int) bool { return string(w.hits[i].key()[w.prefix:]) >= suffix })
}

// find returns the row with a suffix, or nil.
func (w *window) find(suffix []byte) *hit {
	if i := w.search(unsafeString(suffix)); i < len(w.hits) && string(w.hits[i].key()[w.prefix:]) == string(suffix) {
		return &w.hits[i]
	}
	return nil
}

func (r *reads) stateOf(slot uint32) *keyState {
	if int(slot) >= len(r.keys) {
		r.keys = extend(r.keys, int(slot)+1)
	}
	return &r.keys[slot]
}

// forgetWindows drops all windows.
func (r *reads) forgetWindows() {
	r.version++
	r.epoch++
	clear(r.windows)
	clear(r.hits)
	r.windows, r.hits = r.windows[:0], r.hits[:0]
}

// setWindow makes the window with an index the last one of a key.
func (r *reads) setWindow(slot, index uint32) {
	if len(r.windows) == 0 {
		r.windows = append(r.windows, window{}, window{span: span{"\x00", "\x00"}})
	}
	state := r.stateOf(slot)
	state.epoch, state.window = r.epoch, index
}

// room returns an empty slice with a capacity of at least n, which keep must follow.
func (r *reads) room(n int) []hit {
	const firstChunk, largestChunk = 16, 1 << 13
	if cap(r.hits)-len(r.hits) < n {
		r.hits = make([]hit, 0, max(n, firstChunk, min(2*cap(r.hits), largestChunk)))
	}
	return r.hits[len(r.hits):]
}

// keep makes a window the last one of a key. Its hits must have been appended to the result of room.
func (r *reads) keep(slot uint32, within span, prefix int, hits []hit) *window {
	r.hits = r.hits[:min(cap(r.hits), len(r.hits)+len(hits))]
	state := r.stateOf(slot)
	if state.epoch != r.epoch || state.window <= largeWindow {
		r.setWindow(slot, uint32(max(len(r.windows), largeWindow+1)))
		r.windows = append(r.windows, window{})
	}
	w := &r.windows[state.window]
	w.span, w.prefix, w.hits, w.checkedOut = within, prefix, hits, 0
	return w
}

func (r *reads) bytes() int64 {
	const keyBytes, windowBytes, hitBytes = 24, 72, 24
	return int64(keyBytes*cap(r.keys) + windowBytes*cap(r.windows) + hitBytes*cap(r.hits))
}

// sealWrites makes the rows from Write readable, and drops the windows that miss these rows or contain expired rows.
func (o *Ordered) sealWrites() {
	o.runs.seal()
	if o.windowsOf != o.runs.version {
		o.windowsOf = o.runs.version
		o.forgetWindows()
	}
}

func (o *Ordered) keyOf(slot uint32) streamKey { return streamKey{o.k.Hash(slot), o.k.Key(slot)} }

// cachedWindow returns the last window of a key if it contains t, and otherwise nil. It is valid until the
// next read.
func (o *Ordered) cachedWindow(slot uint32, t target) *window {
	o.sealWrites()
	if state := o.stateOf(slot); state.epoch == o.epoch && o.windows[state.window].contains(t) {
		return &o.windows[state.window]
	}
	return nil
}

// reach is the size of the next read of a scan. It grows with each read.
type reach struct {
	rows   int // of each run
	blocks int // of each level of a paged table
}

// A read takes between firstReach and lastReach rows of each run.
const firstReach, lastReach = 8, 1 << 9

// windowAt returns a window of the runs that contains t. It is valid until the next read.
func (o *Ordered) windowAt(slot uint32, t target, x *reach) *window {
	o.runs.begin()
	if w := o.cachedWindow(slot, t); w != nil {
		return w
	}
	key := o.keyOf(slot)
	within, hits := o.runs.readWindow(key, t, x, o.room)
	return o.keep(slot, within, 4+len(key.key), hits)
}

// readWindow returns a range of a key that contains t, and its rows. It appends them to a slice from room, which
// gets their expected number.
func (r *Runs) readWindow(key streamKey, t target, x *reach, room func(n int) []hit) (span, []hit) {
	var stored *fetchedRange
	if !r.resident {
		if stored = r.fetchedAt(key.key, t); stored == nil {
			x.blocks = min(max(1, 2*x.blocks), r.longestReach())
			r.fetchAround(1, func(int) (streamKey, target) { return key, t }, x.blocks)
			if r.last > r.h.s.RowBudget()/2 { // there are many levels, so the next read must not be longer
				x.blocks /= 2
			}
			stored = r.fetchedAt(key.key, t)
		}
	}
	x.rows = min(max(firstReach, 4*x.rows), lastReach)
	before, after := firstReach, x.rows
	if t.backward {
		before, after = after, before
	}
	return r.readAround(key, t, before, after, stored, room(before+after))
}

// smallKey is the number of rows in one run up to which a prefetch reads a whole key, although the operator needs
// only some of its rows. For a larger key, the search of a cursor is faster.
const smallKey = 32

// Prefetch prepares reads of each key slots[i] around the suffix at(i), or of its first rows if at is nil.
// In a paged table it takes one round of requests, whereas cursors would take one for each key. It panics
// with a *StorageError if segments cannot be read.
func (o *Ordered) Prefetch(slots []uint32, at func(i int) []byte) {
	o.prefetch(slots, at, smallKey, 1)
}

// PrefetchAll is like Prefetch for an operator that will read all rows of the keys. It reads as many of
// them as the memory budget allows.
func (o *Ordered) PrefetchAll(slots []uint32) {
	o.prefetch(slots, nil, stepRows, max(1, o.runs.longestReach()/max(1, min(len(slots), o.k.size()))))
}

// stepRows is the most rows that one step of work merges or checks out, even without a memory limit.
const stepRows = 1 << 17

// stepBudget returns how many rows one step of work may merge or check out.
func (o *Ordered) stepBudget() int64 { return min(stepRows, o.k.s.RowBudget()) }

// prefetch takes up to the given rows of a key from each run in memory, or blocks from each level.
func (o *Ordered) prefetch(slots []uint32, at func(i int) []byte, rows, blocks int) {
	r := o.runs
	r.begin()
	if !r.resident {
		r.fetchAround(len(slots), func(i int) (streamKey, target) {
			switch {
			case slots[i] == NoSlot:
				return streamKey{}, target{}
			case at == nil:
				return o.keyOf(slots[i]), target{}
			}
			return o.keyOf(slots[i]), target{suffix: unsafeString(at(i))}
		}, blocks)
		return
	}
	if len(o.dirty) > 0 {
		o.seal()
	}
	o.sealWrites()
	probes := make([]probe, 0, len(slots))
	for _, slot := range slots {
		if slot != NoSlot && o.stateOf(slot).epoch != o.epoch {
			o.setWindow(slot, largeWindow)
			probes = append(probes, probeOf(o.k.Hash(slot), slot))
		}
	}
	if len(probes) == 0 {
		return
	}
	step := newStepRead(probes, rows, int(o.stepBudget()))
	defer step.close()
	step.columns = 1
	if rows == stepRows {
		step.columns = len(o.Cols)
	}
	r.newestFirst(0, step.add)
	step.each(r, probes, o.k.Key, func(slot uint32, found []segment.Position) {
		if len(found) == 0 {
			o.keys[slot].window = emptyWindow
			return
		}
		hits := o.room(len(found))
		for _, p := range found {
			hits = append(hits, hitAt(step.Merger, p))
		}
		o.keep(slot, span{}, 4+len(o.k.Key(slot)), hits)
	})
}

// Find is like Keys.Slots for an operator that only reads the table, but may yield NoSlot for a key without
// rows. Prefetch and Steps accept that.
func (o *Ordered) Find(hashes []uint64, keys rowkey.Column, rows []int32, dst []uint32) []uint32 {
	if rows == nil {
		rows = o.k.s.identity(len(hashes))
	}
	o.seal()
	if stored, _ := o.runs.size(); !o.runs.resident || stored > len(rows) {
		return o.k.Slots(hashes, keys, rows, dst)
	}
	// The table is smaller than the batch, so a bitmap of its hashes is cheap to build.
	var present [1 << 10]uint64
	o.runs.newestFirst(0, func(x *run) {
		for i := range x.blocks {
			for _, hash := range x.blocks[i].hashes {
				present[uint16(hash)/64] |= 1 << (hash % 64)
			}
		}
	})
	mayExist := func(row int32) bool {
		hash := rowkey.Hash32(hashes[row])
		return present[uint16(hash)/64]&(1<<(hash%64)) != 0
	}
	candidates := make([]int32, 0, len(rows))
	for _, row := range rows {
		if mayExist(row) {
			candidates = append(candidates, row)
		}
	}
	dst = slices.Grow(dst[:0], len(rows))
	found := len(o.k.Slots(hashes, keys, candidates, dst))
	dst = dst[:len(rows)]
	for k, row := range slices.Backward(rows) {
		if mayExist(row) {
			found--
			dst[k] = dst[found]
		} else {
			dst[k] = NoSlot
		}
	}
	return dst
}

// stepKeys is the number of keys whose rows a resident table reads together.
const stepKeys = 1 << 12

// Steps is Prefetch for more keys than may be in memory at once. It divides slots into consecutive
// ranges [from, to), and prefetches each before it yields it. The body of the loop should end with
// Shed.
//
// The size of a step adapts to the rows that the previous one has fetched, as in Store.Admit.
func (o *Ordered) Steps(slots []uint32, at func(i int) []byte) iter.Seq2[int, int] {
	return func(yield func(from, to int) bool) {
		r, budget := o.runs, o.fetchBudget()
		r.begin()
		o.planned = budget
		step := budget / rowsPerBlock
		for from := 0; from < len(slots); {
			if r.resident {
				step = min(stepKeys, budget)
			}
			// Otherwise the first Shed of the step would drop its ranges, and each key would take a request.
			if r.recent > budget && slots[from] != NoSlot && r.fetched[string(o.k.Key(slots[from]))] == nil {
				o.k.s.stats.Evicted += int64(r.forgetFetched())
			}
			to, before := from+int(max(1, min(step, int64(len(slots)-from)))), r.weight
			if at == nil {
				o.Prefetch(slots[from:to], nil)
			} else {
				o.Prefetch(slots[from:to], func(i int) []byte { return at(from + i) })
			}
			if !yield(from, to) {
				return
			}
			perKey := 1 + (r.weight-before)/int64(to-from)
			step = min(4*int64(to-from), budget/perKey)
			from = to
		}
	}
}

// Overflows reports whether the table has fetched or checked out more rows than one step of work may keep in
// memory.
func (o *Ordered) Overflows() bool { return o.hasFetchedTooMuch() || o.HasManyRows() }

// HasManyRows is like Overflows, but only for the rows that are checked out.
func (o *Ordered) HasManyRows() bool { return o.checkedOut > o.stepBudget() }

// hasFetchedTooMuch ignores the largest fetch. Otherwise a range that exceeds the budget would be
// fetched for each of its rows, and one more range within a step would drop the ranges of all keys.
func (o *Ordered) hasFetchedTooMuch() bool { return o.runs.recent-o.runs.largest > o.fetchBudget() }

// fetchBudget returns how many fetched rows the current event may keep. The row budget shrinks when another
// lane opens a store. If that applied to a step that has been fetched already, the step would lose its ranges,
// and each of its keys would take a request.
func (o *Ordered) fetchBudget() int64 { return max(o.planned, o.k.s.RowBudget()) }

// Loaded returns the number of rows that the table has ever fetched on demand.
func (o *Ordered) Loaded() int64 { return o.runs.fetchedRows }

// IsResident reports whether reads need no segments.
func (o *Ordered) IsResident() bool {
	o.runs.begin()
	return o.runs.resident
}

// Shed bounds the memory of many short reads. If the table Overflows, it frees the rows that cursors have
// checked out, unless they are held or the current event has changed them. Their numbers become invalid.
func (o *Ordered) Shed() {
	if o.Overflows() {
		o.shed(o.hasFetchedTooMuch())
	}
}

func (o *Ordered) shed(fetched bool) {
	if fetched {
		o.k.s.stats.Evicted += int64(o.runs.forgetFetched())
	}
	o.ShedRows()
}

// ShedRows frees the same rows as Shed, even if they are few, but keeps the ranges that have been fetched. It is
// for an operator that has prefetched a whole batch.
func (o *Ordered) ShedRows() {
	o.forgetWindows()
	o.free(NoSlot, rowWritten)
	o.checkedOut = 0
}

// Evict frees the rows of a key that are not held. Unlike Shed, it also frees rows that the operator has
// changed.
func (o *Ordered) Evict(slot uint32) {
	o.seal()
	o.runs.forgetKey(o.k.Key(slot))
	o.stateOf(slot).epoch = 0
	o.free(slot, 0)
}
