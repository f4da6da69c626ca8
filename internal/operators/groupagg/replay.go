package groupagg

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// Replay implements operator.Replayer.
func (r *hashAggregate) Replay(lo, hi uint64, out operator.Collector) (end uint64, err error) {
	return operator.ReplayKeys(r.keys, r.keys, lo, hi, out, r.changed.emitResults)
}

// emitResults inserts the results of groups that are not dirty. It modifies slots.
func (c *changeBuffer) emitResults(slots []uint32, out operator.Collector) error {
	rows := c.op.keys.Cols[c.op.rows].Ints
	slots = slices.DeleteFunc(slots, func(s uint32) bool { return rows[s] <= 0 })
	for len(slots) > 0 {
		n, err := c.compute(slots)
		if err != nil {
			return err
		}
		// As new groups, those with a result are inserted, and the others are failures.
		if err := c.emitDiff(slots[:n], slices.Repeat([]int32{-1}, n), nil, nil, out); err != nil {
			return err
		}
		slots = slots[n:]
	}
	return nil
}
