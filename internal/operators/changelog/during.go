package changelog

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/timers"
)

// DuringKind is a temporal filter, as in Materialize: a row is in the result while the clock is inside
// its period.
type DuringKind struct{}

// A stored row begins with its bounds, whether it is in the result, and its number of copies.
const (
	fromColumn = iota
	untilColumn
	visibleColumn
	ownColumns = visibleColumn + 2
)

var duringColumns = []arrow.Field{
	{Name: ":from", Type: types.Int64}, {Name: ":until", Type: types.Int64}, {Name: ":visible", Type: types.Int64},
	operator.CopiesColumn,
}

// Bind implements Kind.
func (DuringKind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	out := operator.RowType{Columns: in[0].Columns, Reads: [][]string{slices.Concat(in[0].Key, n.Period)}, Passes: true}
	out.Traits = operator.Traits{Changelog: true, Unique: in[0].Unique, Firings: in[0].Firings}
	for _, name := range n.Period {
		f, err := in[0].Field(name)
		if err == nil && f.Type.ID() != arrow.TIMESTAMP {
			err = fmt.Errorf("the bound %q is %s, not a timestamp", name, types.Name(f.Type))
		}
		if err != nil {
			return out, err
		}
	}
	return out, nil
}

// Tables implements Kind.
func (DuringKind) Tables(n *operator.Node) ([]*pb.Table, error) {
	rows := operator.TableOf(n, "during", "", "rows")
	rows.Columns = append(operator.ColumnsOf(duringColumns),
		rowstore.NewColumnar(n.In[0].Columns.Fields(), ownColumns).Columns()...)
	rows.Terms = []*pb.Term{{Name: "period", Value: n.Spec.Period[0] + " to " + n.Spec.Period[1]}}
	bounds := operator.TableOf(n, operator.TimersTable, operator.ClockTimers, "timers of processing time")
	bounds.Timers = []*pb.Timer{{Name: "from", ProcessingTime: true}, {Name: "until", ProcessingTime: true}}
	bounds.Needs = rows.Name
	return []*pb.Table{rows, bounds}, nil
}

// Open implements Kind.
func (k DuringKind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	tables, _ := k.Tables(n)
	d := &during{lane: lane, in: n.In[0], period: n.Spec.Period, keys: lane.Store.Keys(), out: rowstore.NewChangeBuilder(n.Out)}
	rows := rowstore.NewPacked(n.In[0].Columns.Fields(), ownColumns)
	d.rows = rowstore.NewSet(rows, d.keys.Entries(rows.Spec(n.Spec.Name, duringColumns...)), -1, nil)
	d.timers = d.keys.Timers(tables[1].Name, true)
	return d, nil
}

// View implements Kind.
func (DuringKind) View(n *plan.Node, t *pb.Table) (*operator.View, error) {
	switch t.Kind {
	case "during":
		return rowstore.ViewRows(t, ownColumns, false)
	case operator.TimersTable:
		s, err := operator.NewStoredTable(t)
		if err != nil {
			return nil, err
		}
		return s.ViewTimers(), nil
	}
	return nil, operator.UnknownTable(n, t)
}

// Retention implements operator.Retainer.
func (DuringKind) Retention(*operator.Node) ([]string, error) {
	return []string{"each row, until the clock has passed its period"}, nil
}

// during stores each row with whether it is in the result. Each future bound of a period has a timer, which
// fires once the clock has passed the microsecond before that bound. Its ID is the column of the bound.
type during struct {
	lane   operator.Lane
	in     operator.RowType
	period []string
	keys   *objstate.Keys
	rows   *rowstore.Set
	timers *objstate.Timers
	out    *rowstore.ChangeBuilder

	bounds [2]vector.Vector
	slots  []uint32
	sel    []int32
	hashes []uint64
}

// Batch implements Operator.
func (d *during) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	defer b.Release()
	for i, name := range d.period {
		d.bounds[i].Reset(b.Cols[d.in.Columns.FieldIndices(name)[0]])
	}
	d.sel = operator.Selected(b, d.sel)
	d.slots = d.keys.Slots(b.Hashes, b.Keys, b.Sel, d.slots)
	d.rows.BindRows(b)
	d.hashes = d.rows.Hashes(d.sel, d.hashes)
	now, visible := base.TimeOf(d.lane.Now()), []int32{}
	for k, row := range d.sel {
		sign := int64(1)
		if b.Signs != nil {
			sign = int64(b.Signs[row])
		}
		if d.apply(d.slots[k], row, d.hashes[k], sign, now) {
			visible = append(visible, row)
		}
	}
	if len(visible) == 0 {
		return nil
	}
	b.Retain()
	passed := batch.Select(b, visible)
	passed.Times = nil
	return out.Emit(passed)
}

