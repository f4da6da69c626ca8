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
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/plan"
)

// top is the general top-N operator.
//
// It stores every row that may enter the result: the best n for append-only input, and all rows for
// a changelog. For each key, it caches a sorted list of the leading entries.
//
// A flush emits the difference between the old and new result of each changed key. If the key
// includes a window end, the result is instead emitted once, when the watermark passes that time.
type top struct {
	n        int
	ties     bool // WITH TIES: include rows that tie with the nth
	ranked   bool // the output has a column with the rank
	retracts bool // the input is a changelog

	keys      *objstate.Keys
	rows      *rowstore.Set
	order     *rowstore.Order
	best      slotLists
	state     []topKey               // by key slot
	abbrevs   []int64                // abbreviated keys of the listed entries, by entry
	windowed  *objstate.TimedEntries // nil unless results are emitted per window
	watermark base.Time

	abbreviator *abbreviator // for Prefilter

	topChanges
	sel, late []int32
	slots     []uint32
	found     []uint32 // scratch for refill
}

// topKey is derived per-key state, which restore rebuilds.
type topKey struct {
	threshold  int64  // rows with a greater abbreviated key cannot enter the result
	round      uint32 // round of the key's last change
	duplicates bool   // some entry may have several copies
	truncated  bool   // the list is only a prefix of the sorted entries
}

const (
	timeOfRow, copiesOfRow = 0, 1 // the table columns that precede the row's fields
)

func newTop(spec *plan.TopSpec, n *operator.Node, lane operator.Lane, windowed bool) *top {
	in := n.In[0]
	t := &top{
		n:         spec.N,
		ties:      spec.Ties,
		ranked:    spec.Rank != "",
		retracts:  in.Changelog,
		keys:      lane.Store.Keys(),
		watermark: lane.Store.Watermark(),
	}
	t.init(n, func() *topRound { return &topRound{} }, t.emitRound)
	rows, time := rowstore.NewPacked(in.Columns.Fields(), copiesOfRow+1), timeOfRow
	if !in.Timed {
		time = -1
	}
	table := rows.Spec(n.Spec.Name, operator.TimeColumn, operator.CopiesColumn)
	if windowed {
		t.windowed = t.keys.TimedEntries(table, periodWidth, 0)
		t.rows = rowstore.NewSet(rows, t.windowed.Entries, time, objstate.TimeSuffix(0))
	} else {
		t.rows = rowstore.NewSet(rows, t.keys.Entries(table), time, nil)
	}
	t.order = rowstore.NewOrder(spec.By, rows, time, spec.Latest)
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

// apply applies the inserts and retractions of a batch, and takes ownership of it.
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
		// Most rows of an append-only input are rejected here, without reading a stored row.
		if abbrev > t.state[slot].threshold {
			continue
		}
		if t.windowed != nil && !t.rows.SetDue(b.Times[row], t.watermark) {
			t.late = append(t.late, row)
			continue
		}
		if b.Signs != nil && b.Signs[row] < 0 {
			if err := t.retract(slot, row); err != nil {
				return err
			}
			continue
		}
		t.insert(slot, row, abbrev)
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
	t.refill(slot, t.cacheSize())
}

// cacheSize is the length of a truncated list. The slack beyond n absorbs retractions without a
// refill.
func (t *top) cacheSize() int { return 2*t.n + 16 }

func (t *top) row(entry uint32) rowstore.Ref {
	return rowstore.Ref{Cols: t.rows.Entries.Cols, At: entry}
}

func (t *top) copies(entry uint32) *int64 { return &t.rows.Entries.Cols[copiesOfRow].Ints[entry] }

// insert adds a row, unless it cannot belong to the result.
func (t *top) insert(slot uint32, row int32, abbrev int64) {
	if t.retracts {
		t.recordOld(slot) // before the search, because it may rebuild the list
	}
	list, r := t.best.of(slot), rowstore.Ref{At: uint32(row)}
	at, equal := t.search(list, r, abbrev)
	if !t.retracts {
		if at == len(list) && t.full(slot, list, r) {
			return
		}
		t.recordOld(slot)
	}
	var entry uint32
	switch {
	case equal:
		entry = list[at]
	case !t.retracts: // the row will never be looked up, so skip hashing it
		entry = t.rows.AddNew(slot, row, abbrev)
	default:
		if entry = t.rows.FindOne(slot, row); entry == objstate.NoSlot {
			entry = t.rows.Add(slot, row)
		}
	}
	t.rows.Entries.Touch(entry)
	copies := t.copies(entry)
	if *copies++; *copies > 1 {
		t.state[slot].duplicates = true
	}
	// A row past the end of a truncated list cannot be listed, because unlisted rows may precede
	// it.
	if *copies == 1 && (at < len(list) || !t.state[slot].truncated) {
		t.list(slot, at, entry, abbrev)
	}
	t.trim(slot)
}

// list inserts an entry at a position of a list.
func (t *top) list(slot uint32, at int, entry uint32, abbrev int64) {
	if n := int(entry) + 1; n > len(t.abbrevs) {
		t.abbrevs = operator.Resized(t.abbrevs, n+n/2)
	}
	t.abbrevs[entry] = abbrev
	t.best.insert(slot, at, entry)
}

