package operators

import (
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate"
)

// final adds up a changelog, and emits the rows that remain at the end of the input.
//
// Its entries are due at the end of time, and gone afterwards. If the input goes on, they add up the
// changes since then: a row that had been emitted and is retracted has a negative number of copies, and
// comes out as a retraction.
type final struct {
	keys   *objstate.Keys
	due    *objstate.TimedEntries
	rows   *rowSet
	out    *signedRows
	low    base.Time
	ended  bool // the rows have been emitted
	slots  []uint32
	sel    []int32
	hashes []uint64
}

func newFinal(n *Node, lane Lane) *final {
	f := &final{keys: lane.Store.Keys(), out: newSignedRows(n.Out), low: lane.Store.Watermark()}
	rows := newPackedRows(n.In[0].Columns.Fields(), 1)
	f.due = f.keys.TimedEntries(rows.spec(n.Spec.Name, copiesColumn), 1, 0)
	f.due.Sparse()
	f.rows = newRowSet(rows, f.due.Entries, -1, objstate.TimeSuffix(lastDue))
	f.ended = f.low == base.EndOfTime
	return f
}

// Batch implements Operator.
func (f *final) Batch(_ int, b *batch.Batch, out Collector) error {
	if f.ended { // these are changes of the rows that have been emitted
		return out.Emit(b)
	}
	defer b.Release()
	f.sel = selected(b, f.sel)
	f.slots = f.keys.Slots(b.Hashes, b.Keys, b.Sel, f.slots)
	f.rows.bindRows(b)
	f.hashes = f.rows.hashes(f.sel, f.hashes)
	if f.due.ReadsRows() {
		f.rows.prefetch(f.slots, f.sel, f.hashes, b.Signs)
	}
	for k, row := range f.sel {
		slot, sign := f.slots[k], int64(1)
		if b.Signs != nil {
			sign = int64(b.Signs[row])
		}
		entry := f.rows.find(slot, row, f.hashes[k])
		if entry == objstate.NoSlot {
			entry = f.rows.add(slot, row)
		}
		copies := &f.due.Cols[f.rows.copies].Ints[entry]
		if *copies += sign; *copies == 0 {
			f.rows.remove(slot, entry)
		} else {
			f.due.Touch(entry)
		}
	}
	return nil
}

// Watermark implements Operator.
func (f *final) Watermark(low base.Time, _ Collector) error {
	f.low = low
	return nil
}

// FlushEarly implements EarlyFlusher. All changes are in the state.
func (f *final) FlushEarly(Collector) error { return nil }

// FlushSome implements Flusher.
func (f *final) FlushSome(Collector) (more bool, err error) { return false, nil }

// Flush implements Flusher. Operators before this one may hold back changes until their own Flush, so
// the result is complete only now.
func (f *final) Flush(out Collector) error {
	if f.ended || f.low != base.EndOfTime {
		return nil
	}
	f.ended = true
	err := f.due.Advance(f.low, func(slot, entry uint32) error {
		copies, sign := f.due.Cols[f.rows.copies].Ints[entry], int8(1)
		if copies < 0 {
			copies, sign = -copies, -1
		}
		f.rows.entry[0] = entry
		for range copies {
			f.rows.appendTo(f.out.Builder, 0, f.due.Cols, f.rows.entry[:])
			if err := f.out.add(sign, 0, f.keys.Hash(slot), f.keys.Key(slot), out); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return f.out.flush(out)
}
