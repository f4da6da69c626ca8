package during

import (
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/timers"
)

// during is the operator. The timer of a row is set to the last microsecond of its period, because a timer
// fires once the clock has passed it.
type during struct {
	lane     operator.Lane
	in       operator.RowType
	schedule *schedule
	keys     *objstate.Keys
	table    *objstate.Ordered // the suffix of a row is its fingerprint
	rows     *rowstore.Rows
	timers   *objstate.Timers
	out      *rowstore.ChangeBuilder
	stamps   []int64 // of the rows in out

	// Scratch space.
	slots  []uint32
	sel    []int32
	suffix []byte
	unused []timers.Timer // of the rows that the batch has removed
}

// storedRow locates a row in the state.
type storedRow struct{ slot, entry uint32 }

// Batch implements operator.Operator.
func (d *during) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	defer b.Release()
	d.sel = operator.Selected(b, d.sel)
	inserts := slices.DeleteFunc(slices.Clone(d.sel), func(row int32) bool { return operator.SignAt(b.Signs, row) < 0 })
	periods, err := d.schedule.periodsAt(int64(base.TimeOf(d.lane.Now())), b.Cols, inserts)
	if err != nil {
		return err
	}
	d.slots = d.keys.Slots(b.Hashes, b.Keys, b.Sel, d.slots)
	d.rows.Bind(b.Cols)
	var visible []int32
	stamps := make([]int64, b.N)
	for from, to := range d.table.Steps(d.slots, d.suffixAt) {
		for k := from; k < to; k++ {
			var p period
			row, stored := d.sel[k], storedRow{d.slots[k], d.table.Get(d.slots[k], d.suffixAt(k))}
			if operator.SignAt(b.Signs, row) < 0 {
				p = d.retract(stored)
			} else {
				p = d.insert(stored, row, periods[0])
				periods = periods[1:]
			}
			if p.visible() {
				visible = append(visible, row)
				stamps[row] = p.stamp
			}
		}
		d.cancelUnused()
		d.table.Shed()
	}
	if len(visible) == 0 {
		return nil
	}
	b.Retain()
	return out.Emit(d.stamped(batch.Select(b, visible), stamps))
}

// AddReads implements operator.KeyReader.
func (d *during) AddReads(_ int, p *objstate.Prefetch) { p.AddOrdered(d.table) }

// suffixAt returns the suffix of selected row k of the bound batch. It is valid until the next
// call.
func (d *during) suffixAt(k int) []byte {
	d.suffix = d.rows.AppendFingerprint(d.suffix[:0], d.sel[k], 0)
	return d.suffix
}

// stamped returns b with other stamps, and without event times. It consumes b.
func (d *during) stamped(b *batch.Batch, stamps []int64) *batch.Batch {
	columns := slices.Clone(b.Cols)
	for i, c := range columns {
		if i == d.schedule.stamp {
			columns[i] = timestamps(stamps)
		} else {
			c.Retain()
		}
	}
	b = batch.Derive(b, b.Schema, columns)
	b.Times = nil
	return b
}

func (d *during) cell(column int, r storedRow) *int64 {
	return &d.table.Cols[column].Ints[r.entry]
}

func (d *during) exists(r storedRow) bool {
	return *d.cell(copiesColumn, r) > 0
}

func (d *during) periodOf(r storedRow) period {
	return period{*d.cell(stampColumn, r), *d.cell(untilColumn, r), outcome(*d.cell(outcomeColumn, r))}
}

func (d *during) setPeriod(r storedRow, p period) {
	d.table.Touch(r.entry)
	*d.cell(stampColumn, r), *d.cell(untilColumn, r) = p.stamp, p.until
	*d.cell(outcomeColumn, r) = int64(p.outcome)
	if p.until < never {
		d.timers.Set(timers.Timer{At: base.Time(p.until - 1), Slot: r.slot})
	}
}

func (d *during) needsState(p period) bool { return p.until < never || (p.visible() && d.in.Changelog) }

// insert counts a row of the bound batch, and returns its period. A further copy gets that of the first.
func (d *during) insert(r storedRow, row int32, current period) period {
	if !d.exists(r) {
		if !d.needsState(current) {
			return current
		}
		d.setPeriod(r, current)
		d.rows.PutRow(d.table.Cols, row, r.entry)
	}
	d.table.Touch(r.entry)
	*d.cell(copiesColumn, r)++
	return d.periodOf(r)
}

// retract removes one copy of a row, and returns its period.
func (d *during) retract(r storedRow) period {
	if !d.exists(r) { // it has expired
		return period{}
	}
	p := d.periodOf(r)
	d.table.Touch(r.entry)
	*d.cell(copiesColumn, r)--
	if !d.exists(r) && p.until < never {
		d.unused = append(d.unused, timers.Timer{At: base.Time(p.until - 1), Slot: r.slot})
	}
	return p
}

