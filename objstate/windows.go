package objstate

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Windows is keyed state for event-time windows, with one Table per window end. A window expires as
// a whole, without tombstones, once the watermark has passed its end by the allowed lateness.
type Windows struct {
	s         *Store
	h         handle
	schema    segment.Schema
	slide     base.Time
	lateness  base.Time
	watermark base.Time
	begun     bool
	anyEnd    bool // see AllowAnyEnd

	open    map[base.Time]*Table // lacks the open windows whose rows have all been evicted
	ends    []base.Time          // of open windows, ascending
	spare   []*Table             // empty tables for new windows
	stored  []*storedWindows     // windows found in segments at startup, ascending
	lookups []LookupKey          // scratch
	scratch *Table               // holds one row at a time while stored rows are streamed
	slots   []uint32             // scratch
}

// storedWindows is a cluster of periods found at startup. It is opened when one of its windows is
// accessed or becomes due. A small cluster is then preloaded, and a large one is loaded on demand.
type storedWindows struct {
	cluster
	opened  bool
	partial bool        // keys are loaded on demand
	ends    []base.Time // if partial, the window ends that are not due yet, ascending
}

// Windows adds state for windows that end at multiples of slide. The spec describes the row of one
// key in one window.
func (s *Store) Windows(spec Spec, slide, lateness base.Time) *Windows {
	w := &Windows{
		s:         s,
		schema:    spec.Schema,
		slide:     slide,
		lateness:  lateness,
		watermark: s.Watermark(),
		open:      map[base.Time]*Table{},
		scratch:   newTable(spec.Schema),
	}
	spec.PeriodWidth, spec.Time = int64(slide), SuffixTime
	spec.ExpiredBefore = func(watermark base.Time) base.Time { return w.closed(watermark) + 1 }
	w.h = s.register(spec, (*windowPart)(w))
	return w
}

// AllowAnyEnd declares that windows may end at other times than multiples of the slide, as calendar
// windows do. It must be called before any other method.
func (w *Windows) AllowAnyEnd() { w.anyEnd = true }

// TimeSuffix encodes a time as the first 8 bytes of a suffix. The encoding preserves order.
func TimeSuffix(t base.Time) []byte { return AppendTime(nil, t) }

// AppendTime appends the result of TimeSuffix.
func AppendTime(b []byte, t base.Time) []byte {
	return binary.BigEndian.AppendUint64(b, uint64(t)^1<<63)
}

// SuffixTime is the inverse of TimeSuffix. It ignores any further bytes.
func SuffixTime(suffix []byte) base.Time {
	return base.Time(binary.BigEndian.Uint64(suffix) ^ 1<<63)
}

// closed returns the latest window end that has expired at a watermark.
func (w *Windows) closed(watermark base.Time) base.Time { return ExpiredAt(watermark, w.lateness) }

// ExpiredAt returns the latest row time that has expired at a watermark, given the allowed
// lateness.
func ExpiredAt(watermark, lateness base.Time) base.Time {
	switch watermark {
	case base.NoTime:
		return base.NoTime
	case base.EndOfTime:
		return watermark - 1
	}
	return max(watermark, base.NoTime+lateness) - lateness
}

// begin finds the periods that hold stored windows. It reads no rows.
func (w *Windows) begin() {
	if w.begun {
		return
	}
	w.begun = true
	w.h.activate()
	for _, c := range clusters(w.h.periods()) {
		w.stored = append(w.stored, &storedWindows{cluster: c})
	}
	w.s.manage((*windowPart)(w))
}

// StoredUntil returns an upper bound on the ends of the windows that were stored at startup, or
// NoTime if there are none.
func (w *Windows) StoredUntil() base.Time {
	w.begin()
	if len(w.stored) == 0 {
		return base.NoTime
	}
	return w.stored[len(w.stored)-1].Hi
}

// Has reports whether the window with the given end is open or may have stored rows.
func (w *Windows) Has(end base.Time) bool {
	w.begin()
	_, isOpen := slices.BinarySearch(w.ends, end)
	return isOpen || slices.ContainsFunc(w.stored, func(c *storedWindows) bool { return c.Contains(end) })
}

