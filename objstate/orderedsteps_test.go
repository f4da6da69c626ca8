package objstate

import (
	"fmt"
	"testing"
)

// One event reads more keys than fit into memory together, in few rounds of requests.
func TestOrderedStepsBoundMemory(t *testing.T) {
	const keys, rows = 200, 100
	w := newOrderedWorld(t, 0)
	w.restart(0, false)
	for n := range keys * rows {
		w.add(fmt.Sprint(n%keys), suffixOf(n), 1)
	}
	w.barrier()
	w.land()
	w.restart(1<<20, false)
	var slots []uint32
	for key := range keys {
		slots = append(slots, w.slot(fmt.Sprint(key)))
	}
	next, steps, most := 0, 0, 0
	for from, to := range w.table.Steps(slots, nil) {
		prefetched := w.keys.s.Stats().Lookups
		for key := from; key < to; key++ {
			if c := w.table.First(slots[key]); key != next || string(w.table.Suffix(c.Row())) != suffixOf(key) {
				t.Fatalf("key %d starts with %x, want key %d", key, w.table.Suffix(c.Row()), next)
			}
			next++
		}
		if w.keys.s.Stats().Lookups != prefetched {
			t.Fatalf("the keys from %d to %d were not prefetched", from, to)
		}
		steps, most = steps+1, max(most, w.table.t.size())
		w.table.Shed()
	}
	if next != keys || steps > keys/4 || most > keys*rows/4 {
		t.Errorf("%d keys took %d steps, with up to %d rows in memory", next, steps, most)
	}
}
