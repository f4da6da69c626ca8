package rank

import (
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// keepLast keeps the latest row of each run of rows. The rows of a key belong to one run as long as each is
// later than the one before by at most a limit.
//
// An entry holds each run that more rows can join. When the watermark has passed its last row by the limit,
// the entry is gone, and the row stays in the result for good.
type keepLast struct {
	within base.Time
	keys   *objstate.Keys
	runs   *objstate.TimedEntries
	rows   *rowstore.Rows
	order  *rowstore.Order
	low    base.Time
	closed base.Time // rows up to this time may belong to a run that the end of earlier input closed
	latest base.Time // see Closer
	out    *rowstore.ChangeBuilder

	held   operator.Rounds[*runsRound]
	places []placeInRound // by slot

	sel, late []int32
	slots     []uint32
	entry     [1]uint32
	row       [1]int32
	old, now  []uint32
}

// runsRound is the changed keys of a round, and the runs that they had when their changes were emitted last.
type runsRound struct {
	changed []changedRuns
	was     *rowstore.Buffer
}

func (r *runsRound) ChangedKeys() int { return len(r.changed) }

// changedRuns is a key whose runs have changed.
type changedRuns struct {
	slot     uint32 // NoSlot: the changes have been emitted
	from, to uint32 // its runs in was
}

// placeInRound is the place of a key's changes. They have been emitted if the round is not open.
type placeInRound struct{ round, at uint32 }

const firstOfRun, lastOfRun = 0, 1

func newKeepLast(n *operator.Node, lane operator.Lane) *keepLast {
	l := &keepLast{
		within: base.Time(n.Spec.Top.Within.Microseconds()),
		keys:   lane.Store.Keys(),
		rows:   rowstore.NewPacked(n.In[0].Columns.Fields(), 2),
		low:    lane.Store.Watermark(),
		out:    rowstore.NewChangeBuilder(n.Out),
	}
	l.closed, l.latest = operator.AddSaturating(lane.ClosedAt(), l.within), base.NoTime
	table := l.rows.Spec(n.Spec.Name, operator.RunColumn, operator.TimeColumn)
	l.runs = l.keys.TimedEntries(table, max(1, l.within/8), 0)
	l.order = rowstore.NewOrder(nil, l.rows, lastOfRun, true)
	l.held = operator.NewRounds(func() *runsRound { return &runsRound{was: rowstore.NewBuffer(table.Columns())} })
	if n.Enabled.Has(operator.EmitDictionaries) {
		l.out.EnableDictionaries()
	}
	return l
}

// Batch implements Operator.
func (l *keepLast) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	defer b.Release()
	if err := operator.RefuseRetractions(b); err != nil {
		return err
	}
	l.sel, l.late = operator.Selected(b, l.sel), nil
	l.slots = l.keys.Slots(b.Hashes, b.Keys, b.Sel, l.slots)
	l.rows.Bind(b.Cols)
	l.order.Bind(b, nil)
	for k, slot := range l.slots {
		if int(slot) >= len(l.places) {
			l.places = operator.Resized(l.places, int(slot)+1+int(slot)/2)
		}
		l.Add(slot, l.sel[k], b.Times[l.sel[k]], out)
	}
	if len(l.late) > 0 {
		b.Retain()
		if err := out.Late(batch.Select(b, l.late)); err != nil {
			return err
		}
	}
	if now, _ := l.held.Current(); !l.held.Grown(len(now.changed)) {
		return nil
	}
	_, err := l.held.FlushSome(func(r *runsRound) error { return l.emitRound(r, out) })
	return err
}

// Add adds a row to its run, which may unite two.
func (l *keepLast) Add(slot uint32, row int32, at int64, out operator.Collector) {
	run, before := l.near(slot, at)
	due := min(base.Time(at), operator.LastDue-1-l.within) + l.within + 1
	if run == objstate.NoSlot && due <= objstate.ExpiredAt(l.low, 0) {
		l.late = append(l.late, row)
		return
	}
	// A late row that starts a run, or moves its start, might have continued an expired run.
	if t := base.Time(at); (t < l.low || t <= l.closed) && before == objstate.NoSlot &&
		(run == objstate.NoSlot || at < l.runs.Cols[firstOfRun].Ints[run]) {
		out.CountLate(1)
	}
	l.latest = max(l.latest, base.Time(at))
	if run == objstate.NoSlot {
		l.note(slot)
		run = l.runs.Put(slot, due, nil)
		l.runs.Cols[firstOfRun].Ints[run] = at
		l.set(run, row, at)
		return
	}
	first := min(at, l.runs.Cols[firstOfRun].Ints[run])
	if before != objstate.NoSlot {
		l.note(slot)
		first = min(first, l.runs.Cols[firstOfRun].Ints[before])
		l.runs.Delete(before)
	}
	if l.order.Compare(rowstore.Ref{At: uint32(row)}, rowstore.Ref{Cols: l.runs.Cols, At: run}) < 0 {
		l.note(slot)
		run = l.runs.Move(run, max(due, l.runs.Time(run)))
		l.set(run, row, at)
	}
	if l.runs.Cols[firstOfRun].Ints[run] != first {
		l.runs.Touch(run)
		l.runs.Cols[firstOfRun].Ints[run] = first
	}
}