// At returns the table of the window with the given end, or nil if the window has expired. The
// table is valid until the next call to Advance or Store.Reclaim.
func (w *Windows) At(end base.Time) *Table {
	w.begin()
	if end <= w.closed(w.watermark) && w.watermark != base.NoTime {
		return nil
	}
	if t := w.open[end]; t != nil {
		return t
	}
	partial := false
	for _, c := range w.stored {
		if c.Contains(end) {
			w.openStored(c)
			partial = partial || c.partial
		}
	}
	return w.ensure(end, partial)
}

// ensure returns the table of a window, creating it if necessary.
func (w *Windows) ensure(end base.Time, partial bool) *Table {
	if t := w.open[end]; t != nil {
		return t
	}
	var t *Table
	if n := len(w.spare); n > 0 {
		t, w.spare = w.spare[n-1], w.spare[:n-1]
	} else {
		t = newTable(w.schema)
	}
	i, wasEvicted := slices.BinarySearch(w.ends, end)
	if partial || wasEvicted || w.s.bounded() { // only partial tables can evict
		t.partial = true
	}
	t.fill = func() { w.fill(t, end) }
	w.open[end] = t
	if !wasEvicted {
		w.ends = slices.Insert(w.ends, i, end)
	}
	return t
}

// fill loads the queued keys of a window's table.
func (w *Windows) fill(t *Table, end base.Time) {
	w.lookups = t.lookupKeys(w.lookups, TimeSuffix(end))
	w.h.lookup(w.lookups, end)
	t.markLoaded()
}

// openStored preloads a cluster if it is small enough, and otherwise marks it as partial.
func (w *Windows) openStored(c *storedWindows) {
	if c.opened {
		return
	}
	c.opened = true
	if c.partial = w.isLarge(c) || w.s.bounded(); c.partial {
		c.ends = w.endsOf(c)
		return
	}
	w.h.load(c.Periods...)
}

// isLarge reports whether a cluster is too large to be preloaded.
func (w *Windows) isLarge(c *storedWindows) bool {
	size := w.h.stored(c.Periods...)
	return size.bytes > w.s.preloadBytes() || size.rows > w.s.RowBudget()
}

// If a cluster spans at most fewWindows windows, all are assumed to exist. Opening empty windows is
// cheaper than scanning the cluster.
const fewWindows = 64

// endsOf returns the ends of a cluster's unexpired windows in ascending order.
func (w *Windows) endsOf(c *storedWindows) (ends []base.Time) {
	closed := w.closed(w.watermark)
	if !w.anyEnd && (c.Hi-c.Lo)/w.slide <= fewWindows {
		for end := c.Lo - c.Lo%w.slide; end < c.Hi; end += w.slide {
			if end >= c.Lo && end > closed {
				ends = append(ends, end)
			}
		}
		return ends
	}
	found := map[base.Time]bool{}
	for _, b := range c.Periods {
		_ = w.h.scan(b.Lo, func(_ uint64, _, suffix []byte, _ *segment.Rows, _ int) error {
			if end := SuffixTime(suffix); end > closed {
				found[end] = true
			}
			return nil // the scan fails only if this function does
		})
	}
	return slices.Sorted(maps.Keys(found))
}

// Advance raises the watermark, calls due for each window whose end it has reached, in window
// order, and then drops expired windows. The rows of one window may be spread over several calls.
// The slots are valid only during the call, and due may overwrite the slice. If due is nil, no rows are read.
func (w *Windows) Advance(watermark base.Time, due func(end base.Time, t *Table, slots []uint32) error) error {
	w.begin()
	was := w.watermark
	// Most watermarks reach neither an open nor a stored window.
	reachesOpen := len(w.ends) > 0 && w.ends[0] <= watermark
	reachesStored := len(w.stored) > 0 && w.stored[0].Lo <= watermark
	if !reachesOpen && !reachesStored {
		w.watermark = watermark
		return nil
	}
	w.openDue(watermark) // a window may have keys that are only in segments
	w.watermark = watermark
	closed, expired := w.closed(watermark), 0
	for n := 0; n < len(w.ends) && w.ends[n] <= watermark; n++ {
		end := w.ends[n]
		if due != nil && (was == base.NoTime || end > was) { // otherwise it was due at an earlier watermark
			if err := w.rows(end, due); err != nil {
				return err
			}
		}
		if end <= closed { // at once, since one watermark may reach more windows than fit into memory
			w.close(end)
			expired++
		}
	}
	w.ends = slices.Delete(w.ends, 0, expired)
	return nil
}

