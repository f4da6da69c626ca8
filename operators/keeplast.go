package operators

import (
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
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
	rows   *storedRows
	order  *rowOrder
	low    base.Time
	closed base.Time // rows up to this time may belong to a run that the end of earlier input closed
	latest base.Time // see Closer
	out    *signedRows

	held   rounds[*runsRound]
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
	was     *savedRows
}

func (r *runsRound) changedKeys() int { return len(r.changed) }

// changedRuns is a key whose runs have changed.
type changedRuns struct {
	slot     uint32 // NoSlot: the changes have been emitted
	from, to uint32 // its runs in was
}

// placeInRound is the place of a key's changes. They have been emitted if the round is not open.
type placeInRound struct{ round, at uint32 }

const firstOfRun, lastOfRun = 0, 1

func newKeepLast(n *Node, lane Lane) *keepLast {
	l := &keepLast{
		within: base.Time(n.Spec.Top.Within.Microseconds()),
		keys:   lane.Store.Keys(),
		rows:   newPackedRows(n.In[0].Columns.Fields(), 2),
		low:    lane.Store.Watermark(),
		out:    newSignedRows(n.Out),
	}
	l.closed, l.latest = shifted(lane.closed(), l.within), base.NoTime
	table := l.rows.spec(n.Spec.Name, runColumn, timeColumn)
	l.runs = l.keys.TimedEntries(table, max(1, l.within/8), 0)
	l.order = newRowOrder(nil, l.rows, lastOfRun, true)
	l.held = newRounds(func() *runsRound { return &runsRound{was: newSavedRows(table.Columns())} })
	return l
}

// UseDictionaries implements RepeatsText.
func (l *keepLast) UseDictionaries() { l.out.FindRepeats() }

// TakesDictionaries implements TakesDictionaries.
func (l *keepLast) TakesDictionaries(int) (takes, passes bool) { return true, false }

// Batch implements Operator.
func (l *keepLast) Batch(_ int, b *batch.Batch, out Collector) error {
	defer b.Release()
	if err := refuseRetractions(b); err != nil {
		return err
	}
	l.sel, l.late = selected(b, l.sel), nil
	l.slots = l.keys.Slots(b.Hashes, b.Keys, b.Sel, l.slots)
	l.rows.bind(b.Cols)
	l.order.bind(b, nil)
	for k, slot := range l.slots {
		if int(slot) >= len(l.places) {
			l.places = resized(l.places, int(slot)+1+int(slot)/2)
		}
		l.add(slot, l.sel[k], b.Times[l.sel[k]], out)
	}
	if len(l.late) > 0 {
		b.Retain()
		if err := out.Late(batch.Select(b, l.late)); err != nil {
			return err
		}
	}
	if now, _ := l.held.now(); !l.held.grown(len(now.changed)) {
		return nil
	}
	_, err := l.held.flushSome(func(r *runsRound) error { return l.emitRound(r, out) })
	return err
}

// add adds a row to its run, which may unite two.
func (l *keepLast) add(slot uint32, row int32, at int64, out Collector) {
	run, before := l.near(slot, at)
	due := min(base.Time(at), lastDue-1-l.within) + l.within + 1
	if run == objstate.NoSlot && due <= objstate.GoneAt(l.low, 0) {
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
	if l.order.compare(rowRef{at: uint32(row)}, rowRef{l.runs.Cols, run}) < 0 {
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
	l.rows.put(l.runs.Cols, l.row[:], l.entry[:])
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
	if !l.held.takes(l.places[slot].round) {
		return
	}
	now, number := l.held.now()
	l.old = l.old[:0]
	for run := range l.runs.Of(slot) {
		l.old = append(l.old, run)
	}
	from := uint32(now.was.n)
	now.was.add(l.runs.Cols, l.old)
	l.places[slot] = placeInRound{number, uint32(len(now.changed))}
	now.changed = append(now.changed, changedRuns{slot, from, uint32(now.was.n)})
}

// Watermark implements Operator.
func (l *keepLast) Watermark(low base.Time, out Collector) error {
	l.low = low
	err := l.runs.Advance(low, func(slot, _ uint32) error {
		if int(slot) >= len(l.places) || l.places[slot].round < l.held.oldest {
			return nil
		}
		// The run is about to go, so the changes of its key can wait no longer.
		r := l.held.of(l.places[slot].round)
		c := &r.changed[l.places[slot].at]
		l.places[slot].round = 0
		err := l.emit(*c, r.was, out)
		c.slot = objstate.NoSlot
		return err
	})
	if err != nil {
		return err
	}
	return l.out.flush(out)
}

// FlushEarly implements EarlyFlusher.
func (l *keepLast) FlushEarly(out Collector) error { return l.Flush(out) }

// FlushSome implements Flusher.
func (l *keepLast) FlushSome(out Collector) (more bool, err error) {
	return l.held.prepare(func(r *runsRound) error { return l.emitRound(r, out) })
}

// Flush implements Flusher.
func (l *keepLast) Flush(out Collector) error {
	if err := l.held.flush(func(r *runsRound) error { return l.emitRound(r, out) }); err != nil {
		return err
	}
	return l.out.flush(out)
}

// emitRound emits and forgets the changes of a round.
func (l *keepLast) emitRound(r *runsRound, out Collector) error {
	for _, c := range r.changed {
		if c.slot == objstate.NoSlot {
			continue
		}
		if err := l.emit(c, r.was, out); err != nil {
			return err
		}
	}
	r.changed = r.changed[:0]
	r.was.reset()
	return nil
}

// emit emits the difference between the runs of a key and those that it had.
func (l *keepLast) emit(c changedRuns, was *savedRows, out Collector) error {
	l.old, l.now = l.old[:0], l.now[:0]
	for run := range l.runs.Of(c.slot) {
		l.now = append(l.now, run)
	}
next:
	for x := c.from; x < c.to; x++ {
		for i, run := range l.now {
			if sameRow(was.cols, x, l.runs.Cols, run, l.rows.first) {
				l.now = append(l.now[:i], l.now[i+1:]...)
				continue next
			}
		}
		l.old = append(l.old, x)
	}
	if err := l.emitRows(c.slot, was.cols, l.old, -1, out); err != nil {
		return err
	}
	return l.emitRows(c.slot, l.runs.Cols, l.now, 1, out)
}

func (l *keepLast) emitRows(slot uint32, cols []objstate.Column, rows []uint32, sign int8, out Collector) error {
	for _, row := range rows {
		l.entry[0] = row
		l.rows.appendTo(l.out.Builder, 0, cols, l.entry[:])
		if err := l.out.add(sign, 0, l.keys.Hash(slot), l.keys.Key(slot), out); err != nil {
			return err
		}
	}
	return nil
}
