package over

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// Replay implements operator.Replayer.
func (u *updating) Replay(lo, hi uint64, out operator.Collector) (end uint64, err error) {
	return operator.ReplayKeys(u.keys, u.sorted, lo, hi, out, u.emitResults)
}

// emitResults inserts the results of keys without pending changes. It modifies slots.
func (u *updating) emitResults(slots []uint32, out operator.Collector) error {
	slots = slices.DeleteFunc(slots, u.isWithdrawn) // the barrier will insert their results
	for from, to := range u.sorted.Steps(slots, nil) {
		for _, slot := range slots[from:to] {
			if err := u.emitSpan(slot, span{to: endPoint()}, 1, out); err != nil {
				return err
			}
			if err := u.shed(out); err != nil {
				return err
			}
		}
	}
	if err := u.drain(out); err != nil {
		return err
	}
	return u.out.Flush(out)
}
