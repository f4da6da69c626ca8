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

// keepFirst emits the first row of each key by event time and, with a time limit, again the first one that
// is later than the last one emitted by more than the limit.
//
// A row waits until the watermark has passed it, because an earlier one may still come. So the output
// is append-only, and does not depend on the order of arrival. Of two rows with equal times the one
// with the smaller values counts. Rows without event times are taken in the order of arrival.
type keepFirst struct {
	within base.Time // 0: each key has one row
	timed  bool
	keys   *objstate.Keys
	rows   *rowstore.Rows
	order  *rowstore.Order
	wait   *objstate.TimedEntries // rows that the watermark has not passed
	low    base.Time
	swept  base.Time // the highest watermark by which keys were forgotten, even before the input ended
	out    *rowstore.ChangeBuilder
	sel    []int32
	now    []int32 // rows of the batch that are emitted at once
	late   []int32
	slots  []uint32
	entry  [1]uint32
	row    [1]int32
}

func firstColumns(within base.Time) segment.Schema {
	if within == 0 {
		return segment.Schema{operator.LastColumn}
	}
	return segment.Schema{operator.LastColumn, operator.LastUsedColumn}
}

// firstTables describes the tables of keepFirst.
func firstTables(n *operator.Node) []*pb.Table {
	last := operator.TableOf(n, string(firstForm), "", "last rows")
	last.Evolution = pb.Evolution_FREE
	last.Columns = operator.ColumnsOf(firstColumns(base.Time(n.Spec.Top.Within)))
	if len(last.Columns) > 1 {
		last.Columns[1].Role, last.Columns[1].Of = pb.Role_LAST_USE, operator.LastColumn.Name
	}
	if !n.In[0].Timed {
		return []*pb.Table{last}
	}
	waiting := operator.TableOf(n, waitingPart, waitingPart, "waiting rows")
	waiting.Columns = append(operator.ColumnsOf([]arrow.Field{operator.TimeColumn}), rowstore.NewColumnar(n.In[0].Columns.Fields(), 1).Columns()...)
	return []*pb.Table{last, waiting}
}

// waitingPart names the table of the rows that wait.
const waitingPart = "waiting"

func newKeepFirst(n *operator.Node, lane operator.Lane) *keepFirst {
	f := &keepFirst{
		within: base.Time(n.Spec.Top.Within.Microseconds()),
		timed:  n.In[0].Timed,
		keys:   lane.Store.Keys(),
		low:    lane.Store.Watermark(),
		swept:  lane.ClosedAt(),
		out:    rowstore.NewChangeBuilder(n.Out),
	}
	values := objstate.Spec{Name: n.Spec.Name, Schema: firstColumns(f.within)}
	if f.within > 0 {
		values.TTLs = []objstate.TTL{{Value: operator.LastColumn.Name, LastUsed: operator.LastUsedColumn.Name, Length: f.memory()}}
	}
	f.keys.Values(values)
	f.rows = rowstore.NewPacked(n.In[0].Columns.Fields(), 1)
	if f.timed {
		table := f.rows.Spec(n.Spec.Name+"."+waitingPart, operator.TimeColumn)
		f.wait = f.keys.TimedEntries(table, datedWidth, 0)
		f.order = rowstore.NewOrder(nil, f.rows, timeOfRow, false)
	}
	return f
}

// memory is how long the time of a row is kept. A late row may follow an earlier one by up to the
// limit, and be itself as far behind the watermark.
func (f *keepFirst) memory() base.Time { return 2*f.within + 1 }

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
		case f.repeats(slot, at):
			if at < f.keys.Cols[0].Ints[slot] { // in time, it might have been emitted instead
				f.late = append(f.late, row)
			}
		case !f.timed:
			f.emitted(slot, at)
			f.now = append(f.now, row)
		case f.within > 0 && operator.AddSaturating(base.Time(at), f.within) < max(f.low, f.swept):
			f.late = append(f.late, row)
		case base.Time(at) >= f.low:
			f.hold(slot, row, at)
		default:
			f.emitted(slot, at)
			f.now = append(f.now, row)
		}
	}
	if len(f.late) > 0 {
		b.Retain()
		if err := out.Late(batch.Select(b, f.late)); err != nil {
			return err
		}
	}
	if len(f.now) == 0 {
		return nil
	}
	b.Retain()
	return out.Emit(batch.Select(b, f.now))
}

// repeats reports whether a row at a time comes too soon after the last one emitted, or is earlier.
func (f *keepFirst) repeats(slot uint32, at int64) bool {
	last := &f.keys.Cols[0]
	if !last.Valid[slot] {
		return false
	}
	// As unsigned numbers, differences of distant times do not overflow.
	return f.within == 0 || at <= last.Ints[slot] || uint64(at)-uint64(last.Ints[slot]) <= uint64(f.within)
}

// emitted notes the time of a row that is emitted.
func (f *keepFirst) emitted(slot uint32, at int64) {
	for i := range f.keys.Cols {
		f.keys.Cols[i].Ints[slot] = at
	}
	f.keys.Cols[0].Valid[slot] = true
	f.keys.Touch(slot)
}

// hold keeps a row until the watermark has passed it, unless another one counts.
func (f *keepFirst) hold(slot uint32, row int32, at int64) {
	due := min(base.Time(at), operator.LastDue-1) + 1
	r := rowstore.Ref{At: uint32(row)}
	for entry := range f.wait.Of(slot) {
		if f.within > 0 && f.wait.Time(entry) != due {
			continue
		}
		if f.order.Compare(rowstore.Ref{Cols: f.wait.Cols, At: entry}, r) <= 0 {
			return
		}
		f.wait.Delete(entry)
		break
	}
	f.entry[0], f.row[0] = f.wait.Put(slot, due, nil), row
	f.rows.Put(f.wait.Cols, f.row[:], f.entry[:])
	f.wait.Cols[timeOfRow].Ints[f.entry[0]] = at
}

// Watermark implements Operator.
func (f *keepFirst) Watermark(low base.Time, out operator.Collector) error {
	f.low = low
	if !f.timed {
		return nil
	}
	err := f.wait.Advance(low, func(slot, entry uint32) error {
		at := f.wait.Cols[timeOfRow].Ints[entry]
		if f.repeats(slot, at) {
			return nil
		}
		f.emitted(slot, at)
		f.rows.AppendRow(f.out.Builder, 0, f.wait.Cols, entry)
		return f.out.Add(1, at, f.keys.Hash(slot), f.keys.Key(slot), out)
	})
	if err != nil {
		return err
	}
	if f.within > 0 && low != base.EndOfTime {
		f.swept = max(f.swept, low)
		f.keys.Sweep(0, operator.SweepSlots, func(slot uint32) bool {
			return low-base.Time(f.keys.Cols[0].Ints[slot]) >= f.memory()
		})
	}
	return f.out.Flush(out)
}

// Latest implements Closer.
func (f *keepFirst) Latest() base.Time { return f.swept }
