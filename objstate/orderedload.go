package objstate

import (
	"cmp"
	"slices"
	"sort"
	"unsafe"

	"github.com/sabot-stream/sabot/objstate/segment"
)

// rangeReader holds the buffers with which a partial Ordered table loads ranges.
type rangeReader struct {
	windows  []keyWindow
	lookups  []LookupKey
	versions *segment.Rows
}

// keyWindow is a range of a key that is about to be loaded.
type keyWindow struct {
	slot uint32
	span
	stored bool // some segment may hold rows of the key
}

// unsafeString returns the bytes as a string, which must not outlive them.
func unsafeString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// unsafeBytes returns the string as bytes, which must not be modified.
func unsafeBytes(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }

// spanAt returns the covered range of a key that contains t, if there is one.
func (o *Ordered) spanAt(slot uint32, t target) (_ span, covered bool) {
	state := o.sorted.keys[slot].state
	if !o.k.partial || state&keyCovered != 0 {
		return span{}, true
	}
	if state&keyPartlyCovered == 0 {
		return span{}, false
	}
	spans := o.spans[slot]
	i := len(spans) - 1
	if !t.backward || t.suffix != "" {
		// Spans do not touch, so only the last one that starts by t can contain it.
		i = sort.Search(len(spans), func(i int) bool { return spans[i].lo > t.suffix }) - 1
	}
	if i < 0 || !spans[i].contains(t) {
		return span{}, false
	}
	return spans[i], true
}

// cover records that all rows of a range are in memory.
func (o *Ordered) cover(slot uint32, s span) {
	k := &o.sorted.keys[slot]
	var spans []span
	if k.state&keyPartlyCovered != 0 {
		spans = o.spans[slot]
	}
	from := sort.Search(len(spans), func(i int) bool { return spans[i].touches(s) })
	to := from
	for ; to < len(spans) && s.touches(spans[to]); to++ {
		s = s.union(spans[to])
	}
	if s == (span{}) {
		o.uncover(slot)
		k.state = keyCovered | keyReferenced
		return
	}
	o.spans[slot] = slices.Replace(spans, from, to, s)
	k.state = keyPartlyCovered | keyReferenced
}

// uncover forgets the covered ranges of a key.
func (o *Ordered) uncover(slot uint32) {
	k := &o.sorted.keys[slot]
	if k.state&keyPartlyCovered != 0 {
		delete(o.spans, slot)
	}
	k.state = 0
	o.sorted.version++
}

// Prefetch loads the rows of each key slots[i] around the suffix at(i), or its first rows if at is nil.
// It takes one round of requests, whereas cursors would take one for each key. It panics with a
// *StorageError if segments cannot be read.
func (o *Ordered) Prefetch(slots []uint32, at func(i int) []byte) { o.prefetch(slots, at, 1) }

// PrefetchAll is like Prefetch for an operator that will read all rows of the keys. It loads as many of
// them as the memory budget allows.
func (o *Ordered) PrefetchAll(slots []uint32) {
	if o.k.partial {
		o.prefetch(slots, nil, max(1, o.longestReach()/max(1, min(len(slots), o.k.size()))))
	}
}

// rowsPerBlock is about the number of rows that a read of one block from each level loads.
const rowsPerBlock = 1024

// longestReach returns how many blocks of each level one step of work may load.
func (o *Ordered) longestReach() int {
	return int(max(1, min(maxReach, o.k.s.RowBudget()/rowsPerBlock)))
}

func (o *Ordered) prefetch(slots []uint32, at func(i int) []byte, reach int) {
	if !o.k.partial {
		return
	}
	var levels levelList
	windows := o.reader.windows[:0]
	for i, slot := range slots {
		var t target
		if at != nil {
			t.suffix = unsafeString(at(i))
		}
		if _, covered := o.spanAt(slot, t); covered {
			continue
		}
		// Consecutive rows of a batch often have the same key.
		if n := len(windows); n > 0 && windows[n-1].slot == slot && windows[n-1].contains(t) {
			continue
		}
		if levels == nil {
			levels = o.h.currentLevels()
		}
		windows = append(windows, o.windowAt(levels, slot, t, reach))
	}
	o.reader.windows = windows
	o.load(mergeWindows(windows))
}

func (o *Ordered) windowAt(levels levelList, slot uint32, t target, reach int) keyWindow {
	key := &LookupKey{Hash: o.k.Hash(slot), Key: o.k.Key(slot)}
	window, stored := levels.window(key, t, reach)
	if stored && o.expiring != nil {
		window = window.intersect(levels.nearPeriods(key, t, reach))
	}
	return keyWindow{slot, window, stored}
}

