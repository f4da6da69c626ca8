package rank

import (
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// keepLast keeps the latest row of each run. Runs are like session windows: consecutive rows of a
// key belong to one run if the gap between them is at most the limit.
//
// Each open run has an entry. Once the watermark has passed its last row by the limit, the entry
// expires and that row is final.
type keepLast struct {
	within    base.Time
	keys      *objstate.Keys
	runs      *objstate.TimedEntries
	rows      *rowstore.Rows
	order     *rowstore.Order
	watermark base.Time
	closed    base.Time // rows up to this time may belong to a run that an earlier end of input closed
	latest    base.Time // highest event time seen

	miniBatch[*runsRound]
	positions []roundPosition // by slot

	sel, late []int32
	slots     []uint32
	old, now  []uint32
}

// runsRound holds the changed keys of a round and their previously emitted runs.
type runsRound struct {
	changed []changedRuns
	was     *rowstore.Buffer
}

func (r *runsRound) ChangedKeys() int { return len(r.changed) }

// changedRuns is a key whose runs have changed.
type changedRuns struct {
	slot     uint32 // NoSlot if the changes were emitted early
	from, to uint32 // range of the key's old runs in runsRound.was
}

// roundPosition locates a key's pending changes. It is stale if the round is no longer open.
type roundPosition struct{ round, at uint32 }

const firstOfRun, lastOfRun = 0, 1

func newKeepLast(n *operator.Node, lane operator.Lane) *keepLast {
	order, table := orderedTable(n, n.Spec.Name, operator.RunColumn, operator.TimeColumn)
	l := &keepLast{
		within:    base.Time(n.Spec.Top.Within.Microseconds()),
		keys:      lane.Store.Keys(),
		rows:      order.Rows,
		order:     order,
		watermark: lane.Store.Watermark(),
	}
	l.closed, l.latest = operator.AddSaturating(lane.ClosedAt(), l.within), base.NoTime
	l.runs = l.keys.TimedEntries(table, max(1, l.within/8), 0)
	l.init(n, func() *runsRound { return &runsRound{was: rowstore.NewBuffer(table.Columns())} }, l.emitRound)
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
		if int(slot) >= len(l.positions) {
			l.positions = operator.Resized(l.positions, int(slot)+1+int(slot)/2)
		}
		row := l.sel[k]
		if mayHaveMissed := l.add(slot, row, b.Times[row]); mayHaveMissed {
			if err := out.Missed(b, int(row), true); err != nil {
				return err
			}
		}
	}
	if err := emitLate(b, l.late, out); err != nil {
		return err
	}
	now, _ := l.pending.Current()
	return l.endBatch(len(now.changed), out)
}

// add adds a row to its run. A row that bridges the gap between two runs merges them. It reports
// whether the row might have continued a run that has expired.
func (l *keepLast) add(slot uint32, row int32, at int64) (mayHaveMissed bool) {
	run, before := l.findRuns(slot, at)
	due := min(base.Time(at), operator.LastDue-1-l.within) + l.within + 1
	if run == objstate.NoSlot && due <= objstate.ExpiredAt(l.watermark, 0) {
		l.late = append(l.late, row)
		return false
	}
	// A late row that starts a run, or moves its start, might have continued an expired run.
	t := base.Time(at)
	late := t < l.watermark || t <= l.closed
	mayHaveMissed = late && before == objstate.NoSlot && (run == objstate.NoSlot || at < l.runs.Cols[firstOfRun].Ints[run])
	l.latest = max(l.latest, base.Time(at))
	if run == objstate.NoSlot {
		l.recordOld(slot)
		run = l.runs.Put(slot, due, nil)
		l.runs.Cols[firstOfRun].Ints[run] = at
		l.set(run, row, at)
		return mayHaveMissed
	}
	// Merge into the later run, whose last row supersedes the earlier run's.
	first := min(at, l.runs.Cols[firstOfRun].Ints[run])
	if before != objstate.NoSlot {
		l.recordOld(slot)
		first = min(first, l.runs.Cols[firstOfRun].Ints[before])
		l.runs.Delete(before)
	}
	if l.order.Compare(rowstore.Ref{At: uint32(row)}, rowstore.Ref{Cols: l.runs.Cols, At: run}) < 0 {
		l.recordOld(slot)
		run = l.runs.Move(run, max(due, l.runs.Time(run)))
		l.set(run, row, at)
	}
	if l.runs.Cols[firstOfRun].Ints[run] != first {
		l.runs.Touch(run)
		l.runs.Cols[firstOfRun].Ints[run] = first
	}
	return mayHaveMissed
}

