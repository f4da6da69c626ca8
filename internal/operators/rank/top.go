package rank

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
)

// top is the top-N of append-only input without ties.
//
// It stores the best n rows of each key, and caches their sorted list. A flush emits the difference
// between the old and new result of each changed key. Inserting a row into a long list would take
// linear time, so such a list collects new rows at its end, and merges them in when they are many,
// or when it is read.
//
// If the key includes a window end, the result is instead emitted once, when the watermark passes
// that time.
type top struct {
	ranking
	miniBatch[*topRound]

	rows      *rowstore.Set
	best      slotLists
	state     []topKey               // by key slot
	abbrevs   []int64                // abbreviated keys of the listed entries, by entry
	windowed  *objstate.TimedEntries // nil unless results are emitted per window
	watermark base.Time

	abbreviator *abbreviator // for Prefilter
	longList    int          // the length from which a list has an unsorted end

	sel, late []int32
	slots     []uint32
	found     []uint32 // scratch for restore and merge
}

// topKey is derived per-key state, which restore rebuilds.
type topKey struct {
	threshold  int64  // rows with a greater abbreviated key cannot enter the result
	round      uint32 // round of the key's last change
	unsorted   uint32 // the entries at the end of the list that await a merge
	duplicates bool   // some entry may have several copies
	isFull     bool   // the sorted entries are a whole result
}

// topRound is the changed keys of a round.
type topRound struct {
	oldResults
	garbage []uint32 // entries without copies; the old results may refer to them
}

const (
	timeOfRow, copiesOfRow = 0, 1 // the table columns that precede the row's fields
)

func newTop(spec *plan.TopSpec, n *operator.Node, lane operator.Lane, windowed bool) *top {
	in := n.In[0]
	keys := lane.Store.Keys()
	t := &top{watermark: lane.Store.Watermark(), longList: 512}
	t.init(n, func() *topRound { return &topRound{} }, t.emitRound)
	rows, time := rowstore.NewPacked(in.Columns.Fields(), copiesOfRow+1), timeOfRow
	if !in.Timed {
		time = -1
	}
	table := rows.Spec(n.Spec.Name, operator.TimeColumn, operator.CopiesColumn)
	if windowed {
		t.windowed = keys.TimedEntries(table, periodWidth, 0)
		t.rows = rowstore.NewSet(rows, t.windowed.Entries, time, objstate.TimeSuffix(0))
	} else {
		t.rows = rowstore.NewSet(rows, keys.Entries(table), time, nil)
	}
	t.ranking = newRanking(spec, keys, t.rows.Entries.Cols, rowstore.NewOrder(spec.By, rows, time, spec.Latest), t.out)
	t.abbreviator = newAbbreviator(spec, in)
	return t
}

// periodWidth is the minimum period width for rows that expire with the watermark: one minute.
const periodWidth = base.Time(60_000_000)

// Batch implements Operator.
func (t *top) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	if err := t.apply(b, out); err != nil {
		return err
	}
	r, _ := t.pending.Current()
	return t.endBatch(len(r.changed)+len(r.garbage), out)
}

// apply applies the rows of a batch, and takes ownership of it.
func (t *top) apply(b *batch.Batch, out operator.Collector) error {
	defer b.Release()
	t.sel, t.late = operator.Selected(b, t.sel), nil
	t.slots = t.keys.Slots(b.Hashes, b.Keys, b.Sel, t.slots)
	t.rows.BindRows(b)
	t.order.Bind(b, t.sel)
	for k, slot := range t.slots {
		row, abbrev := t.sel[k], t.order.AbbreviatedKeys[k]
		if !t.keys.Cached(slot) {
			t.restore(slot)
		}
		switch sign := operator.SignAt(b.Signs, row); {
		case abbrev > t.state[slot].threshold:
			// Most rows of an append-only input are rejected here, without reading a stored row.
		case t.windowed != nil && !t.rows.SetDue(b.Times[row], t.watermark):
			t.late = append(t.late, row)
		case sign < 0:
			return base.WithKind(base.Invalid, errors.New("unexpected retraction in an append-only input"))
		default:
			t.insert(slot, row, abbrev)
		}
	}
	return emitLate(b, t.late, out)
}

