package lane

import (
	"context"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/event"
	"github.com/sabot-stream/sabot/objstate"
)

// operatorState is the keyed state of one operator in one lane. Each operator has its own store, so
// that its state can be evicted while an operator upstream is in the middle of a batch.
type operatorState struct {
	*objstate.Store
	node *node
}

// state returns empty state for an operator of a keyed lane.
func (b *builder) state(ctx context.Context, l *lane, watermark event.Time) (*operatorState, error) {
	s := &operatorState{}
	var err error
	s.Store, err = objstate.NewStore(objstate.Options{
		Ranges:    l.ranges,
		Watermark: watermark,
		Fetch:     b.opt.Storage.State(ctx),
		Open:      b.opt.Storage.Opener(ctx),
		KeyFields: b.opt.Graph.Stages[l.stage].KeyFields,
		Memory:    b.opt.Memory,
		Refs:      func() objstate.Snapshot { return snapshot(b.set.root.Load(), l.stage, l.ranges) },
		Committed: func() uint64 { return checkpoint.GroupOf(b.set.root.Load(), b.set.group).Cut },
	})
	return s, err
}
