package groupagg

import (
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
)

// globalAggregate is an aggregation without a key, in the lane that owns its only group. As in SQL,
// the group has a result even if it is empty.
//
// An empty group gets a placeholder row, which raises the row count but leaves the accumulators
// unchanged. The count is ordinary keyed state, so the result is emitted only once across restarts
// and rescales.
type globalAggregate struct {
	*hashAggregate
	key    rowkey.Column
	hashes []uint64
	exists bool // the group has state, or will have at the next checkpoint
}

// newGlobalAggregate wraps r if the store's lane owns the group, and otherwise returns r.
func newGlobalAggregate(r *hashAggregate, store *objstate.Store) operator.Operator {
	key := rowkey.AppendInt64(nil, 0)
	hash := rowkey.HashOf(key)
	if !store.Owns(hash) {
		return r
	}
	return &globalAggregate{
		hashAggregate: r,
		key:           rowkey.Column{Bytes: key, Offsets: []int32{0, int32(len(key))}},
		hashes:        []uint64{hash},
		exists:        store.HasSegments(),
	}
}

// NextTick implements Ticker. A new group asks for one tick, which causes a checkpoint even if no
// row ever arrives.
func (g *globalAggregate) NextTick() (at base.Time, ok bool) { return base.NoTime, !g.exists }

// Tick implements Ticker.
func (g *globalAggregate) Tick(base.Time, operator.Collector) error {
	g.exists = true
	return nil
}

// Flush implements Flusher.
func (g *globalAggregate) Flush(out operator.Collector) error {
	g.slots = g.keys.Slots(g.hashes, g.key, nil, g.slots)
	if slot := g.slots[0]; g.keys.Cols[g.rows].Ints[slot] == 0 {
		g.changed.markDirty(g.slots)
		g.keys.Cols[g.rows].Ints[slot] = 1
	}
	return g.hashAggregate.Flush(out)
}