// search returns the position of a row in a sorted list, and whether the list contains it.
func (t *top) search(list []uint32, r rowstore.Ref, abbrev int64) (at int, found bool) {
	return slices.BinarySearchFunc(list, r, func(entry uint32, r rowstore.Ref) int {
		if d := cmp.Compare(t.abbrevs[entry], abbrev); d != 0 {
			return d
		}
		return t.order.Compare(t.row(entry), r)
	})
}

// full reports whether r, which sorts after the whole list, falls outside the result.
func (t *top) full(slot uint32, list []uint32, r rowstore.Ref) bool {
	last := t.nth(slot, list)
	return last >= 0 && !(t.ties && t.order.CompareBy(t.row(list[last]), r) == 0)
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

// trim shortens the list of a key. For append-only input it deletes the rows beyond the result. For
// a changelog they remain stored, because a retraction may promote them.
func (t *top) trim(slot uint32) {
	list := t.best.of(slot)
	if t.retracts {
		if n := len(list); n > 2*t.cacheSize() && n&(n-1) == 0 { // amortized, because scanning ties can be slow
			if end := max(t.end(slot, list), t.cacheSize()); end < n {
				t.best.truncate(slot, end)
				t.state[slot].truncated = true
			}
		}
		return
	}
	last := t.nth(slot, list)
	if last < 0 {
		return
	}
	for n := len(list) - 1; n > last && !(t.ties && t.order.CompareBy(t.row(list[last]), t.row(list[n])) == 0); n-- {
		t.rows.Entries.Touch(list[n])
		*t.copies(list[n]) = 0
		t.drop(slot, list[n])
		t.best.truncate(slot, n)
	}
	t.state[slot].threshold = t.abbrevs[list[last]]
}

// end returns the end of the result in a list.
func (t *top) end(slot uint32, list []uint32) int {
	last := t.nth(slot, list)
	if last < 0 {
		return len(list)
	}
	end := last + 1
	for t.ties && end < len(list) && t.order.CompareBy(t.row(list[last]), t.row(list[end])) == 0 {
		end++
	}
	return end
}

// retract removes one copy of a row.
func (t *top) retract(slot uint32, row int32) error {
	if !t.retracts {
		return base.WithKind(base.Invalid, errors.New("unexpected retraction in an append-only input"))
	}
	entry := t.rows.FindOne(slot, row)
	if entry == objstate.NoSlot || *t.copies(entry) == 0 {
		return errors.New("cannot retract a row that was not inserted or is already retracted")
	}
	t.recordOld(slot)
	t.rows.Entries.Touch(entry)
	copies := t.copies(entry)
	*copies--
	if *copies > 0 {
		return nil
	}
	list := t.best.of(slot)
	if at, found := t.search(list, t.row(entry), t.order.AbbreviatedKey(t.row(entry))); found {
		t.best.remove(slot, at)
	}
	t.drop(slot, entry)
	return nil
}

// refill rebuilds the list of a key from its entries. For a changelog, it is a top-k selection that
// keeps at least the best n entries.
func (t *top) refill(slot uint32, n int) {
	found, last, truncated := t.found[:0], rowstore.Ref{}, false
	order := func(a, b uint32) int { return t.order.Compare(t.row(a), t.row(b)) }
	for entry := range t.rows.Entries.Of(slot) {
		copies := *t.copies(entry)
		t.state[slot].duplicates = t.state[slot].duplicates || copies > 1
		if copies == 0 || (truncated && t.order.Compare(t.row(entry), last) > 0) {
			continue
		}
		if found = append(found, entry); t.retracts && len(found) == 4*n {
			slices.SortFunc(found, order)
			found, last, truncated = found[:2*n], t.row(found[2*n-1]), true
		}
	}
	slices.SortFunc(found, order)
	t.best.truncate(slot, 0)
	for i, entry := range found {
		t.list(slot, i, entry, t.order.AbbreviatedKey(t.row(entry)))
	}
	t.found, t.state[slot].truncated = found, truncated
	if !t.retracts {
		t.trim(slot)
	}
}

// result appends the entries of a key's result to dst in order, once per copy.
func (t *top) result(slot uint32, dst []uint32) []uint32 {
	list := t.best.of(slot)
	end := t.end(slot, list)
	for t.state[slot].truncated && (t.nth(slot, list) < 0 || (t.ties && end == len(list))) {
		t.refill(slot, 2*len(list)+t.cacheSize())
		list = t.best.of(slot)
		end = t.end(slot, list)
	}
	from := len(dst)
	for _, entry := range list[:end] {
		for range *t.copies(entry) {
			if !t.ties && len(dst)-from == t.n {
				return dst
			}
			dst = append(dst, entry)
		}
	}
	return dst
}

// rank returns the 1-based rank of result[i], given the rank of its predecessor. Ties share a rank,
// as with SQL's RANK.
func (t *top) rank(result []uint32, i int, before uint32) uint32 {
	if t.ties && i > 0 && t.order.CompareBy(t.row(result[i-1]), t.row(result[i])) == 0 {
		return before
	}
	return uint32(i) + 1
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
		rank := uint32(0)
		for i, entry := range t.now {
			t.rows.AppendRow(t.out.Builder, 0, t.rows.Entries.Cols, entry)
			rank = t.rank(t.now, i, rank)
			if t.ranked {
				t.out.AppendInt(len(t.rows.Fields), int64(rank))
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