// apply counts a row, and reports whether the change is visible. The stored state decides for a known row,
// so that a retraction always matches what has been emitted.
func (d *during) apply(slot uint32, row int32, hash uint64, sign int64, now base.Time) bool {
	entries := d.rows.Entries
	entry := d.rows.Find(slot, row, hash)
	if entry == objstate.NoSlot || entries.Cols[d.rows.Copies].Ints[entry] == 0 {
		from, until := d.bound(fromColumn, row, base.NoTime), d.bound(untilColumn, row, base.EndOfTime)
		switch {
		case sign < 0 || now >= until || from >= until: // the period is over
			return false
		case from <= now && until == base.EndOfTime && !d.in.Changelog:
			return true
		case entry == objstate.NoSlot:
			entry = d.rows.Add(slot, row)
		}
		entries.Touch(entry)
		for c, v := range []int64{fromColumn: int64(from), untilColumn: int64(until), visibleColumn: 1} {
			entries.Cols[c].Ints[entry] = v
		}
		if from > now {
			entries.Cols[visibleColumn].Ints[entry] = 0
			d.timers.Set(timers.Timer{At: from - 1, Slot: slot, ID: fromColumn})
		}
		if until < base.EndOfTime {
			d.timers.Set(timers.Timer{At: until - 1, Slot: slot, ID: untilColumn})
		}
	}
	entries.Touch(entry)
	visible, copies := entries.Cols[visibleColumn].Ints[entry] == 1, &entries.Cols[d.rows.Copies].Ints[entry]
	*copies += sign
	if *copies == 0 {
		if !visible {
			d.cancel(slot, entry, fromColumn)
		}
		d.cancel(slot, entry, untilColumn)
		d.rows.Remove(slot, entry)
	}
	return visible
}

// cancel cancels the timer for a bound of a retracted row, unless another row of the key has the same bound.
func (d *during) cancel(slot, entry uint32, bound uint8) {
	entries := d.rows.Entries
	bounds, copies := entries.Cols[bound].Ints, entries.Cols[d.rows.Copies].Ints
	at := base.Time(bounds[entry])
	if at == base.EndOfTime {
		return
	}
	for other := range entries.Of(slot) {
		if copies[other] != 0 && bounds[other] == bounds[entry] {
			return
		}
	}
	d.timers.Cancel(timers.Timer{At: at - 1, Slot: slot, ID: bound})
}

func (d *during) bound(i int, row int32, absent base.Time) base.Time {
	if d.bounds[i].IsNull(int(row)) {
		return absent
	}
	return min(base.Time(d.bounds[i].Ints[row]), base.EndOfTime)
}

// Watermark implements Operator.
func (*during) Watermark(base.Time, operator.Collector) error { return nil }

// NextTick implements Ticker.
func (d *during) NextTick() (base.Time, bool) {
	at, ok := d.timers.Next()
	return at + 1, ok && at < base.EndOfTime-1
}

// Tick implements Ticker.
func (d *during) Tick(now base.Time, out operator.Collector) error {
	for n := 1; ; n++ {
		if n%operator.EvictEvery == 0 && !d.keys.Complete() {
			if err := d.out.Flush(out); err != nil {
				return err
			}
			if err := d.keys.Reclaim(); err != nil {
				return err
			}
		}
		t, ok := d.timers.Pop(now)
		if !ok {
			return d.out.Flush(out)
		}
		if err := d.fire(t, out); err != nil {
			return err
		}
	}
}

// fire inserts the rows of a key whose period has begun, or retracts and deletes the rows whose period is over.
func (d *during) fire(t timers.Timer, out operator.Collector) error {
	entries, begins, sign := d.rows.Entries, t.ID == fromColumn, int8(-1)
	if begins {
		sign = 1
	}
	for _, entry := range slices.Collect(entries.Of(t.Slot)) {
		if entries.Cols[t.ID].Ints[entry] != int64(t.At+1) {
			continue
		}
		if visible := entries.Cols[visibleColumn].Ints[entry] == 1; visible != begins {
			for range entries.Cols[d.rows.Copies].Ints[entry] {
				d.rows.AppendRow(d.out.Builder, 0, entries.Cols, entry)
				if err := d.out.Add(sign, 0, d.keys.Hash(t.Slot), d.keys.Key(t.Slot), out); err != nil {
					return err
				}
			}
		}
		entries.Touch(entry)
		if begins {
			entries.Cols[visibleColumn].Ints[entry] = 1
		} else {
			entries.Cols[d.rows.Copies].Ints[entry] = 0
			d.rows.Remove(t.Slot, entry)
		}
	}
	return nil
}
