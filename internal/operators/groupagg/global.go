package groupagg

import (
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// globalAggregate is a running aggregate without a key, in the lane that owns its only group. The
// group has a result even if it is empty.
//
// An empty group gets a placeholder: its row count rises by one, and its accumulators stay as they
// are. The count is ordinary keyed state, so the result is emitted once across restarts and rescales.
type globalAggregate struct {
	*running
	key    rowkey.Column
	hashes []uint64
	exists bool // the group has state, or will have at the next checkpoint
}

// newGlobalAggregate wraps r if the store's lane owns the group, and otherwise returns r.
func newGlobalAggregate(r *running, store *objstate.Store) operator.Operator {
	key := rowkey.AppendInt64(nil, 0)
	hash := rowkey.HashOf(key)
	if !store.Owns(hash) {
		return r
	}
	return &globalAggregate{
		running: r,
		key:     rowkey.Column{Bytes: key, Offsets: []int32{0, int32(len(key))}},
		hashes:  []uint64{hash},
		exists:  store.HasSegments(),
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
		g.changed.note(g.slots)
		g.keys.Cols[g.rows].Ints[slot] = 1
	}
	return g.running.Flush(out)
}
