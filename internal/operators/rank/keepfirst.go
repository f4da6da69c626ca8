package rank

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// keepFirst deduplicates by event time: it emits the earliest row of each key. With a time limit,
// it also emits the next row that is more than the limit after the last emitted row.
//
// A row is buffered until the watermark passes it, because an earlier row may still arrive. The
// output is therefore append-only and independent of arrival order. For ties, see
// rowstore.Order. Without event times, or with plan.TopSpec.ByArrival, the first row to arrive
// wins.
type keepFirst struct {
	within    base.Time // 0 means one row per key
	timed     bool
	keys      *objstate.Keys
	rows      *rowstore.Rows
	order     *rowstore.Order
	buffered  *objstate.TimedEntries // rows that the watermark has not passed
	watermark base.Time
	swept     base.Time // highest watermark at which keys were expired, including in earlier runs
	out       *rowstore.ChangeBuilder
	sel       []int32
	now       []int32 // rows of the batch that are emitted at once
	late      []int32
	slots     []uint32
}

// waitsForTime reports whether the rows of a node have event times that decide which comes first.
func waitsForTime(n *operator.Node) bool { return n.In[0].Timed && !n.Spec.Top.ByArrival }

func firstColumns(within base.Time) segment.Schema {
	if within == 0 {
		return segment.Schema{operator.LastColumn}
	}
	return segment.Schema{operator.LastColumn, operator.LastUsedColumn}
}

// firstTables describes the tables of keepFirst.
func firstTables(n *operator.Node) []*pb.Table {
	last := operator.TableOf(n, string(keepFirstStrategy), "", "last rows")
	last.Evolution = pb.Evolution_FREE
	last.Columns = operator.ColumnsOf(firstColumns(base.Time(n.Spec.Top.Within)))
	if len(last.Columns) > 1 {
		last.Columns[1].Role, last.Columns[1].Of = pb.Role_LAST_USE, operator.LastColumn.Name
	}
	if !waitsForTime(n) {
		return []*pb.Table{last}
	}
	waiting := operator.TableOf(n, waitingPart, waitingPart, "waiting rows")
	waiting.Columns = tableColumns(n, operator.TimeColumn)
	return []*pb.Table{last, waiting}
}

// tableColumns describes a table with the given columns followed by the input rows.
func tableColumns(n *operator.Node, before ...arrow.Field) []*pb.Column {
	return append(operator.ColumnsOf(before), rowstore.NewColumnar(n.In[0].Columns.Fields(), len(before)).Columns()...)
}

// waitingPart names the table of buffered rows.
const waitingPart = "waiting"

func newKeepFirst(n *operator.Node, lane operator.Lane) *keepFirst {
	f := &keepFirst{
		within:    base.Time(n.Spec.Top.Within.Microseconds()),
		timed:     waitsForTime(n),
		keys:      lane.Store.Keys(),
		watermark: lane.Store.Watermark(),
		swept:     lane.ClosedAt(),
		out:       rowstore.NewChangeBuilder(n.Out),
	}
	values := objstate.Spec{Name: n.Spec.Name, Schema: firstColumns(f.within)}
	if f.within > 0 {
		ttl := objstate.TTL{Value: operator.LastColumn.Name, LastUsed: operator.LastUsedColumn.Name, Length: f.ttl()}
		values.TTLs = []objstate.TTL{ttl}
	}
	f.keys.Values(values)
	order, table := orderedTable(n, n.Spec.Name+"."+waitingPart, operator.TimeColumn)
	f.rows, f.order = order.Rows, order
	if f.timed {
		f.buffered = f.keys.TimedEntries(table, periodWidth, 0)
	}
	return f
}

// ttl returns how long the time of the last emitted row is kept. A duplicate may follow that row by
// up to the limit, and may itself be late by up to the limit.
func (f *keepFirst) ttl() base.Time { return 2*f.within + 1 }