// cancelUnused cancels the timers in d.unused, unless they also serve other rows of their keys.
// Reading a key after each of its changes would cost a run each time.
func (d *during) cancelUnused() {
	slots := make([]uint32, len(d.unused))
	for i, t := range d.unused {
		slots[i] = t.Slot
	}
	d.table.Prefetch(slots, nil)
	for _, t := range d.unused {
		c := d.table.First(t.Slot)
		d.seekEnding(&c, t)
		if !c.Valid() {
			d.timers.Cancel(t)
		}
	}
	d.unused = d.unused[:0]
}

// seekEnding advances a cursor until it is at a row whose period ends with a timer.
func (d *during) seekEnding(c *objstate.Cursor, t timers.Timer) {
	for c.Valid() && *d.cell(untilColumn, storedRow{t.Slot, c.Row()}) != int64(t.At+1) {
		c.Next()
	}
}

// Watermark implements operator.Operator.
func (*during) Watermark(base.Time, operator.Collector) error { return nil }

// StopsForSnapshots implements operator.SnapshotTicker. Otherwise, a commit could have two dates for today.
func (*during) StopsForSnapshots() {}

// NextTick implements operator.Ticker.
func (d *during) NextTick() (base.Time, bool) {
	at, ok := d.timers.Next()
	return at + 1, ok && at < base.EndOfTime-1
}

// Tick implements operator.Ticker. After a pause, each row moves straight to its current period.
func (d *during) Tick(now base.Time, out operator.Collector) error {
	out = stamping{out, d}
	for {
		// Nothing refers to the slot of a timer that has fired, so the next timer may reuse it.
		var fired []timers.Timer
		var hashes []uint64
		var keys rowkey.Column
		for len(fired) < operator.EvictEvery {
			t, ok := d.timers.Pop(now)
			if !ok {
				break
			}
			fired = append(fired, t)
			hashes, keys = d.keys.AppendKey(t.Slot, hashes, keys)
		}
		if len(fired) == 0 {
			return nil
		}
		d.slots = d.keys.Slots(hashes, keys, nil, d.slots)
		if err := d.fire(fired, int64(now), out); err != nil || len(fired) < operator.EvictEvery {
			return err
		}
		if err := d.keys.Reclaim(); err != nil {
			return err
		}
	}
}

// fire advances the rows of some timers, whose keys are in d.slots.
func (d *during) fire(fired []timers.Timer, now int64, out operator.Collector) error {
	var due []storedRow
	for from, to := range d.table.Steps(d.slots, nil) {
		due = due[:0]
		for k := from; k < to; k++ {
			t := timers.Timer{At: fired[k].At, Slot: d.slots[k]}
			c := d.table.First(t.Slot)
			for d.seekEnding(&c, t); c.Valid(); d.seekEnding(&c, t) {
				due = append(due, storedRow{t.Slot, c.Row()})
				c.Next()
			}
		}
		if err := d.advance(due, now, out); err != nil {
			return err
		}
		d.table.Shed()
	}
	return nil
}

// advance replaces the rows whose period is over.
func (d *during) advance(due []storedRow, now int64, out operator.Collector) error {
	if len(due) == 0 {
		return nil
	}
	builder := batch.NewBuilder(d.in.Columns)
	for _, r := range due {
		d.rows.AppendRow(builder, 0, d.table.Cols, r.entry)
	}
	columns := builder.Drain()
	defer vector.Release(columns)
	periods, err := d.schedule.periodsAt(now, columns, operator.Iota(len(due)))
	if err != nil {
		return err
	}
	for i, r := range due {
		was, p := d.periodOf(r), periods[i]
		// A stamp at which the filter passes is as good as a later one, and spares the sinks an update.
		if was.outcome == passes && p.outcome == passes {
			p.stamp = was.stamp
		} else if err := d.replace(r, was, p, out); err != nil {
			return err
		}
		d.setPeriod(r, p)
		if !d.needsState(p) {
			d.table.Delete(r.entry)
		}
	}
	return d.out.Flush(out)
}

func (d *during) replace(r storedRow, was, now period, out operator.Collector) error {
	if err := d.emit(r, was, -1, out); err != nil {
		return err
	}
	return d.emit(r, now, 1, out)
}

// emit emits all copies of a row, if it is visible in a period.
func (d *during) emit(r storedRow, p period, sign int8, out operator.Collector) error {
	if !p.visible() {
		return nil
	}
	for range *d.cell(copiesColumn, r) {
		d.rows.AppendRow(d.out.Builder, 0, d.table.Cols, r.entry)
		d.stamps = append(d.stamps, p.stamp)
		if err := d.out.Add(sign, 0, d.keys.Hash(r.slot), d.keys.Key(r.slot), out); err != nil {
			return err
		}
	}
	return nil
}

// stamping is a collector that completes the batches of during.out.
type stamping struct {
	operator.Collector
	d *during
}

func (s stamping) Emit(b *batch.Batch) error {
	b = s.d.stamped(b, s.d.stamps)
	s.d.stamps = nil // the batch owns them
	return s.Collector.Emit(b)
}