// openDue opens the stored windows that a watermark reaches.
func (w *Windows) openDue(watermark base.Time) {
	for _, c := range w.stored {
		if c.Lo > watermark {
			break
		}
		w.openStored(c)
		for len(c.ends) > 0 && c.ends[0] <= watermark {
			if i, isOpen := slices.BinarySearch(w.ends, c.ends[0]); !isOpen { // rows will give it a partial table
				w.ends = slices.Insert(w.ends, i, c.ends[0])
			}
			c.ends = c.ends[1:]
		}
	}
	closed := w.closed(watermark)
	w.stored = slices.DeleteFunc(w.stored, func(c *storedWindows) bool { return c.Hi <= closed })
}

// close drops a window's table. Its rows in segments expire with their period.
func (w *Windows) close(end base.Time) {
	t := w.open[end]
	if t == nil {
		return
	}
	t.reset()
	if len(w.spare) < 64 && !w.s.bounded() {
		w.spare = append(w.spare, t)
	}
	delete(w.open, end)
}

// rows yields the rows of a window. Rows that exist only in segments are streamed one at a time,
// and the rows in memory follow in a single call.
func (w *Windows) rows(end base.Time, yield func(end base.Time, t *Table, slots []uint32) error) error {
	t := w.ensure(end, true)
	t.finishCopy() // yield may change rows
	if t.partial {
		err := w.h.scan(end, func(hash uint64, key, suffix []byte, rows *segment.Rows, i int) error {
			if SuffixTime(suffix) != end || t.lookup(hash, key) != NoSlot { // the row in memory is newer
				return nil
			}
			w.scratch.reset()
			w.slots = append(w.slots[:0], w.scratch.loadRow(hash, key, rows, i))
			return yield(end, w.scratch, w.slots)
		})
		if err != nil {
			return err
		}
	}
	w.slots = w.slots[:0]
	for slot := range uint32(t.limit()) {
		if t.inUse(slot) && !t.untouched(slot) { // an untouched slot has no row in this window
			w.slots = append(w.slots, slot)
		}
	}
	if len(w.slots) == 0 {
		return nil
	}
	return yield(end, t, w.slots)
}

// windowPart adapts Windows to Part and evictor.
type windowPart Windows

// Freeze implements Part.
func (w *windowPart) Freeze(f *Frame) {
	for _, end := range w.ends {
		if t := w.open[end]; t != nil {
			t.freeze(f, TimeSuffix(end), int64(end))
		}
	}
}

// Load implements Part.
func (w *windowPart) Load(hash uint64, key, suffix []byte, rows *segment.Rows, i int) {
	(*Windows)(w).ensure(SuffixTime(suffix), false).loadRow(hash, key, rows, i)
}

// onCommit implements evictor.
func (w *windowPart) onCommit(committed uint64) {
	for _, t := range w.open {
		t.onCommit(committed)
	}
}

// memory implements evictor.
func (w *windowPart) memory() (u usage) {
	for _, t := range w.open {
		u = u.add(t.usage())
	}
	for _, t := range w.spare {
		u.allocated += t.usage().allocated
	}
	return u
}

// shrink implements evictor. Every window evicts the same fraction of its keys.
func (w *windowPart) shrink(bytes int64) (slots int) {
	w.spare = nil
	live := max(1, w.memory().live)
	for _, end := range w.ends {
		if t := w.open[end]; t != nil && t.size() > 0 {
			slots += t.evict(int(float64(t.size())*float64(bytes)/float64(live))+1, t.drop)
		}
	}
	w.dropEmpty()
	return slots
}

// dropEmpty drops the tables whose rows are all in segments. Even an empty table takes memory, and a backfill
// keeps the windows of its whole input open.
func (w *windowPart) dropEmpty() {
	maps.DeleteFunc(w.open, func(_ base.Time, t *Table) bool {
		return t.partial && t.size() == 0 && t.pending == nil && len(t.deleted) == 0
	})
}
