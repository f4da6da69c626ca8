package join

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/operators/stateless"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
)

// asOf is a temporal join: each left row gets the right row of its key that was current at the left
// row's event time. Both inputs are buffered until the watermark passes them, because only then is
// that version known. Of the versions behind the watermark, each key keeps only the latest.
//
// The buffers are sorted by time, so a version is found by a range read, and a key may be larger than memory.
//
// Answering at once would mean retracting results later. Waiting keeps the output append-only, but
// delays it by the lag of the watermark.
//
// See versions.go for a right input that is the history of a table.
type asOf struct {
	*joinPlan
	keys      *objstate.Keys
	watermark base.Time
	inputs    [2]asOfInput
	latest    latestVersions
	order     *rowstore.Order // breaks ties between versions with the same time
	age       base.Time       // maximum age of a match; -1: no limit
	key       []int           // key columns of the right input
	change    int             // stored field of the right input for plan.JoinSpec.Change; -1: none
	position  int             // column of the left table that is operator.PositionColumn; -1: none
	// reached is the time up to which results are final or versions may have expired. closed is its
	// value when earlier input ended, or base.NoTime.
	reached, closed base.Time

	joined  joinedRows
	columns pairColumns
	project operator.Operator
	slots   []uint32
}

// asOfInput holds the rows of an input that the watermark has not passed. A row expires one microsecond after
// its event time.
type asOfInput struct {
	rows  *rowstore.Rows
	table *objstate.Expiring
	input []int // maps stored columns to batch columns
}

// latestVersions holds one version for each key. Its first column is the event time.
type latestVersions struct {
	rows    *rowstore.Rows
	entries *objstate.Entries
	timed   *objstate.TimedEntries // nil if versions never expire
}

// joinedRows holds copies of left rows and their versions, until they are emitted.
type joinedRows struct {
	sides [2]*batch.Builder
	meta  batch.Rows
	n     int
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
	var specs [3]objstate.Spec
	for i, table := range []joinTable{t.left, t.right, t.latest} {
		stored, err := operator.NewStoredTable(table.Table)
		if err != nil {
			return nil, err
		}
		specs[i] = objstate.Spec{Name: table.Name, Schema: stored.Schema}
	}
	a.position = -1
	if n.Positioned {
		a.position = len(specs[0].Schema)
		specs[0].Schema = append(specs[0].Schema, operator.PositionColumn)
	}
	const periodWidth = base.Time(1_000_000)
	for i, table := range []joinTable{t.left, t.right} {
		in := &a.inputs[i]
		in.rows, in.table = table.rows, a.keys.Expiring(specs[i], periodWidth)
		fields := slices.Clone(a.sides[i].fields)
		for k, f := range fields {
			in.input = append(in.input, n.In[i].Columns.FieldIndices(f.Name)[0])
			fields[k].Nullable = f.Nullable || a.names.optional[i]
		}
		a.joined.sides[i] = batch.NewBuilder(arrow.NewSchema(fields, nil))
	}
	a.inputs[0].table.ReadAlong(a.inputs[1].table)
	a.latest.rows = t.latest.rows
	if a.age < 0 {
		a.latest.entries = a.keys.Entries(specs[2])
	} else {
		a.latest.timed = a.keys.TimedEntries(specs[2], max(a.age/8, periodWidth), 0)
		a.latest.timed.RetainAtEnd()
		a.latest.entries = a.latest.timed.Entries
	}
	a.change = slices.IndexFunc(a.sides[1].fields, func(f arrow.Field) bool { return f.Name == p.spec.Change })
	a.order = rowstore.NewOrder(nil, t.right.rows, -1, false)
	a.columns = p.columnsFor(p.out.exprs...)
	a.project, err = stateless.NewProject(p.out.exprs, a.columns.schema, n.Out.Columns, nil)
	return a, err
}

