package join

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/operators/stateless"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/plan"
)

// asOf is a temporal join: each left row gets the right row of its key that was current at the left
// row's event time. Both inputs are buffered until the watermark passes them, because only then is
// that version known. Of the versions behind the watermark, each key keeps only the latest.
type asOf struct {
	*joinPlan
	keys      *objstate.Keys
	watermark base.Time
	inputs    [2]asOfState
	latest    asOfState
	order     *rowstore.Order // breaks ties between versions with the same time
	age       base.Time       // maximum age of a match; -1: no limit
	key       []int           // key columns of the right input
	// reached is the time up to which results are final or versions may have expired. closed is its
	// value when earlier input ended, or base.NoTime.
	reached, closed base.Time

	due     dueRows
	columns pairColumns
	project operator.Operator
	cursors []cursor // by key slot
	serial  uint32   // number of the current call of match; invalidates the cursors
	slots   []uint32
}

// asOfState is one state table of an as-of join.
type asOfState struct {
	*rowstore.Rows
	entries *objstate.Entries
	timed   *objstate.TimedEntries // nil if the rows never expire
	input   []int                  // maps stored columns to batch columns
}

// dueRows holds copies of left rows that the watermark has passed, in time order.
type dueRows struct {
	columns *batch.Builder
	meta    batch.Rows
	slots   []uint32 // key slots
}

// cursor is a position in a key's versions, which are listed from newest to oldest.
type cursor struct {
	serial uint32
	row    uint32
	best   bool // row has already won the tie among versions with its time
}

func newAsOf(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	p, err := planAsOf(n.Spec, n.In)
	if err != nil {
		return nil, err
	}
	a := &asOf{joinPlan: p, keys: lane.Store.Keys(), watermark: lane.Store.Watermark(), age: p.age(),
		key: operator.ColumnsAt(n.In[1].Columns, n.In[1].Key)}
	a.reached, a.closed = base.NoTime+1, lane.ClosedAt() // an end counts even if the first input was empty
	t := p.asOfTables(n)
	for i, table := range []joinTable{t.left, t.right} {
		if a.inputs[i], err = a.open(table, true, 0); err != nil {
			return nil, err
		}
		for _, f := range a.sides[i].fields {
			a.inputs[i].input = append(a.inputs[i].input, n.In[i].Columns.FieldIndices(f.Name)[0])
		}
	}
	if a.latest, err = a.open(t.latest, a.age >= 0, a.age); err != nil {
		return nil, err
	}
	if a.latest.timed != nil {
		a.latest.timed.RetainAtEnd()
	}
	a.order = rowstore.NewOrder(nil, t.right.rows, -1, false)
	a.due.columns = batch.NewBuilder(arrow.NewSchema(p.sides[0].fields, nil))
	a.columns = p.columnsFor(p.out.exprs...)
	a.project, err = stateless.NewProject(p.out.exprs, a.columns.schema, n.Out.Columns, nil)
	return a, err
}

// open opens a table. If it is timed, stay is the expected lifetime of its rows.
func (a *asOf) open(t joinTable, timed bool, stay base.Time) (asOfState, error) {
	out := asOfState{Rows: t.rows}
	stored, err := operator.NewStoredTable(t.Table)
	if err != nil {
		return out, err
	}
	spec := objstate.Spec{Name: t.Name, Schema: stored.Schema}
	if !timed {
		out.entries = a.keys.Entries(spec)
		return out, nil
	}
	out.timed = a.keys.TimedEntries(spec, max(stay/8, base.Time(1_000_000)), 0)
	out.entries = out.timed.Entries
	return out, nil
}

