package rank

import (
	"bytes"
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// Over append-only input, a row that has left the result of an updatingTop never returns, so it is
// deleted. A key then has only N rows, which are always read together. They need not be stored in
// their exact order, so their suffixes do not repeat all columns; see rowstore.Order.HashesTies.

// candidate is a row that is stored or has been inserted, with its copies before and after the
// changes.
type candidate struct {
	entry    uint32
	change   int // its index among the changes of its key, or -1
	was, now int64
}

// FilterColumns implements operator.RuntimeFilter, for append-only input.
func (t *updatingTop) FilterColumns() []int { return t.bounds.FilterColumns() }

// Prefilter implements operator.RuntimeFilter, for append-only input.
func (t *updatingTop) Prefilter(b *batch.Batch, dst []int32) []int32 {
	return t.bounds.Prefilter(b, dst)
}

// compareAppended is compare for append-only input. It also deletes the rows beyond the new result.
func (t *updatingTop) compareAppended(k *objstate.KeyChanges) {
	t.old, t.now = t.old[:0], t.now[:0]
	for _, x := range t.candidatesOf(k.Slot, k) {
		isBeyond := len(t.now) == t.n
		if isBeyond && x.was > 0 {
			t.rows.Touch(x.entry) // a retraction would repeat all columns, whereas a tombstone has none
			t.rows.Delete(x.entry)
		}
		if isBeyond && x.change >= 0 {
			k.Discard(x.change)
		}
		t.old, t.now = t.appendCopies(t.old, x.entry, x.was), t.appendCopies(t.now, x.entry, x.now)
	}
	t.diff(k.Slot, t.old, t.now)
}

// candidatesOf returns the stored rows of a key and its changes, which may be nil, in their exact
// order. It discards the changes that clearly follow N others. The result is valid until the next
// call.
func (t *updatingTop) candidatesOf(slot uint32, k *objstate.KeyChanges) []candidate {
	all, c := t.candidates[:0], t.rows.First(slot)
	takeStored := func(change int, added int64) {
		all = append(all, candidate{c.Row(), change, c.Count(), c.Count() + added})
		c.Next()
	}
	for i := 0; k != nil && i < k.Len(); i++ {
		suffix, added := k.At(i)
		for c.Valid() && bytes.Compare(c.Suffix(), suffix) < 0 {
			takeStored(-1, 0)
		}
		switch {
		case len(all) >= t.n && !rowstore.Ties(t.rows.Suffix(all[t.n-1].entry), suffix):
			k.Discard(i)
		case c.Valid() && bytes.Equal(c.Suffix(), suffix):
			takeStored(i, added)
		default:
			all = append(all, candidate{k.Row(i), i, 0, added})
		}
	}
	for c.Valid() {
		takeStored(-1, 0)
	}
	compare := func(a, b candidate) int { return t.order.Compare(t.row(a.entry), t.row(b.entry)) }
	for from, to := 0, 0; from < len(all); from = to {
		first := t.rows.Suffix(all[from].entry)
		for to++; to < len(all) && rowstore.Ties(first, t.rows.Suffix(all[to].entry)); {
			to++
		}
		slices.SortFunc(all[from:to], compare)
	}
	t.candidates = all
	return all
}