// Batch implements Operator.
func (f *keepFirst) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	defer b.Release()
	if err := operator.RefuseRetractions(b); err != nil {
		return err
	}
	f.sel, f.now, f.late = operator.Selected(b, f.sel), nil, nil
	f.slots = f.keys.Slots(b.Hashes, b.Keys, b.Sel, f.slots)
	f.rows.Bind(b.Cols)
	if f.timed {
		f.order.Bind(b, nil)
	}
	for k, slot := range f.slots {
		row, at := f.sel[k], int64(0)
		if f.timed {
			at = b.Times[row]
		}
		switch {
		case f.isDuplicate(slot, at):
			if at < f.keys.Cols[0].Ints[slot] { // had it been on time, it might have won
				f.late = append(f.late, row)
			}
		case !f.timed:
			f.markEmitted(slot, at)
			f.now = append(f.now, row)
		// The state that would identify the row as a duplicate may have expired.
		case f.within > 0 && operator.AddSaturating(base.Time(at), f.within) < max(f.watermark, f.swept):
			f.late = append(f.late, row)
		case base.Time(at) >= f.watermark:
			f.buffer(slot, row, at)
		// The watermark has already passed the row, so there is nothing to wait for.
		default:
			f.markEmitted(slot, at)
			f.now = append(f.now, row)
		}
	}
	if err := emitLate(b, f.late, out); err != nil {
		return err
	}
	if len(f.now) == 0 {
		return nil
	}
	b.Retain()
	return out.Emit(batch.Select(b, f.now))
}

// isDuplicate reports whether a row precedes the last emitted row or follows it within the limit.
func (f *keepFirst) isDuplicate(slot uint32, at int64) bool {
	last := &f.keys.Cols[0]
	if !last.Valid[slot] {
		return false
	}
	// The unsigned difference cannot overflow.
	return f.within == 0 || at <= last.Ints[slot] || uint64(at)-uint64(last.Ints[slot]) <= uint64(f.within)
}

// markEmitted records the time of an emitted row.
func (f *keepFirst) markEmitted(slot uint32, at int64) {
	for i := range f.keys.Cols {
		f.keys.Cols[i].Ints[slot] = at
	}
	f.keys.Cols[0].Valid[slot] = true
	f.keys.Touch(slot)
}

// buffer stores a row until the watermark passes it. It keeps only the best candidate per key or,
// with a time limit, per key and event time.
func (f *keepFirst) buffer(slot uint32, row int32, at int64) {
	due := min(base.Time(at), operator.LastDue-1) + 1
	r := rowstore.Ref{At: uint32(row)}
	for entry := range f.buffered.Of(slot) {
		if f.within > 0 && f.buffered.Time(entry) != due {
			continue
		}
		if f.order.Compare(rowstore.Ref{Cols: f.buffered.Cols, At: entry}, r) <= 0 {
			return
		}
		f.buffered.Delete(entry)
		break
	}
	entry := f.buffered.Put(slot, due, nil)
	f.rows.PutRow(f.buffered.Cols, row, entry)
	f.order.PutPosition(f.buffered.Cols, row, entry)
	f.buffered.Cols[f.order.Time].Ints[entry] = at
}

// Watermark implements Operator.
func (f *keepFirst) Watermark(watermark base.Time, out operator.Collector) error {
	f.watermark = watermark
	if !f.timed {
		return nil
	}
	err := f.buffered.Advance(watermark, func(slot, entry uint32) error {
		at := f.buffered.Cols[f.order.Time].Ints[entry]
		if f.isDuplicate(slot, at) {
			return nil
		}
		f.markEmitted(slot, at)
		f.rows.AppendRow(f.out.Builder, 0, f.buffered.Cols, entry)
		if f.order.Position >= 0 {
			f.out.AddPosition(f.order.PositionOf(rowstore.Ref{Cols: f.buffered.Cols, At: entry}))
		}
		return f.out.Add(1, at, f.keys.Hash(slot), f.keys.Key(slot), out)
	})
	if err != nil {
		return err
	}
	if f.within > 0 && watermark != base.EndOfTime {
		f.swept = max(f.swept, watermark)
		f.keys.Sweep(0, operator.SweepSlots, func(slot uint32) bool {
			return watermark-base.Time(f.keys.Cols[0].Ints[slot]) >= f.ttl()
		})
	}
	return f.out.Flush(out)
}

// Latest implements Closer.
func (f *keepFirst) Latest() base.Time { return f.swept }
