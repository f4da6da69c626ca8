package rank

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// topChanges tracks the keys whose results may have changed since they were last emitted.
type topChanges struct {
	miniBatch[*topRound]
	isGarbage []bool // by entry: it is in the garbage of some round

	now           []uint32 // scratch: the result of a key
	minus         rankedEntries
	plus          rankedEntries
	before, after []rankedEntry
}

// topRound holds the changed keys of a round and their previously emitted results.
type topRound struct {
	changed []uint32
	old     []uint32 // concatenated old results
	ends    []int    // by changed key: end of its result in old
	garbage []uint32 // entries without copies; old may refer to them
	owners  []uint32 // key slots, parallel to garbage
}

func (r *topRound) ChangedKeys() int { return len(r.changed) }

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

// drop schedules the deletion of an entry without copies. The entry must outlive the key's round,
// which may have to emit it as a retraction.
func (t *top) drop(slot, entry uint32) {
	if t.windowed != nil {
		t.remove(slot, entry)
		return
	}
	if n := int(entry) + 1; n > len(t.isGarbage) {
		t.isGarbage = operator.Resized(t.isGarbage, n+n/2)
	}
	if !t.isGarbage[entry] {
		t.isGarbage[entry] = true
		r, _ := t.pending.Current()
		if number := t.state[slot].round; number >= t.pending.Oldest {
			r = t.pending.Of(number)
		}
		r.garbage, r.owners = append(r.garbage, entry), append(r.owners, slot)
	}
}

// remove deletes an entry without copies.
func (t *top) remove(slot, entry uint32) {
	if t.retracts {
		t.rows.Remove(slot, entry)
	} else { // append-only rows are never looked up, so there is no collision chain
		t.rows.Entries.Delete(entry)
	}
}

// emitRound emits the changes of a round and clears it.
func (t *top) emitRound(r *topRound, out operator.Collector) error {
	from := 0
	for k, slot := range r.changed {
		t.now = t.result(slot, t.now[:0])
		t.diff(slot, r.old[from:r.ends[k]], t.now)
		from = r.ends[k]
		if len(t.minus.entries)+len(t.plus.entries) >= flushRows {
			if err := t.emit(out); err != nil {
				return err
			}
		}
	}
	if err := t.emit(out); err != nil {
		return err
	}
	t.finishRound(r)
	return nil
}

// finishRound clears a round, and deletes its garbage entries unless they were inserted again.
func (t *top) finishRound(r *topRound) {
	for k, entry := range r.garbage {
		t.isGarbage[entry] = false
		if *t.copies(entry) == 0 {
			t.remove(r.owners[k], entry)
		}
	}
	*r = topRound{r.changed[:0], r.old[:0], r.ends[:0], r.garbage[:0], r.owners[:0]}
}

// diff adds the rows that left a key's result to t.minus, and the rows that entered it to t.plus.
func (t *top) diff(slot uint32, old, now []uint32) {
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
// them.
func (t *top) sortedByRank(result []uint32, dst []rankedEntry) []rankedEntry {
	rank := uint32(0)
	for i, entry := range result {
		if t.ranked {
			rank = t.rank(result, i, rank)
		}
		dst = append(dst, rankedEntry{entry, rank})
	}
	if !t.ranked || t.ties { // otherwise the ranks are already strictly ascending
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
func (t *top) emit(out operator.Collector) error {
	if err := t.emitRows(&t.minus, -1, out); err != nil {
		return err
	}
	return t.emitRows(&t.plus, 1, out)
}

func (t *top) emitRows(r *rankedEntries, sign int8, out operator.Collector) error {
	t.rows.AppendTo(t.out.Builder, 0, t.rows.Entries.Cols, r.entries)
	if t.ranked {
		for _, rank := range r.ranks {
			t.out.AppendInt(len(t.rows.Fields), int64(rank))
		}
	}
	err := t.out.AddAll(t.keys, r.keys, sign, out)
	r.entries, r.keys, r.ranks = r.entries[:0], r.keys[:0], r.ranks[:0]
	return err
}
