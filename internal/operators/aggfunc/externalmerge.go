package aggfunc

import (
	"bytes"
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate"
)

// sortedRun is an input of a k-way merge: the moved values with one time, or the list itself. It
// reads a chunk at a time, because evicting rows invalidates all cursors of their key.
type sortedRun struct {
	values []string
	copies []int64 // nil if each value occurs once
	at     int
	rest   []byte // the suffix that follows the chunk; nil at the end
}

// runsOf returns the runs that a window has moved. A session has one for each large session that it
// has absorbed.
func (t externalTable) runsOf(slot uint32, w Extent) (runs []sortedRun) {
	for from := w.First; from <= w.Last; {
		at, ok := t.firstTime(slot, from, w.Last)
		if !ok {
			break
		}
		runs = append(runs, sortedRun{rest: objstate.TimeSuffix(at)})
		from = at + 1
		t.Shed()
	}
	return runs
}

// firstTime returns the earliest time of a key's values in [from, to].
func (t externalTable) firstTime(slot uint32, from, to base.Time) (at base.Time, ok bool) {
	c := t.Seek(slot, objstate.TimeSuffix(from))
	if !c.Valid() || c.Time() > to {
		return 0, false
	}
	return c.Time(), true
}

// refill reads the next chunk of a run, of about the given size.
func (t externalTable) refill(slot uint32, r *sortedRun, size int64) {
	defer t.Shed()
	at, c := objstate.SuffixTime(r.rest), t.Seek(slot, r.rest)
	*r = sortedRun{values: r.values[:0], copies: r.copies[:0]}
	for ; c.Valid() && c.Time() == at; c.Next() {
		suffix := t.Suffix(c.Row())
		if size < 0 {
			r.rest = bytes.Clone(suffix)
			return
		}
		r.values = append(r.values, string(t.encoder.FromSortable(suffix[timeBytes:])))
		r.copies = append(r.copies, t.Count(c.Row()))
		size -= bytesPerValue + int64(len(suffix))
	}
}

// merge yields the recent and the moved values of a list, as valueList.each does.
func (x *ExternalValues) merge(t externalTable, w Extent, l *valueList, yield func(string, int64) bool) {
	slot := x.slotOf(w)
	runs := append(t.runsOf(slot, w), sortedRun{values: l.all()})
	size := x.maxBytes() / int64(len(runs))
	var queue []*sortedRun // by descending next value
	enqueue := func(r *sortedRun) {
		if r.at == len(r.values) && r.rest != nil {
			t.refill(slot, r, size)
		}
		if r.at < len(r.values) {
			i, _ := slices.BinarySearchFunc(queue, r.values[r.at], func(other *sortedRun, v string) int {
				return t.encoder.Compare(v, other.values[other.at])
			})
			queue = slices.Insert(queue, i, r)
		}
	}
	for i := range runs {
		enqueue(&runs[i])
	}
	for len(queue) > 0 {
		least := queue[len(queue)-1]
		queue = queue[:len(queue)-1]
		copies := int64(1)
		if least.copies != nil {
			copies = least.copies[least.at]
		}
		if !yield(least.values[least.at], copies) {
			return
		}
		least.at++
		enqueue(least)
	}
}

// Purge deletes the values of the windows that were passed to Close. It evicts and spills
// state, so the operator must not hold any slot.
func (x *ExternalValues) Purge() error {
	for _, w := range x.closed {
		for _, t := range x.tables {
			for rest := objstate.TimeSuffix(w.First); rest != nil; {
				rest = t.deleteChunk(x.slotOf(w), rest, w.Last, x.maxBytes()/2)
				if err := x.list.Store.Reclaim(); err != nil {
					return err
				}
			}
		}
	}
	x.closed = nil
	return nil
}

// deleteChunk deletes values from a suffix up to a time. If they exceed size, it returns the suffix
// at which it has stopped.
func (t externalTable) deleteChunk(slot uint32, from []byte, last base.Time, size int64) (rest []byte) {
	for c := t.Seek(slot, from); c.Valid() && c.Time() <= last; c.Next() {
		suffix := t.Suffix(c.Row())
		if size < 0 {
			return bytes.Clone(suffix)
		}
		size -= bytesPerValue + int64(len(suffix))
		t.Delete(c.Row())
	}
	return nil
}