// Batch implements Operator. It only buffers the rows; Watermark joins them.
func (a *asOf) Batch(in int, b *batch.Batch, out operator.Collector) error {
	defer b.Release()
	if err := operator.RefuseRetractions(b); err != nil {
		return err
	}
	a.slots = a.keys.Slots(b.Hashes, b.Keys, b.Sel, a.slots)
	to := &a.inputs[in]
	cols := make([]arrow.Array, len(to.input))
	for i, c := range to.input {
		cols[i] = b.Cols[c]
	}
	if in == 1 && a.change >= 0 {
		return a.addVersions(b, cols, out)
	}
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
		rows, entries = append(rows, row), append(entries, to.table.WriteAt(b.Hashes[row], b.Keys.At(int(row)), at))
	}
	to.rows.Bind(cols)
	to.rows.Put(to.table.Written, rows, entries)
	if in == 0 && a.position >= 0 {
		for k, row := range rows {
			operator.SetPosition(&to.table.Written[a.position], entries[k], b.Position(int(row)))
		}
	}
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
	// Emit the due left rows first: they may need versions that the next phase discards.
	err := a.inputs[0].table.Advance(watermark, func(slot, e uint32) error { return a.join(slot, e, out) })
	if err == nil {
		err = a.emit(out)
	}
	// Collapse the versions behind the watermark to the latest of each key.
	if err == nil {
		err = a.inputs[1].table.Advance(watermark, func(slot, e uint32) error {
			a.keepLatest(slot, e)
			if watermark != base.EndOfTime { // if the input resumes, the delete determines which rows are late
				a.dropIfDeleted(slot)
			}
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

// keepLatest makes right row e, which the watermark has passed, the latest version of its key, unless the
// key has a later one. Except in a history, ties are broken by value, so that the order of arrival
// has no effect.
func (a *asOf) keepLatest(slot, e uint32) {
	from, to := a.inputs[1].table, &a.latest
	at := from.Time(e) - 1
	if was := to.entries.First(slot); was != objstate.NoSlot {
		kept, offered := rowstore.Ref{Cols: to.entries.Cols, At: was}, rowstore.Ref{Cols: from.Cols, At: e}
		if t := a.timeOfLatest(was); t > at || (t == at && a.change < 0 && a.order.Compare(kept, offered) > 0) {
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
	for i := 1; i < len(from.Cols); i++ {
		to.entries.Cols[i].Set(row, &from.Cols[i], int(e))
	}
}

func (a *asOf) timeOfLatest(e uint32) base.Time { return base.Time(a.latest.entries.Cols[0].Ints[e]) }

// versionAt returns the entry of a.latest that was current at a time, or NoSlot. If a buffered version is
// newer, it becomes the latest first. The times of a key must therefore ascend.
func (a *asOf) versionAt(slot uint32, at base.Time) uint32 {
	e := a.latest.entries.First(slot)
	c := a.inputs[1].table.Before(slot, shift(at, 2))
	if c.Valid() && (e == objstate.NoSlot || c.Time()-1 > a.timeOfLatest(e) || a.change >= 0) {
		for newest := c.Time(); c.Valid() && c.Time() == newest; c.Prev() {
			a.keepLatest(slot, c.Row())
			c.Shed()
		}
		e = a.latest.entries.First(slot)
	}
	if e != objstate.NoSlot && a.age >= 0 && at-a.timeOfLatest(e) > a.age {
		return objstate.NoSlot
	}
	if e != objstate.NoSlot && a.isLatestDeleted(e) {
		return objstate.NoSlot
	}
	return e
}

// join buffers left row e with its version, and emits the buffer if it is full.
func (a *asOf) join(slot, e uint32, out operator.Collector) error {
	left, to := &a.inputs[0], &a.joined
	at := left.table.Time(e) - 1
	version := a.versionAt(slot, at)
	if version == objstate.NoSlot && a.spec.How != plan.LeftJoin {
		return nil
	}
	left.rows.AppendRow(to.sides[0], 0, left.table.Cols, e)
	a.latest.rows.AppendRow(to.sides[1], 0, a.latest.entries.Cols, version)
	to.meta.Add(int64(at), a.keys.Hash(slot), a.keys.Key(slot))
	if a.position >= 0 {
		to.meta.Positions = append(to.meta.Positions, operator.PositionAt(&left.table.Cols[a.position], e))
	}
	to.n++
	if operator.BatchFull(to.n, to.sides[0].StringBytes()+to.sides[1].StringBytes()) {
		return a.emit(out)
	}
	return nil
}

// emit emits the buffered rows.
func (a *asOf) emit(out operator.Collector) error {
	from := &a.joined
	if from.n == 0 {
		return nil
	}
	sides := [2][]arrow.Array{from.sides[0].Build(), from.sides[1].Build()}
	pairs := make([]arrow.Array, len(a.columns.from))
	for i, c := range a.columns.from {
		pairs[i] = sides[c.side][c.stored]
		pairs[i].Retain()
	}
	release(sides[0])
	release(sides[1])
	d := batch.New(a.columns.schema, pairs, from.n, nil)
	d.Rows, from.meta, from.n = from.meta, batch.Rows{}, 0
	return a.project.Batch(0, d, out)
}
