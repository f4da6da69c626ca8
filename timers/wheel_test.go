package timers

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/sabot-stream/sabot/internal/base"
)

// The wheel pops like a stably sorted list, at every scale and with events behind its cursor.
func TestWheel(t *testing.T) {
	for scale := range uint64(62) {
		r := rand.New(rand.NewPCG(scale, 0))
		draw := func() base.Time { return base.Time(r.Int64N(2<<scale) - 1<<scale) }
		var w Wheel
		var want []Timer
		for step := range uint32(1000) {
			if r.IntN(5) < 3 {
				want = append(want, Timer{At: draw(), Slot: step})
				w.Add(want[len(want)-1].At, step)
				continue
			}
			slices.SortStableFunc(want, func(a, b Timer) int { return cmp.Compare(a.At, b.At) })
			until := draw()
			at, row, ok := w.Pop(until)
			if due := len(want) > 0 && want[0].At <= until; ok != due || (ok && want[0] != (Timer{At: at, Slot: row})) {
				t.Fatalf("scale %d, step %d: Pop(%d) = %d, %d, %t; the queue is %v", scale, step, until, at, row, ok, want)
			}
			if ok {
				want = want[1:]
			}
			if w.Len() != len(want) {
				t.Fatalf("Len() = %d, want %d", w.Len(), len(want))
			}
		}
	}
}