// restore rebuilds the derived state of a key that is new or was evicted.
func (t *top) restore(slot uint32) {
	if n := int(slot) + 1; n > len(t.state) {
		t.state = operator.Resized(t.state, n+n/2)
	}
	t.keys.MarkCached(slot)
	t.state[slot] = topKey{threshold: math.MaxInt64}
	t.found = t.found[:0]
	for entry := range t.rows.Entries.Of(slot) {
		if copies := *t.copies(entry); copies > 0 {
			t.state[slot].duplicates = t.state[slot].duplicates || copies > 1
			t.setAbbrev(entry, t.order.AbbreviatedKey(t.row(entry)))
			t.found = append(t.found, entry)
		}
	}
	slices.SortFunc(t.found, t.compareEntries)
	t.best.truncate(slot, 0)
	for i, entry := range t.found {
		t.best.insert(slot, i, entry)
	}
	t.trim(slot)
}

func (t *top) copies(entry uint32) *int64 { return &t.rows.Entries.Cols[copiesOfRow].Ints[entry] }

// insert adds a row of an append-only input, unless it cannot belong to the result.
func (t *top) insert(slot uint32, row int32, abbrev int64) {
	list, r := t.best.of(slot), rowstore.Ref{At: uint32(row)}
	key := &t.state[slot]
	sorted := len(list) - int(key.unsorted)
	if key.isFull && t.compare(list[sorted-1], r, abbrev) < 0 {
		return
	}
	t.recordOld(slot)
	if len(list) >= t.longList {
		t.best.insert(slot, len(list), t.add(slot, row, abbrev))
		if key.unsorted++; int(key.unsorted) > sorted/4 {
			t.merge(slot)
		}
		return
	}
	if at, equal := t.search(list, r, abbrev); equal {
		t.addCopies(slot, list[at], 1)
	} else {
		t.best.insert(slot, at, t.add(slot, row, abbrev))
	}
	t.trim(slot)
}

// add stores one copy of a row of the batch, and returns its entry.
func (t *top) add(slot uint32, row int32, abbrev int64) (entry uint32) {
	entry = t.rows.AddNew(slot, row, abbrev) // the row will never be looked up, so skip hashing it
	*t.copies(entry) = 1
	t.setAbbrev(entry, abbrev)
	return entry
}

func (t *top) addCopies(slot, entry uint32, n int64) {
	t.rows.Entries.Touch(entry)
	*t.copies(entry) += n
	t.state[slot].duplicates = true
}

// merge sorts the unsorted entries of a key into its list, and trims that.
func (t *top) merge(slot uint32) {
	key, list := &t.state[slot], t.best.of(slot)
	if key.unsorted == 0 {
		return
	}
	first := len(list) - int(key.unsorted)
	sorted, added := list[:first], list[first:]
	slices.SortFunc(added, t.compareEntries)
	merged := t.found[:0]
	for _, entry := range added {
		// An equal entry comes first, because the old result may refer to it.
		for len(sorted) > 0 && t.compareEntries(sorted[0], entry) <= 0 {
			merged, sorted = append(merged, sorted[0]), sorted[1:]
		}
		if last := len(merged) - 1; last >= 0 && t.compareEntries(merged[last], entry) == 0 {
			t.addCopies(slot, merged[last], 1)
			t.drop(slot, entry)
		} else {
			merged = append(merged, entry)
		}
	}
	t.found, key.unsorted = append(merged, sorted...), 0
	t.best.truncate(slot, copy(list, t.found))
	t.trim(slot)
}

func (t *top) compareEntries(a, b uint32) int { return t.compare(a, t.row(b), t.abbrevs[b]) }

func (t *top) setAbbrev(entry uint32, abbrev int64) {
	if n := int(entry) + 1; n > len(t.abbrevs) {
		t.abbrevs = operator.Resized(t.abbrevs, n+n/2)
	}
	t.abbrevs[entry] = abbrev
}

// compare compares a listed entry with a row that has the given abbreviated key.
func (t *top) compare(entry uint32, r rowstore.Ref, abbrev int64) int {
	if d := cmp.Compare(t.abbrevs[entry], abbrev); d != 0 {
		return d
	}
	return t.order.Compare(t.row(entry), r)
}

