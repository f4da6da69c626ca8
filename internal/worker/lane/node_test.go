package lane

import (
	"slices"
	"testing"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/timers"
)

// inputsSeen is an operator that records where its batches come from.
type inputsSeen struct {
	batches    []int
	watermarks []base.Time
}

func (o *inputsSeen) Batch(in int, b *batch.Batch, out operator.Collector) error {
	o.batches = append(o.batches, in)
	return out.Emit(b)
}

func (o *inputsSeen) Watermark(w base.Time, _ operator.Collector) error {
	o.watermarks = append(o.watermarks, w)
	return nil
}

// An operator with several inputs learns where each batch comes from, and gets their lowest
// watermark.
func TestInputsOfAnOperator(t *testing.T) {
	op := &inputsSeen{}
	m := &watermarkMerge{node: &node{scope: &scope{meter: newMeter(clock.Real(), base.NoTime)}, op: op}, tracker: timers.NewTracker(2)}
	for _, in := range []int{1, 0, 1} {
		if err := (mergeInput{m, in}).batch(batch.New(nil, nil, 1, nil)); err != nil {
			t.Fatal(err)
		}
		if err := (mergeInput{m, in}).advance(base.Time(10 * (in + 1))); err != nil {
			t.Fatal(err)
		}
	}
	if !slices.Equal(op.batches, []int{1, 0, 1}) || !slices.Equal(op.watermarks, []base.Time{10}) {
		t.Errorf("batches of inputs %v, want 1, 0 and 1; watermarks %v, want 10", op.batches, op.watermarks)
	}
}
