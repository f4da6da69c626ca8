package timers

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/sabot-stream/sabot/internal/base"
)

// The combined watermark is the minimum of the highest watermarks that the inputs have reached, and
// Set reports a rise exactly when it rises.
func TestTrackerIsTheLeastOfItsInputs(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 5))
		inputs := make([]base.Time, 1+r.IntN(5))
		for i := range inputs {
			inputs[i] = base.NoTime
		}
		tr, watermark := NewTracker(len(inputs)), base.NoTime
		for step := range 100 {
			i := r.IntN(len(inputs))
			w := base.Time(r.Int64N(int64(step+1)) - 20) // often lower than before
			switch r.IntN(40) {
			case 0:
				w = base.EndOfTime
			case 1:
				w = base.NoTime
			}
			inputs[i] = max(inputs[i], w)
			want := slices.Min(inputs)
			got, rose := tr.Set(i, w)
			if got != want || rose != (want > watermark) {
				t.Fatalf("seed %d, step %d: Set(%d, %d) is %d %v, want %d %v",
					seed, step, i, w, got, rose, want, want > watermark)
			}
			watermark = want
		}
	}
}

// A silent input holds the combined watermark back; an input that has ended does not.
func TestTrackerHoldsForSilentInputs(t *testing.T) {
	steps := []struct {
		input     int
		w         base.Time
		watermark base.Time
		rose      bool
	}{
		{0, 5, base.NoTime, false},
		{1, 7, base.NoTime, false},
		{2, 3, 3, true},
		{2, 9, 5, true},
		{2, base.EndOfTime, 5, false},
		{0, 4, 5, false},
		{0, base.EndOfTime, 7, true},
		{1, base.EndOfTime, base.EndOfTime, true},
		{1, 8, base.EndOfTime, false},
	}
	tr := NewTracker(3)
	for i, s := range steps {
		if watermark, rose := tr.Set(s.input, s.w); watermark != s.watermark || rose != s.rose {
			t.Errorf("step %d: Set(%d, %d) is %d %v, want %d %v", i, s.input, s.w, watermark, rose, s.watermark, s.rose)
		}
	}
}
