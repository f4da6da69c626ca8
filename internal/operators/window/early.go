package window

import (
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// With plan.WindowSpec.Early, an operator withdraws the result of a window just before the window first changes: it
// computes the result once more, and retracts it. It emits the withdrawn results again at the next barrier, or when their
// windows close. At every barrier, the emitted results thus match the accumulators, and need not be stored.
//
// A withdrawn slot is dirty, so it stays in memory until the flush.

// slotSet is a set of the slots of one table.
type slotSet struct {
	slots []uint32
	has   []bool // by slot
}

// add reports whether the slot is new to the set.
func (s *slotSet) add(slot uint32) bool {
	has := operator.Element(&s.has, slot)
	if *has {
		return false
	}
	*has, s.slots = true, append(s.slots, slot)
	return true
}

// remove reports whether the slot was in the set. It stays in s.slots.
func (s *slotSet) remove(slot uint32) bool {
	was := int(slot) < len(s.has) && s.has[slot]
	if was {
		s.has[slot] = false
	}
	return was
}

// earlyWindows is a window operator that also emits its open windows.
type earlyWindows struct{ *window }

// withdrawnIn returns the withdrawn slots of the window with the given end.
func (w *window) withdrawnIn(end base.Time) *slotSet {
	if w.withdrawn[end] == nil {
		w.withdrawn[end] = &slotSet{}
	}
	return w.withdrawn[end]
}

// withdraw retracts the results that some slots have, which are about to change. It does nothing unless the
// operator emits early.
func (w *window) withdraw(end base.Time, t *objstate.Table, slots []uint32, out operator.Collector) error {
	if !w.cfg.Spec.Early {
		return nil
	}
	set := w.withdrawnIn(end)
	first := len(set.slots)
	for _, slot := range slots {
		if t.Has(slot) {
			set.add(slot)
		}
	}
	fresh := set.slots[first:]
	if len(fresh) == 0 {
		return nil
	}
	t.Touch(fresh...)
	w.external.Attach(t.Cols, fresh, extentsIn(t, end))
	return w.retractions.addAll(t, windowBounds{w.startOf(end), end}, fresh, nil, out)
}

// withdrawTargets withdraws the results that the current batch changes.
func (w *window) withdrawTargets(out operator.Collector) error {
	for i := 0; w.cfg.Spec.Early && i < len(w.targets); i++ {
		x := &w.targets[i]
		if x.pane != nil { // its windows change when it is merged into them
			continue
		}
		if err := w.withdraw(x.end, x.t, x.slots, out); err != nil {
			return err
		}
	}
	return nil
}

// noteChanged records slots that have changed, and so need a result even if they have had none to withdraw.
func (w *window) noteChanged(end base.Time, slots []uint32) {
	if !w.cfg.Spec.Early {
		return
	}
	set := w.withdrawnIn(end)
	for _, slot := range slots {
		set.add(slot)
	}
}

// emitWithdrawn emits the changed results of the windows that end by the given time.
func (w *window) emitWithdrawn(until base.Time, out operator.Collector) error {
	// Retractions go first, so that downstream operators never see two rows for one window.
	if err := w.retractions.flush(out); err != nil {
		return err
	}
	var due []base.Time
	for end := range w.withdrawn {
		if end <= until {
			due = append(due, end)
		}
	}
	slices.Sort(due)
	for _, end := range due {
		if err := w.emit(end, w.state.At(end), w.withdrawn[end].slots, out); err != nil {
			return err
		}
		delete(w.withdrawn, end)
	}
	return w.results.flush(out)
}

// Watermark implements Operator.
func (w earlyWindows) Watermark(watermark base.Time, out operator.Collector) error {
	if err := w.panes.fire(watermark, out); err != nil {
		return err
	}
	if err := w.emitWithdrawn(watermark, out); err != nil {
		return err
	}
	w.watermark = watermark
	err := w.state.Advance(watermark, nil)
	w.external.Expire(watermark)
	return err
}

// Flush implements operator.Flusher.
func (w earlyWindows) Flush(out operator.Collector) error {
	if err := w.panes.flush(out); err != nil {
		return err
	}
	return w.emitWithdrawn(base.EndOfTime, out)
}

// FlushEarly implements operator.EarlyFlusher.
func (w earlyWindows) FlushEarly(out operator.Collector) error { return w.Flush(out) }

// FlushSome implements operator.Flusher. Any result may still change before the barrier.
func (earlyWindows) FlushSome(operator.Collector) (more bool, err error) { return false, nil }

// earlySessions is a session operator that also emits its open sessions.
//
// Sessions merge, and get new numbers when they are rescheduled. So the operator records a range of time for each
// key instead, which spans the key's rows since the last flush. Exactly the sessions within a gap of that range are
// withdrawn.
type earlySessions struct {
	*sessions
	retractions *resultBuilder
	changed     map[uint32]changedKey // by key slot
	inBatch     map[uint32]extent     // scratch: the range of each key's rows in one batch
}

// changedKey is a key with withdrawn sessions.
type changedKey struct {
	extent
	key string // its slot may be reused once its sessions have closed
}

// Batch implements Operator.
func (s *earlySessions) Batch(in int, b *batch.Batch, out operator.Collector) error {
	if err := s.withdraw(b, out); err != nil {
		b.Release()
		return err
	}
	return s.sessions.Batch(in, b, out)
}

// withdraw retracts the sessions that the rows of a batch may change.
func (s *earlySessions) withdraw(b *batch.Batch, out operator.Collector) error {
	clear(s.inBatch)
	s.slots = s.keys.Slots(b.Hashes, b.Keys, b.Sel, s.slots)
	var order []uint32
	for k, slot := range s.slots {
		t := b.Times[rowOf(b, k)]
		rows, isKnown := s.inBatch[slot]
		if !isKnown {
			rows, order = extent{first: t, last: t}, append(order, slot)
		}
		s.inBatch[slot] = extent{first: min(rows.first, t), last: max(rows.last, t)}
	}
	for _, slot := range order {
		was, now := s.changedRange(slot), s.inBatch[slot]
		if !was.none {
			now = extent{first: min(was.first, now.first), last: max(was.last, now.last)}
		}
		s.changed[slot] = changedKey{now, string(s.keys.Key(slot))}
		err := s.eachNear(slot, now, func(x uint32) error {
			if s.isNear(x, was) {
				return nil
			}
			s.open.Touch(x)
			return s.emitOpen(s.retractions, slot, x, out)
		})
		if err != nil {
			return err
		}
	}
	return s.retractions.flush(out)
}

// changedRange returns the range of a key's rows since the last flush.
func (s *earlySessions) changedRange(slot uint32) extent {
	if c, ok := s.changed[slot]; ok && c.key == string(s.keys.Key(slot)) {
		return c.extent
	}
	return extent{none: true}
}

// isNear reports whether session x is within one gap of a range.
func (s *earlySessions) isNear(x uint32, r extent) bool {
	first, last := s.open.Cols[s.first].Ints[x], s.open.Cols[s.last].Ints[x]
	return !r.none && !s.exceedsGap(last, r.first) && !s.exceedsGap(r.last, first)
}

// exceedsGap reports whether to is more than one gap after from. Unsigned subtraction cannot overflow.
func (s *earlySessions) exceedsGap(from, to int64) bool {
	return to > from && uint64(to)-uint64(from) > uint64(s.gap)
}

// eachNear calls f for the sessions of a key that are within one gap of a range.
func (s *earlySessions) eachNear(slot uint32, r extent, f func(x uint32) error) error {
	for x := range s.open.Of(slot) { // latest first
		if s.exceedsGap(s.open.Cols[s.last].Ints[x], r.first) {
			break
		}
		if !s.isNear(x, r) {
			continue
		}
		if err := f(x); err != nil {
			return err
		}
	}
	return nil
}

// emitOpen adds the result of a session that stays open.
func (s *earlySessions) emitOpen(to *resultBuilder, slot, x uint32, out operator.Collector) error {
	s.external.Attach(s.open.Cols, []uint32{x}, s.extentOf)
	w := windowBounds{base.Time(s.open.Cols[s.first].Ints[x]), base.Time(s.open.Cols[s.last].Ints[x]) + s.gap}
	return to.add(s.keys.Key(slot), s.keys.Hash(slot), w, w.end, s.open.Cols, x, 0, out)
}

// Watermark implements Operator.
func (s *earlySessions) Watermark(watermark base.Time, out operator.Collector) error {
	return s.advance(watermark, out, func(slot, x uint32) error {
		if s.isNear(x, s.changedRange(slot)) {
			return s.emit(slot, x, out)
		}
		s.external.Close(s.open.Cols, x, s.extentOf)
		return nil
	})
}

// Flush implements operator.Flusher.
func (s *earlySessions) Flush(out operator.Collector) error {
	for _, slot := range slices.Sorted(maps.Keys(s.changed)) {
		if !s.keys.InUse(slot) {
			continue
		}
		rows := s.changedRange(slot)
		if err := s.eachNear(slot, rows, func(x uint32) error { return s.emitOpen(s.results, slot, x, out) }); err != nil {
			return err
		}
	}
	clear(s.changed)
	return s.results.flush(out)
}

// FlushEarly implements operator.EarlyFlusher.
func (s *earlySessions) FlushEarly(out operator.Collector) error { return s.Flush(out) }

// FlushSome implements operator.Flusher. Any result may still change before the barrier.
func (*earlySessions) FlushSome(operator.Collector) (more bool, err error) { return false, nil }

// earlyClockWindows is an operator for windows of processing time that also emits its open windows.
type earlyClockWindows struct{ *clockWindows }

// withdraw retracts the results that the current batch changes. It does nothing unless the operator emits early.
func (w *clockWindows) withdraw(out operator.Collector) error {
	if w.withdrawn == nil {
		return nil
	}
	for _, slot := range w.slots {
		if !w.withdrawn.add(slot) {
			continue
		}
		w.external.Attach(w.keys.Cols, []uint32{slot}, w.extentOf)
		if err := w.addResult(w.retractions, slot, out); err != nil {
			return err
		}
	}
	return w.retractions.flush(out)
}

// Flush implements operator.Flusher.
func (w earlyClockWindows) Flush(out operator.Collector) error {
	for _, slot := range w.withdrawn.slots {
		if !w.withdrawn.remove(slot) { // its window has ended
			continue
		}
		w.external.Attach(w.keys.Cols, []uint32{slot}, w.extentOf)
		if err := w.addResult(w.results, slot, out); err != nil {
			return err
		}
	}
	w.withdrawn.slots = w.withdrawn.slots[:0]
	return w.results.flush(out)
}

// FlushEarly implements operator.EarlyFlusher.
func (w earlyClockWindows) FlushEarly(out operator.Collector) error { return w.Flush(out) }

// FlushSome implements operator.Flusher. Any result may still change before the barrier.
func (earlyClockWindows) FlushSome(operator.Collector) (more bool, err error) { return false, nil }