// Latest implements Closer.
func (l *keepLast) Latest() base.Time { return l.latest }

// set stores the last row of a run.
func (l *keepLast) set(run uint32, row int32, at int64) {
	l.rows.PutRow(l.runs.Cols, row, run)
	l.order.PutPosition(l.runs.Cols, row, run)
	l.runs.Cols[lastOfRun].Ints[run] = at
}

// findRuns returns the run that a row at the given time joins, or NoSlot. If the row bridges two
// runs, before is the earlier one.
func (l *keepLast) findRuns(slot uint32, at int64) (run, before uint32) {
	run, before = objstate.NoSlot, objstate.NoSlot
	first, last := l.runs.Cols[firstOfRun].Ints, l.runs.Cols[lastOfRun].Ints
	for x := range l.runs.Of(slot) { // latest first
		// The unsigned differences cannot overflow.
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

// recordOld saves the runs of a key before its first change since they were last emitted.
func (l *keepLast) recordOld(slot uint32) {
	if !l.pending.NeedsEntry(l.positions[slot].round) {
		return
	}
	now, number := l.pending.Current()
	l.old = l.old[:0]
	for run := range l.runs.Of(slot) {
		l.old = append(l.old, run)
	}
	from := uint32(now.was.N)
	now.was.Add(l.runs.Cols, l.old)
	l.positions[slot] = roundPosition{number, uint32(len(now.changed))}
	now.changed = append(now.changed, changedRuns{slot, from, uint32(now.was.N)})
}

// Watermark implements Operator.
func (l *keepLast) Watermark(watermark base.Time, out operator.Collector) error {
	l.watermark = watermark
	err := l.runs.Advance(watermark, func(slot, _ uint32) error {
		if int(slot) >= len(l.positions) || l.positions[slot].round < l.pending.Oldest {
			return nil
		}
		// Emit the key's pending changes now. After the run has expired, it would look retracted.
		r := l.pending.Of(l.positions[slot].round)
		c := &r.changed[l.positions[slot].at]
		l.positions[slot].round = 0
		err := l.emit(*c, r.was, out)
		c.slot = objstate.NoSlot
		return err
	})
	if err != nil {
		return err
	}
	return l.out.Flush(out)
}

// emitRound emits the changes of a round and clears it.
func (l *keepLast) emitRound(r *runsRound, out operator.Collector) error {
	for _, c := range r.changed {
		if c.slot == objstate.NoSlot {
			continue
		}
		if err := l.emit(c, r.was, out); err != nil {
			return err
		}
	}
	r.changed = r.changed[:0]
	r.was.Reset()
	return nil
}

// emit emits the difference between the old and current runs of a key.
func (l *keepLast) emit(c changedRuns, was *rowstore.Buffer, out operator.Collector) error {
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

func (l *keepLast) emitRows(
	slot uint32, cols []objstate.Column, rows []uint32, sign int8, out operator.Collector,
) error {
	for _, row := range rows {
		l.rows.AppendRow(l.out.Builder, 0, cols, row)
		if err := l.out.Add(sign, 0, l.keys.Hash(slot), l.keys.Key(slot), out); err != nil {
			return err
		}
	}
	return nil
}
