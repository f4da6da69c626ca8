package rank

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
)

// ranking is the part of a top-N that does not depend on how rows are found: it emits the difference
// between two results. A result is a list of entries in order, once per copy.
type ranking struct {
	n      int
	dense  bool // tied rows count as one
	ranked bool // the output has a column with the rank

	keys    *objstate.Keys
	cols    []objstate.Column // of the entries
	order   *rowstore.Order
	changes *rowstore.ChangeBuilder

	// longest is the length of the longest result so far. A flush reads the whole result of a changed key, so
	// an operator must buffer about as many changes, or else a large limit would load in quadratic time.
	longest int

	// Scratch space.
	now           []uint32 // the result of a key
	minus, plus   rankedEntries
	before, after []rankedEntry
}

func newRanking(spec *plan.TopSpec, keys *objstate.Keys, cols []objstate.Column, order *rowstore.Order,
	changes *rowstore.ChangeBuilder) ranking {
	return ranking{
		n:       spec.N,
		dense:   spec.Dense,
		ranked:  spec.Rank != "",
		keys:    keys,
		cols:    cols,
		order:   order,
		changes: changes,
	}
}

// rankedEntry is one row of a result. The rank is 0 if the output has no rank column.
type rankedEntry struct{ entry, rank uint32 }

// rankedEntries is a list of output rows with their key slots.
type rankedEntries struct {
	entries, keys []uint32
	ranks         []uint32
}

func (r *rankedEntries) add(key uint32, e rankedEntry) {
	r.entries, r.keys, r.ranks = append(r.entries, e.entry), append(r.keys, key), append(r.ranks, e.rank)
}

// addCopies adds a row n times, or not at all if n is negative.
func (r *rankedEntries) addCopies(key uint32, e rankedEntry, n int64) {
	for range n {
		r.add(key, e)
	}
}

func (t *ranking) row(entry uint32) rowstore.Ref { return rowstore.Ref{Cols: t.cols, At: entry} }

// diff adds the rows that left a key's result to t.minus, and the rows that entered it to t.plus.
func (t *ranking) diff(slot uint32, old, now []uint32) {
	t.longest = max(t.longest, len(now))
	if slices.Equal(old, now) {
		return
	}
	t.before, t.after = t.sortedByRank(old, t.before[:0]), t.sortedByRank(now, t.after[:0])
	i, j := 0, 0
	for i < len(t.before) || j < len(t.after) {
		d := 0
		switch {
		case i == len(t.before):
			d = 1
		case j == len(t.after):
			d = -1
		default:
			d = compareRanked(t.before[i], t.after[j])
		}
		if d < 0 {
			t.minus.add(slot, t.before[i])
		} else if d > 0 {
			t.plus.add(slot, t.after[j])
		}
		if d <= 0 {
			i++
		}
		if d >= 0 {
			j++
		}
	}
}

// sortedByRank appends the rows of a result to dst, sorted by rank and entry so that diff can merge
// them. The result must not have ties.
func (t *ranking) sortedByRank(result []uint32, dst []rankedEntry) []rankedEntry {
	rank := uint32(0)
	for _, entry := range result {
		if t.ranked {
			rank++
		}
		dst = append(dst, rankedEntry{entry, rank})
	}
	if !t.ranked { // otherwise the ranks are already strictly ascending
		slices.SortFunc(dst, compareRanked)
	}
	return dst
}

func compareRanked(a, b rankedEntry) int {
	if a.rank != b.rank {
		return int(a.rank) - int(b.rank)
	}
	return int(a.entry) - int(b.entry)
}

// emit emits the pending retractions, then the pending inserts.
func (t *ranking) emit(out operator.Collector) error {
	if err := t.emitRows(&t.minus, -1, out); err != nil {
		return err
	}
	return t.emitRows(&t.plus, 1, out)
}

func (t *ranking) emitRows(r *rankedEntries, sign int8, out operator.Collector) error {
	t.order.Rows.AppendTo(t.changes.Builder, 0, t.cols, r.entries)
	if t.ranked {
		for _, rank := range r.ranks {
			t.changes.AppendInt(len(t.order.Rows.Fields), int64(rank))
		}
	}
	err := t.changes.AddAll(t.keys, r.keys, sign, out)
	r.entries, r.keys, r.ranks = r.entries[:0], r.keys[:0], r.ranks[:0]
	return err
}
