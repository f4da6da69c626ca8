package changelog

import (
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
)

// final materializes a changelog as a multiset, and emits it at the end of input. Its writes are
// blind.
//
// The rows expire once they are emitted. If a later run finds more input, the multiset holds
// only the changes since then. A negative count is then emitted as a retraction.
type final struct {
	table     *objstate.Runs // the suffix of a row is the end of time, and its fingerprint
	ranges    []rowkey.Range
	rows      *rowstore.Rows
	outType   operator.RowType
	watermark base.Time
	ended     bool // the rows have been emitted

	// Scratch space.
	all     operator.Selection
	written []uint32
	suffix  []byte
}

func newFinal(n *operator.Node, lane operator.Lane) *final {
	f := &final{
		ranges:    lane.Store.Ranges(),
		rows:      blindRows(n.In[0].Columns.Fields()),
		outType:   n.Out,
		watermark: lane.Store.Watermark(),
	}
	f.table = lane.Store.Runs(f.rows.Spec(n.Spec.Name, operator.CopiesColumn).Expiring(1, 0))
	f.ended = f.watermark == base.EndOfTime
	return f
}

// Batch implements Operator.
func (f *final) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	if f.ended { // these are changes of the rows that have been emitted
		return out.Emit(b)
	}
	defer b.Release()
	rows := f.all.Of(b)
	f.rows.Bind(b.Cols)
	f.written = f.written[:0]
	for _, row := range rows {
		f.suffix = f.rows.AppendFingerprint(objstate.AppendTime(f.suffix[:0], operator.LastDue), row, 0)
		at := f.table.Add(b.Hashes[row], b.Keys.At(int(row)), f.suffix, operator.SignAt(b.Signs, row))
		f.written = append(f.written, at)
	}
	f.rows.Put(f.table.Cols, rows, f.written)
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
	rows := newReplay(f.rows, f.outType, out)
	emit := func(row objstate.Row) error { return rows.emit(row, row.Cols[0].Ints[row.Index], nil) }
	for _, r := range f.ranges {
		for !r.Empty() {
			end, err := f.table.Slice(r.Lo, r.Hi, emit)
			if err != nil {
				return err
			}
			r.Lo = end
		}
	}
	return rows.flush()
}