// search returns the position of a row in a sorted list, and whether the list contains it.
func (t *top) search(list []uint32, r rowstore.Ref, abbrev int64) (at int, found bool) {
	return slices.BinarySearchFunc(list, r, func(entry uint32, r rowstore.Ref) int { return t.compare(entry, r, abbrev) })
}

// nth returns the position of the n-th row in a list, or -1 if there are fewer.
func (t *top) nth(slot uint32, list []uint32) int {
	if !t.state[slot].duplicates {
		if len(list) < t.n {
			return -1
		}
		return t.n - 1
	}
	n := int64(t.n)
	for i, entry := range list {
		if n -= *t.copies(entry); n <= 0 {
			return i
		}
	}
	return -1
}

// trim deletes the rows beyond the result of a key.
func (t *top) trim(slot uint32) {
	list := t.best.of(slot)
	last := t.nth(slot, list)
	if last < 0 {
		return
	}
	for n := len(list) - 1; n > last; n-- {
		t.drop(slot, list[n])
		t.best.truncate(slot, n)
	}
	t.state[slot].threshold, t.state[slot].isFull = t.abbrevs[list[last]], true
}

// result appends the entries of a key's result to dst in order, once per copy.
func (t *top) result(slot uint32, dst []uint32) []uint32 {
	t.merge(slot)
	from := len(dst)
	for _, entry := range t.best.of(slot) {
		for range *t.copies(entry) {
			if len(dst)-from == t.n {
				return dst
			}
			dst = append(dst, entry)
		}
	}
	return dst
}

// recordOld saves the result of a key before its first change since it was last emitted.
func (t *top) recordOld(slot uint32) {
	if t.windowed != nil || !t.pending.NeedsEntry(t.state[slot].round) {
		return
	}
	r, number := t.pending.Current()
	t.state[slot].round = number
	r.old = t.result(slot, r.old)
	r.changed, r.ends = append(r.changed, slot), append(r.ends, len(r.old))
}

// drop removes the copies of an entry, and schedules its deletion. The entry must outlive the key's
// round, which may have to emit it as a retraction.
func (t *top) drop(slot, entry uint32) {
	t.rows.Entries.Touch(entry)
	*t.copies(entry) = 0
	if t.windowed != nil {
		t.rows.Entries.Delete(entry)
		return
	}
	r, _ := t.pending.Current()
	if number := t.state[slot].round; number >= t.pending.Oldest {
		r = t.pending.Of(number)
	}
	r.garbage = append(r.garbage, entry)
}

// emitRound emits the changes of a round and clears it.
func (t *top) emitRound(r *topRound, out operator.Collector) error {
	if err := t.emitChanges(&r.oldResults, 0, len(r.changed), t.result, out); err != nil {
		return err
	}
	for _, entry := range r.garbage {
		t.rows.Entries.Delete(entry)
	}
	r.garbage = r.garbage[:0]
	r.clear()
	return nil
}

// Watermark implements Operator. It emits the results of completed windows.
func (t *top) Watermark(watermark base.Time, out operator.Collector) error {
	t.watermark = watermark
	if t.windowed == nil {
		return nil
	}
	err := t.windowed.Advance(watermark, func(slot, _ uint32) error {
		if !t.keys.Cached(slot) {
			t.restore(slot)
		}
		// All entries of a key are due together. The first emits the result and empties the list.
		t.now = t.result(slot, t.now[:0])
		for i, entry := range t.now {
			t.rows.AppendRow(t.out.Builder, 0, t.rows.Entries.Cols, entry)
			if t.ranked {
				t.out.AppendInt(len(t.rows.Fields), int64(i+1))
			}
			at := t.rows.Entries.Cols[timeOfRow].Ints[entry]
			if err := t.out.Add(1, at, t.keys.Hash(slot), t.keys.Key(slot), out); err != nil {
				return err
			}
		}
		t.best.truncate(slot, 0)
		t.state[slot] = topKey{threshold: math.MaxInt64}
		return nil
	})
	if err != nil {
		return err
	}
	return t.out.Flush(out)
}