// Latest implements Closer.
func (l *keepLast) Latest() base.Time { return l.latest }

// set stores the last row of a run.
func (l *keepLast) set(run uint32, row int32, at int64) {
	l.entry[0], l.row[0] = run, row
	l.rows.Put(l.runs.Cols, l.row[:], l.entry[:])
	l.runs.Cols[lastOfRun].Ints[run] = at
}

// near returns the run that a row at a time belongs to. If it unites two, before is the earlier one.
func (l *keepLast) near(slot uint32, at int64) (run, before uint32) {
	run, before = objstate.NoSlot, objstate.NoSlot
	first, last := l.runs.Cols[firstOfRun].Ints, l.runs.Cols[lastOfRun].Ints
	for x := range l.runs.Of(slot) { // the latest first
		// As unsigned numbers, differences of distant times do not overflow.
		if at > last[x] && uint64(at)-uint64(last[x]) > uint64(l.within) {
			break
		}
		if at < first[x] && uint64(first[x])-uint64(at) > uint64(l.within) {
			continue
		}
		if run != objstate.NoSlot {
			return run, x
		}
		run = x
	}
	return run, before
}

// note saves the runs of a key that is about to change.
func (l *keepLast) note(slot uint32) {
	if !l.held.NeedsEntry(l.places[slot].round) {
		return
	}
	now, number := l.held.Current()
	l.old = l.old[:0]
	for run := range l.runs.Of(slot) {
		l.old = append(l.old, run)
	}
	from := uint32(now.was.N)
	now.was.Add(l.runs.Cols, l.old)
	l.places[slot] = placeInRound{number, uint32(len(now.changed))}
	now.changed = append(now.changed, changedRuns{slot, from, uint32(now.was.N)})
}

// Watermark implements Operator.
func (l *keepLast) Watermark(low base.Time, out operator.Collector) error {
	l.low = low
	err := l.runs.Advance(low, func(slot, _ uint32) error {
		if int(slot) >= len(l.places) || l.places[slot].round < l.held.Oldest {
			return nil
		}
		// The run is about to go, so the changes of its key can wait no longer.
		r := l.held.Of(l.places[slot].round)
		c := &r.changed[l.places[slot].at]
		l.places[slot].round = 0
		err := l.Emit(*c, r.was, out)
		c.slot = objstate.NoSlot
		return err
	})
	if err != nil {
		return err
	}
	return l.out.Flush(out)
}

// FlushEarly implements EarlyFlusher.
func (l *keepLast) FlushEarly(out operator.Collector) error { return l.Flush(out) }

// FlushSome implements Flusher.
func (l *keepLast) FlushSome(out operator.Collector) (more bool, err error) {
	return l.held.Prepare(func(r *runsRound) error { return l.emitRound(r, out) })
}

// Flush implements Flusher.
func (l *keepLast) Flush(out operator.Collector) error {
	if err := l.held.Flush(func(r *runsRound) error { return l.emitRound(r, out) }); err != nil {
		return err
	}
	return l.out.Flush(out)
}

// emitRound emits and forgets the changes of a round.
func (l *keepLast) emitRound(r *runsRound, out operator.Collector) error {
	for _, c := range r.changed {
		if c.slot == objstate.NoSlot {
			continue
		}
		if err := l.Emit(c, r.was, out); err != nil {
			return err
		}
	}
	r.changed = r.changed[:0]
	r.was.Reset()
	return nil
}

// Emit emits the difference between the runs of a key and those that it had.
func (l *keepLast) Emit(c changedRuns, was *rowstore.Buffer, out operator.Collector) error {
	l.old, l.now = l.old[:0], l.now[:0]
	for run := range l.runs.Of(c.slot) {
		l.now = append(l.now, run)
	}
next:
	for x := c.from; x < c.to; x++ {
		for i, run := range l.now {
			if rowstore.SameRow(was.Cols, x, l.runs.Cols, run, l.rows.First) {
				l.now = append(l.now[:i], l.now[i+1:]...)
				continue next
			}
		}
		l.old = append(l.old, x)
	}
	if err := l.emitRows(c.slot, was.Cols, l.old, -1, out); err != nil {
		return err
	}
	return l.emitRows(c.slot, l.runs.Cols, l.now, 1, out)
}

func (l *keepLast) emitRows(slot uint32, cols []objstate.Column, rows []uint32, sign int8, out operator.Collector) error {
	for _, row := range rows {
		l.rows.AppendRow(l.out.Builder, 0, cols, row)
		if err := l.out.Add(sign, 0, l.keys.Hash(slot), l.keys.Key(slot), out); err != nil {
			return err
		}
	}
	return nil
}

// SetRoundSize sets the number of changed keys in a round. Tests use small rounds.
func (k *keepLast) SetRoundSize(keys int) { k.held.Size = keys }
