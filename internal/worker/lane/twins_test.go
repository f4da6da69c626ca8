package lane

import (
	"testing"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/stateless"
	"github.com/sabot-stream/sabot/plan"
)

func TestAnEmptySplitAdoptsTheWatermarkOfItsTwin(t *testing.T) {
	timed := func(column string, committed base.Time, drained bool) *activeSplit {
		in := &sourceInput{spec: &plan.SourceSpec{TimeSpec: plan.TimeSpec{TimeCol: column}}, high: committed}
		in.time = &stateless.TimeAssigner{}
		in.assigners = append(in.assigners, in.time)
		return &activeSplit{in: in, drained: drained, splitState: splitState{watermark: 10}}
	}
	for name, c := range map[string]struct {
		younger *activeSplit
		want    base.Time
	}{
		"empty":              {timed("at", 5, true), 90},
		"has rows left":      {timed("at", 5, false), 10},
		"another event time": {timed("sent", 5, true), 10},
	} {
		c.younger.twins = []*activeSplit{timed("at", 90, true), c.younger}
		c.younger.shareWatermarks()
		if c.younger.watermark != c.want {
			t.Errorf("%s: the watermark is %d, want %d", name, c.younger.watermark, c.want)
		}
	}
}