// mergeWindows sorts windows, and joins those that touch.
func mergeWindows(windows []keyWindow) []keyWindow {
	slices.SortFunc(windows, func(a, b keyWindow) int {
		if a.slot != b.slot {
			return cmp.Compare(a.slot, b.slot)
		}
		return cmp.Compare(a.lo, b.lo)
	})
	out := windows[:0]
	for _, w := range windows {
		if n := len(out); n > 0 && out[n-1].slot == w.slot && out[n-1].touches(w.span) {
			out[n-1].span = out[n-1].union(w.span)
		} else {
			out = append(out, w)
		}
	}
	return out
}

// load covers disjoint windows, which were chosen from the levels that are open. It returns the number
// of rows that it has read, and their weight in the row budget.
func (o *Ordered) load(windows []keyWindow) (rows int, weight int64) {
	if len(windows) == 0 {
		return 0, 0
	}
	// The bloom filters have ruled out some keys. That holds only for the open version, which the first
	// read may replace, so these keys come first.
	o.onCommit(o.h.p.committed)
	windows = slices.DeleteFunc(windows, func(w keyWindow) bool {
		if !w.stored {
			o.makeExact(w)
		}
		return !w.stored
	})
	r := &o.reader
	if r.versions == nil {
		r.versions = segment.New(o.h.p.Schema)
	}
	for chunk := range slices.Chunk(windows, maxLookupKeys) {
		r.lookups = r.lookups[:0]
		for i := range chunk {
			w := &chunk[i]
			r.lookups = append(r.lookups,
				LookupKey{Hash: o.k.Hash(w.slot), Key: o.k.Key(w.slot), Suffix: unsafeBytes(w.lo), within: &w.span})
		}
		o.h.readVersions(r.lookups, r.versions)
		// A relative row must count exactly the changes that this version lacks.
		o.onCommit(o.h.p.committed)
		n := o.install(segment.Consolidate(r.versions))
		width := int64(r.versions.Bytes()) / int64(max(1, r.versions.Len()))
		rows, weight = rows+n, weight+int64(n)*max(width, budgetedWidth)/budgetedWidth
		for _, w := range chunk {
			o.makeExact(w)
		}
	}
	if r.versions.Bytes() > scanBytes { // not counted against the memory limit
		r.versions = nil
	}
	o.recent.add(windows, weight)
	o.recent.unweighted += int64(rows)
	return rows, weight
}

// budgetedWidth is the number of stored bytes beyond which a row counts as several in the row budget.
const budgetedWidth = 256

// install merges the given rows of o.reader.versions, which are in key order, into the table.
func (o *Ordered) install(live []uint32) int {
	versions := o.reader.versions
	lookups := o.k.s.query.lookups // in the same order
	slot := NoSlot
	for _, i := range live {
		key := versions.Key(int(i))
		for lookups[0].compareRow(key) != 0 {
			lookups, slot = lookups[1:], NoSlot
		}
		w := &lookups[0]
		if slot == NoSlot {
			slot = o.k.lookup(w.Hash, w.Key)
		}
		p := probeOf(key[4+len(w.Key):])
		if o.expiring != nil && p.time() <= o.expiring.passed {
			continue
		}
		switch at, row := o.sorted.seek(slot, &p); {
		case row == NoSlot:
			row = o.create(slot, at, &p)
			o.t.flags[row] = 0
			o.t.loadValues(row, versions, int(i))
		case o.t.flags[row]&rowRelative != 0:
			o.Cols[0].Ints[row] += versions.Cols[0].Ints[i]
			o.becomeExact(row, true)
		default:
			// An exact row is at least as new as the segments.
		}
	}
	return len(live)
}

// makeExact covers a window whose stored rows have been installed. Its remaining relative rows have no
// stored version, so their counts are totals.
func (o *Ordered) makeExact(w keyWindow) {
	p := probeOf(unsafeBytes(w.lo))
	at, _ := o.sorted.seek(w.slot, &p)
	for more := true; more; more = more && o.sorted.nextLeaf(w.slot, &at) {
		for _, it := range o.sorted.items(w.slot, at)[at.item:] {
			if w.hi != "" && !w.endsAfter(o.Suffix(it.row)) {
				more = false
				break
			}
			if o.t.flags[it.row]&rowRelative != 0 {
				o.becomeExact(it.row, false)
			}
		}
	}
	o.cover(w.slot, w.span)
}

// becomeExact ends the relative state of a row whose count is the total now.
func (o *Ordered) becomeExact(row uint32, stored bool) {
	flags := o.t.flags[row] &^ rowRelative
	// If the row is clean and its count is zero, its merge operands already cancel the stored version.
	cancelled := o.Count(row) == 0 && flags&flagDirty == 0
	if (stored || o.sent[row] != 0) && !cancelled {
		flags |= flagStored
	}
	o.t.flags[row] = flags
	if o.Count(row) == 0 {
		o.list(row)
	}
}