// Batch implements Operator. It only buffers the rows; Watermark joins them.
func (a *asOf) Batch(in int, b *batch.Batch, out operator.Collector) error {
	defer b.Release()
	if err := operator.RefuseRetractions(b); err != nil {
		return err
	}
	a.slots = a.keys.Slots(b.Hashes, b.Keys, b.Sel, a.slots)
	to := &a.inputs[in]
	var rows, late []int32
	var entries []uint32
	var isNull func(row int32) bool
	if in == 1 {
		isNull = nullKeys(b, a.key)
	}
	// Create the entries first, so that the values can be copied column by column afterwards.
	for k, slot := range a.slots {
		row := int32(k)
		if b.Sel != nil {
			row = b.Sel[k]
		}
		if isNull != nil && isNull(row) {
			continue // a null key matches nothing
		}
		at := base.Time(b.Times[row]) + 1 // the first watermark that is past the row
		if at <= objstate.ExpiredAt(a.watermark, 0) || (a.closed != base.NoTime && a.behindEnd(in, slot, at-1)) {
			late = append(late, row)
			continue
		}
		if in == 0 {
			a.reached = max(a.reached, at-1)
		}
		rows, entries = append(rows, row), append(entries, to.timed.Add(slot, at))
	}
	cols := make([]arrow.Array, len(to.input))
	for i, c := range to.input {
		cols[i] = b.Cols[c]
	}
	to.Bind(cols)
	to.Put(to.entries.Cols, rows, entries)
	if late == nil {
		return nil
	}
	b.Retain()
	return out.Late(batch.Select(b, late))
}

// behindEnd reports whether a row is late because earlier input has ended. That end emitted all rows
// of the first input, and discarded all rows of the second one except the latest of each key.
func (a *asOf) behindEnd(in int, slot uint32, at base.Time) bool {
	kept := base.NoTime
	if e := a.latest.entries.First(slot); e != objstate.NoSlot {
		kept = a.timeOfLatest(e)
	}
	if in == 1 {
		return at <= max(a.closed, kept)
	}
	mayHaveExpired := a.age >= 0 && at <= a.closed && operator.AddSaturating(kept, a.age) <= a.closed
	return at < kept || mayHaveExpired
}

// Latest implements operator.Finalizer.
func (a *asOf) Latest() base.Time { return a.reached }

// Watermark implements Operator.
func (a *asOf) Watermark(watermark base.Time, out operator.Collector) error {
	a.watermark = watermark
	left, right := &a.inputs[0], &a.inputs[1]
	// Emit the due left rows first: they may need versions that the next phase discards.
	err := left.timed.AdvanceHolding(watermark, func(slot, e uint32) error {
		left.AppendRow(a.due.columns, 0, left.entries.Cols, e)
		a.due.meta.Add(int64(left.timed.Time(e)-1), a.keys.Hash(slot), a.keys.Key(slot))
		a.due.slots = append(a.due.slots, slot)
		if operator.BatchFull(len(a.due.slots), a.due.columns.StringBytes()) {
			return a.match(out)
		}
		return nil
	}, func() error { return a.match(out) })
	if err == nil {
		err = a.match(out)
	}
	// Collapse the versions behind the watermark to the latest of each key.
	if err == nil {
		err = right.timed.Advance(watermark, func(slot, e uint32) error {
			a.keepLatest(slot, e)
			return nil
		})
	}
	// Expire versions that exceed the maximum age. They survive the end of input, which may resume.
	if err == nil && a.latest.timed != nil && watermark != base.EndOfTime {
		a.reached = max(a.reached, watermark-1)
		err = a.latest.timed.Advance(watermark, func(uint32, uint32) error { return nil })
	}
	return err
}

// keepLatest makes right row e, which the watermark has passed, the latest version of its key.
func (a *asOf) keepLatest(slot, e uint32) {
	from, to := &a.inputs[1], &a.latest
	at := from.timed.Time(e) - 1
	if was := to.entries.First(slot); was != objstate.NoSlot {
		if a.timeOfLatest(was) == at &&
			a.later(rowstore.Ref{Cols: to.entries.Cols[1:], At: was}, rowstore.Ref{Cols: from.entries.Cols, At: e}) {
			return
		}
		if to.timed != nil {
			to.entries.Delete(was)
		}
	}
	var row uint32
	if to.timed == nil {
		row = to.entries.Put(slot, nil)
	} else if row = to.timed.Put(slot, at+a.age+1, nil); row == objstate.NoSlot {
		return // too old for any future row
	}
	to.entries.Cols[0].Ints[row] = int64(at)
	for i := range from.entries.Cols {
		to.entries.Cols[i+1].Set(row, &from.entries.Cols[i], int(e))
	}
}

