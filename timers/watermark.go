package timers

import "github.com/sabot-stream/sabot/internal/base"

// Tracker maintains the minimum of several input watermarks, which never decreases. Each input
// starts at base.NoTime.
type Tracker struct {
	inputs  []base.Time
	low     base.Time
	holding int // number of inputs at the minimum; it is recomputed when this reaches 0
}

// NewTracker returns a tracker of n inputs.
func NewTracker(n int) *Tracker {
	t := &Tracker{inputs: make([]base.Time, n), low: base.NoTime, holding: n}
	for i := range t.inputs {
		t.inputs[i] = base.NoTime
	}
	return t
}

// Set advances the watermark of one input, ignoring regressions. It returns the combined watermark
// and reports whether it advanced.
func (t *Tracker) Set(input int, w base.Time) (low base.Time, rose bool) {
	was := t.inputs[input]
	if w <= was {
		return t.low, false
	}
	t.inputs[input] = w
	if was > t.low {
		return t.low, false
	}
	if t.holding--; t.holding > 0 {
		return t.low, false
	}
	t.low = base.EndOfTime
	for _, v := range t.inputs {
		if v < t.low {
			t.low, t.holding = v, 0
		}
		if v == t.low {
			t.holding++
		}
	}
	return t.low, true
}
