package rank

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// Replay implements operator.Replayer.
func (t *topOne) Replay(lo, hi uint64, out operator.Collector) (end uint64, err error) {
	return t.replay(t.keys, t.keys, lo, hi, out, func(slots []uint32, out operator.Collector) error {
		slots = slices.DeleteFunc(slots, func(slot uint32) bool { return !t.keys.Has(slot) })
		for some := range slices.Chunk(slots, flushRows) {
			if err := t.emit(t.keys.Cols, some, some, 1, out); err != nil {
				return err
			}
		}
		return nil
	})
}

// Replay implements operator.Replayer.
func (t *updatingTop) Replay(lo, hi uint64, out operator.Collector) (end uint64, err error) {
	return operator.ReplayKeys(t.keys, t.rows, lo, hi, out, func(slots []uint32, out operator.Collector) error {
		for from, to := range t.rows.Steps(slots, nil) {
			if err := t.emitResults(slots[from:to], out); err != nil {
				return err
			}
			t.rows.Shed()
		}
		return t.changes.Flush(out)
	})
}

// emitResults inserts the results of some keys.
func (t *updatingTop) emitResults(slots []uint32, out operator.Collector) error {
	for _, slot := range slots {
		t.now = t.result(slot, t.now[:0])
		t.diff(slot, nil, t.now)
		if len(t.plus.entries) < flushRows {
			continue
		}
		if err := t.emit(out); err != nil {
			return err
		}
	}
	return t.emit(out)
}

// Replay implements operator.Replayer.
func (t *tiedTop) Replay(lo, hi uint64, out operator.Collector) (end uint64, err error) {
	return t.replay(t.keys, t.rows, lo, hi, out, func(slots []uint32, out operator.Collector) error {
		for from, to := range t.rows.Steps(slots, nil) {
			for _, slot := range slots[from:to] {
				t.groups.clear()
				t.appendGroups(&t.groups, slot)
				if err := t.scanUnstable(slot, t.groups.list, &t.plus, out); err != nil {
					return err
				}
			}
		}
		return t.emit(out)
	})
}

// replay is operator.ReplayKeys for a function that appends its rows to m.out.
func (m *miniBatch[R]) replay(keys *objstate.Keys, table operator.KeyCollector, lo, hi uint64, out operator.Collector,
	emit func(slots []uint32, out operator.Collector) error) (end uint64, err error) {
	return operator.ReplayKeys(keys, table, lo, hi, out, func(slots []uint32, out operator.Collector) error {
		if err := emit(slots, out); err != nil {
			return err
		}
		return m.out.Flush(out)
	})
}