func (a *asOf) timeOfLatest(e uint32) base.Time { return base.Time(a.latest.entries.Cols[0].Ints[e]) }

// later reports whether x wins the tie against y, which has the same time.
func (a *asOf) later(x, y rowstore.Ref) bool { return a.order.Compare(x, y) > 0 }

// find returns the version that was current at a time: either a buffered right row (pending) or the
// key's latest version behind the watermark. At least one result is NoSlot. Callers must pass
// descending times, which makes this a merge join that scans each version once.
func (a *asOf) find(slot uint32, at base.Time) (pending, latest uint32) {
	right := &a.inputs[1]
	for int(slot) >= len(a.cursors) {
		a.cursors = append(a.cursors, make([]cursor, len(a.cursors)+16)...)
	}
	c := &a.cursors[slot]
	if c.serial != a.serial {
		*c = cursor{serial: a.serial, row: right.entries.First(slot)}
	}
	for c.row != objstate.NoSlot && right.timed.Time(c.row)-1 > at {
		c.row, c.best = right.entries.Next(c.row), false
	}
	// No buffered version is old enough, so fall back to the one behind the watermark.
	if c.row == objstate.NoSlot {
		e := a.latest.entries.First(slot)
		if e != objstate.NoSlot && a.age >= 0 && at-a.timeOfLatest(e) > a.age {
			e = objstate.NoSlot
		}
		return objstate.NoSlot, e
	}
	// Break ties by value, so that the result does not depend on arrival order.
	t := right.timed.Time(c.row)
	if !c.best {
		for e := right.entries.Next(c.row); e != objstate.NoSlot && right.timed.Time(e) == t; e = right.entries.Next(e) {
			if a.later(rowstore.Ref{Cols: right.entries.Cols, At: e}, rowstore.Ref{Cols: right.entries.Cols, At: c.row}) {
				c.row = e
			}
		}
		c.best = true
	}
	if a.age >= 0 && at-(right.timed.Time(c.row)-1) > a.age {
		return objstate.NoSlot, objstate.NoSlot
	}
	return c.row, objstate.NoSlot
}

// match joins and emits the due rows.
func (a *asOf) match(out operator.Collector) error {
	n := len(a.due.slots)
	if n == 0 {
		return nil
	}
	a.serial++
	pending, latest := make([]uint32, n), make([]uint32, n)
	for i := n - 1; i >= 0; i-- {
		pending[i], latest[i] = a.find(a.due.slots[i], base.Time(a.due.meta.Times[i]))
	}
	cols, meta := a.due.columns.Build(), a.due.meta
	defer release(cols)
	a.due.meta, a.due.slots = batch.Rows{}, a.due.slots[:0]
	// Matches come from two tables, so the output is built as two batches.
	var now, before []int32
	var nows, befores []uint32
	for i := range int32(n) {
		switch {
		case pending[i] != objstate.NoSlot:
			now, nows = append(now, i), append(nows, pending[i])
		case latest[i] != objstate.NoSlot || a.spec.How == plan.LeftJoin:
			before, befores = append(before, i), append(befores, latest[i])
		}
	}
	if err := a.emit(cols, meta, before, &a.latest, befores, out); err != nil {
		return err
	}
	return a.emit(cols, meta, now, &a.inputs[1], nows, out)
}

// emit emits due rows with their matches in one table. A match of NoSlot yields nulls.
func (a *asOf) emit(cols []arrow.Array, meta batch.Rows, rows []int32, from *asOfState, matches []uint32,
	out operator.Collector) error {
	if len(rows) == 0 {
		return nil
	}
	kept := from.TakeFields(a.columns.stored(1), from.entries.Cols, matches)
	pairs := make([]arrow.Array, len(a.columns.from))
	for i, c := range a.columns.from {
		if c.side == 0 {
			pairs[i] = batch.Take(cols[c.stored], rows)
		} else {
			pairs[i], kept = kept[0], kept[1:]
		}
	}
	d := batch.New(a.columns.schema, pairs, len(rows), nil)
	d.Rows = meta.Take(rows)
	return a.project.Batch(0, d, out)
}
