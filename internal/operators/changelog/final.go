package changelog

import (
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// final materializes a changelog as a multiset, and emits it at the end of input.
//
// The entries expire once they are emitted. If a later run finds more input, the multiset holds
// only the changes since then. A negative count is then emitted as a retraction.
type final struct {
	multiset
	due       *objstate.TimedEntries
	out       *rowstore.ChangeBuilder
	watermark base.Time
	ended     bool // the rows have been emitted
}

func newFinal(n *operator.Node, lane operator.Lane) *final {
	f := &final{out: rowstore.NewChangeBuilder(n.Out), watermark: lane.Store.Watermark()}
	f.keys = lane.Store.Keys()
	rows := rowstore.NewPacked(n.In[0].Columns.Fields(), 1)
	f.due = f.keys.TimedEntries(rows.Spec(n.Spec.Name, operator.CopiesColumn), 1, 0)
	f.due.Sparse()
	f.rows = rowstore.NewSet(rows, f.due.Entries, -1, objstate.TimeSuffix(operator.LastDue))
	f.ended = f.watermark == base.EndOfTime
	return f
}

// Batch implements Operator.
func (f *final) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	if f.ended { // these are changes of the rows that have been emitted
		return out.Emit(b)
	}
	defer b.Release()
	f.apply(b)
	return nil
}

// Watermark implements Operator.
func (f *final) Watermark(watermark base.Time, _ operator.Collector) error {
	f.watermark = watermark
	return nil
}

// FlushEarly implements EarlyFlusher. All changes are in the state.
func (f *final) FlushEarly(operator.Collector) error { return nil }

// FlushSome implements Flusher.
func (f *final) FlushSome(operator.Collector) (more bool, err error) { return false, nil }

// Flush implements Flusher. Upstream operators may buffer changes until their own Flush, so the
// result is not yet complete when the last watermark arrives.
func (f *final) Flush(out operator.Collector) error {
	if f.ended || f.watermark != base.EndOfTime {
		return nil
	}
	f.ended = true
	err := f.due.Advance(f.watermark, func(slot, entry uint32) error {
		copies, sign := f.due.Cols[f.rows.Copies].Ints[entry], int8(1)
		if copies < 0 {
			copies, sign = -copies, -1
		}
		for range copies {
			f.rows.AppendRow(f.out.Builder, 0, f.due.Cols, entry)
			if err := f.out.Add(sign, 0, f.keys.Hash(slot), f.keys.Key(slot), out); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return f.out.Flush(out)
}
