package match

import (
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// arriving is the streaming operator for rows in order of arrival. It fires the keys of each batch itself, so a key
// needs a timer only for the end of input.
type arriving struct {
	*streaming
	clock *operator.ArrivalClock
}

func newArriving(m *matcher, name string, lane operator.Lane) arriving {
	return arriving{newStreaming(m, name, lane), operator.NewArrivalClock(lane)}
}

// Batch implements Operator.
func (a arriving) Batch(in int, b *batch.Batch, out operator.Collector) error {
	slots := a.keys.Slots(b.Hashes, b.Keys, b.Sel, nil)
	slices.Sort(slots)
	notBefore := base.NoTime
	for _, slot := range slices.Compact(slots) {
		notBefore = max(notBefore, base.Time(*a.counter(slot, waitingFromCounter)))
		a.unfinishedHashes, a.unfinishedKeys = a.keys.AppendKey(slot, a.unfinishedHashes, a.unfinishedKeys)
	}
	b, from, to := a.clock.Stamp(b, notBefore)
	a.watermark = from
	if err := a.streaming.Batch(in, b, out); err != nil {
		return err
	}
	return a.streaming.Watermark(to, out)
}

// Watermark implements Operator. Only the end of input has an effect.
func (a arriving) Watermark(watermark base.Time, out operator.Collector) error {
	if watermark != base.EndOfTime {
		return nil
	}
	return a.streaming.Watermark(watermark, out)
}
