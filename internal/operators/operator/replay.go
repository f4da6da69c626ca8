package operator

import (
	"cmp"
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
)

const (
	// replayRows is the number of rows after which ReplayKeys ends its range.
	replayRows = 1 << 17

	// ReplayKeys loads between so many keys at once, depending on their rows.
	firstReplayKeys, maxReplayKeys = 16, 4096
)

// KeyCollector is a table that can list its keys; see objstate.Ordered.CollectKeys.
type KeyCollector interface {
	CollectKeys(lo, hi uint64, to *objstate.Table) (end uint64)
}

// ReplayKeys implements Replayer for an operator that computes its rows from the state of each key.
// It loads the keys of a table in steps, and passes their slots to emit, which must emit all their
// rows before it returns. Some of the keys may have no state.
func ReplayKeys(keys *objstate.Keys, table KeyCollector, lo, hi uint64, out Collector,
	emit func(slots []uint32, out Collector) error) (end uint64, err error) {
	found := objstate.NewTable(nil)
	end = table.CollectKeys(lo, hi, found)
	hashes, encoded := found.AppendKeys(nil, rowkey.Column{})
	hashOf := func(i int32) uint64 { return uint64(rowkey.Hash32(hashes[i])) }
	left := make([]int32, len(hashes))
	for i := range left {
		left[i] = int32(i)
	}
	slices.SortFunc(left, func(a, b int32) int { return cmp.Compare(hashOf(a), hashOf(b)) })

	counted := &replayCollector{Collector: out}
	var slots []uint32
	for step := firstReplayKeys; len(left) > 0; {
		if counted.rows >= replayRows {
			return hashOf(left[0]), nil
		}
		n, before := max(1, keys.Admit(min(step, len(left)))), counted.rows
		for n < len(left) && hashOf(left[n]) == hashOf(left[n-1]) { // a range cannot end within a hash
			n++
		}
		slots, left = keys.Slots(hashes, encoded, left[:n], slots), left[n:]
		if err := emit(slots, counted); err != nil {
			return lo, err
		}
		if err := keys.Reclaim(); err != nil {
			return lo, err
		}
		step = max(1, min(4*n, maxReplayKeys, n*replayRows/(1+counted.rows-before)))
	}
	return end, nil
}

// replayCollector counts the rows of a replay. It drops failures, because the operator has reported
// them when they arose, and will report their end.
type replayCollector struct {
	Collector
	rows int
}

// Emit implements Collector.
func (c *replayCollector) Emit(b *batch.Batch) error {
	c.rows += b.Len()
	return c.Collector.Emit(b)
}

// Dead implements Collector.
func (*replayCollector) Dead(*batch.Batch, int, error) error { return nil }
