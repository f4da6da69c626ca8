package timers

import "github.com/sabot-stream/sabot/internal/base"

// Tracker maintains the minimum of several input watermarks, which never decreases. Each input
// starts at base.NoTime.
type Tracker struct {
	inputs    []base.Time
	watermark base.Time
	atMinimum int // number of inputs at the minimum; it is recomputed when this reaches 0
}

// NewTracker returns a tracker of n inputs.
func NewTracker(n int) *Tracker {
	t := &Tracker{inputs: make([]base.Time, n), watermark: base.NoTime, atMinimum: n}
	for i := range t.inputs {
		t.inputs[i] = base.NoTime
	}
	return t
}

// Set advances the watermark of one input, ignoring regressions. It returns the combined watermark
// and reports whether it advanced.
func (t *Tracker) Set(input int, w base.Time) (watermark base.Time, rose bool) {
	was := t.inputs[input]
	if w <= was {
		return t.watermark, false
	}
	t.inputs[input] = w
	if was > t.watermark {
		return t.watermark, false
	}
	if t.atMinimum--; t.atMinimum > 0 {
		return t.watermark, false
	}
	t.watermark = base.EndOfTime
	for _, v := range t.inputs {
		if v < t.watermark {
			t.watermark, t.atMinimum = v, 0
		}
		if v == t.watermark {
			t.atMinimum++
		}
	}
	return t.watermark, true
}
