package rank

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// topChanges holds the keys of a top whose results may have changed since they were emitted last.
type topChanges struct {
	held    operator.Rounds[*topRound]
	isDying []bool // by entry: it is in dying of some round

	now        []uint32 // scratch: the result of a key
	minus      rankedEntries
	plus       rankedEntries
	before, is []rankedEntry
}

// topRound is the changed keys of a round, with their old results.
type topRound struct {
	changed []uint32
	old     []uint32 // the entries of their results when those were emitted, one key after the other
	ends    []int    // by changed key: the end of its part of old
	dying   []uint32 // entries without copies; old may refer to them
	owners  []uint32 // the keys of dying
}

func (r *topRound) ChangedKeys() int { return len(r.changed) }

// rankedEntry is a row of a result: an entry, and the rank if the output has it.
type rankedEntry struct{ entry, rank uint32 }

// rankedEntries is rows of results, with the slots of their keys.
type rankedEntries struct {
	entries, keys []uint32
	ranks         []uint32
}

func (r *rankedEntries) Add(key uint32, e rankedEntry) {
	r.entries, r.keys, r.ranks = append(r.entries, e.entry), append(r.keys, key), append(r.ranks, e.rank)
}

// note records the result of a key that is about to change.
func (t *top) note(slot uint32) {
	if t.dated != nil || !t.held.NeedsEntry(t.state[slot].round) {
		return
	}
	r, number := t.held.Current()
	t.state[slot].round = number
	r.old = t.Result(slot, r.old)
	r.changed, r.ends = append(r.changed, slot), append(r.ends, len(r.old))
}

// drop deletes an entry that has no copies any more. It stays until the changes of its key are emitted, which
// may have to retract the row.
func (t *top) drop(slot, entry uint32) {
	if t.dated != nil {
		t.remove(slot, entry)
		return
	}
	if n := int(entry) + 1; n > len(t.isDying) {
		t.isDying = operator.Resized(t.isDying, n+n/2)
	}
	if !t.isDying[entry] {
		t.isDying[entry] = true
		r, _ := t.held.Current()
		if number := t.state[slot].round; number >= t.held.Oldest {
			r = t.held.Of(number)
		}
		r.dying, r.owners = append(r.dying, entry), append(r.owners, slot)
	}
}

// remove deletes an entry without copies.
func (t *top) remove(slot, entry uint32) {
	if t.retracts {
		t.rows.Remove(slot, entry)
	} else { // nobody looks for rows that are never retracted
		t.rows.Entries.Delete(entry)
	}
}

// FlushEarly implements EarlyFlusher.
func (t *top) FlushEarly(out operator.Collector) error { return t.Flush(out) }

// FlushSome implements Flusher.
func (t *top) FlushSome(out operator.Collector) (more bool, err error) {
	return t.held.Prepare(func(r *topRound) error { return t.emitRound(r, out) })
}

// Flush implements Flusher.
func (t *top) Flush(out operator.Collector) error {
	if err := t.held.Flush(func(r *topRound) error { return t.emitRound(r, out) }); err != nil {
		return err
	}
	return t.out.Flush(out)
}

// emitRound emits and forgets the changes of a round.
func (t *top) emitRound(r *topRound, out operator.Collector) error {
	from := 0
	for k, slot := range r.changed {
		t.now = t.Result(slot, t.now[:0])
		t.compare(slot, r.old[from:r.ends[k]], t.now)
		from = r.ends[k]
		if len(t.minus.entries)+len(t.plus.entries) >= flushRows {
			if err := t.Emit(out); err != nil {
				return err
			}
		}
	}
	if err := t.Emit(out); err != nil {
		return err
	}
	t.settle(r)
	return nil
}

// settle forgets the old results of a round, and deletes the entries that only they needed.
func (t *top) settle(r *topRound) {
	for k, entry := range r.dying {
		t.isDying[entry] = false
		if *t.copies(entry) == 0 {
			t.remove(r.owners[k], entry)
		}
	}
	*r = topRound{r.changed[:0], r.old[:0], r.ends[:0], r.dying[:0], r.owners[:0]}
}

// compare finds the rows that are in only one of two results of a key.
func (t *top) compare(slot uint32, old, now []uint32) {
	t.before, t.is = t.places(old, t.before[:0]), t.places(now, t.is[:0])
	i, j := 0, 0
	for i < len(t.before) || j < len(t.is) {
		d := 0
		switch {
		case i == len(t.before):
			d = 1
		case j == len(t.is):
			d = -1
		default:
			d = comparePlaces(t.before[i], t.is[j])
		}
		if d < 0 {
			t.minus.Add(slot, t.before[i])
		} else if d > 0 {
			t.plus.Add(slot, t.is[j])
		}
		if d <= 0 {
			i++
		}
		if d >= 0 {
			j++
		}
	}
}

// places returns the rows of a result in an order in which two results can be compared.
func (t *top) places(result []uint32, dst []rankedEntry) []rankedEntry {
	rank := uint32(0)
	for i, entry := range result {
		if t.ranked {
			rank = t.rank(result, i, rank)
		}
		dst = append(dst, rankedEntry{entry, rank})
	}
	if !t.ranked || t.ties { // otherwise they are in the order of their ranks, of which there are no two alike
		slices.SortFunc(dst, comparePlaces)
	}
	return dst
}

func comparePlaces(a, b rankedEntry) int {
	if a.rank != b.rank {
		return int(a.rank) - int(b.rank)
	}
	return int(a.entry) - int(b.entry)
}

// Emit emits the collected differences.
func (t *top) Emit(out operator.Collector) error {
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

// SetRoundSize sets the number of changed keys in a round. Tests use small rounds.
func (t *topChanges) SetRoundSize(keys int) { t.held.Size = keys }
