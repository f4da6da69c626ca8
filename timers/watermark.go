package timers

import "github.com/sabot-stream/sabot/internal/base"

// Tracker combines the watermarks of several inputs into their minimum, which never falls. Each
// input starts at base.NoTime.
type Tracker struct {
	inputs  []base.Time
	low     base.Time
	holding int // inputs whose watermark equals low; low can only rise when none is left
}

// NewTracker returns a tracker of n inputs.
func NewTracker(n int) *Tracker {
	t := &Tracker{inputs: make([]base.Time, n), low: base.NoTime, holding: n}
	for i := range t.inputs {
		t.inputs[i] = base.NoTime
	}
	return t
}

// Set raises the watermark of one input, and ignores a value that is not higher than its current
// one. It returns the combined watermark and reports whether that rose.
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
