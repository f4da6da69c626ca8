package operator_test

import (
	"math/rand/v2"
	"testing"

	"github.com/sabot-stream/sabot/internal/operators/operator"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

type keyList struct{ keys []int }

func (l *keyList) ChangedKeys() int { return len(l.keys) }

// The queue grows only if that saves work, and never beyond its budget.
func TestRoundsGrowIfKeysRepeat(t *testing.T) {
	const size, budget, changes = 8, 4000, 40_000
	for _, c := range []struct {
		name                string
		keys                int
		mostBuffered, emits int // upper bounds
	}{
		{"keys never repeat", 1 << 40, 33 * size, changes},
		{"all keys fit into the budget", 2000, 2000, 3000},
		{"keys exceed the budget", 8000, budget + size, changes * 2 / 3},
	} {
		rounds := operator.NewRounds(func() *keyList { return &keyList{} })
		rounds.Size, rounds.Budget = size, budget
		marked, random := map[int]uint32{}, rand.New(rand.NewPCG(1, 1))
		buffered, mostBuffered, emits := 0, 0, 0
		emit := func(l *keyList) error {
			buffered, emits = buffered-len(l.keys), emits+len(l.keys)
			l.keys = l.keys[:0]
			return nil
		}
		for range changes {
			key := random.IntN(c.keys)
			round, number := rounds.Current()
			if rounds.NeedsEntry(marked[key]) {
				marked[key], round.keys = number, append(round.keys, key)
				buffered++
			}
			mostBuffered = max(mostBuffered, buffered)
			for many := rounds.Grown(len(round.keys)); many; many = rounds.Overflows() {
				_, _ = rounds.FlushSome(emit) // emit never fails
			}
		}
		if c.keys > changes && buffered > size {
			t.Errorf("%s: %d keys are still buffered, want at most one round", c.name, buffered)
		}
		_ = rounds.Flush(emit)
		if buffered != 0 || mostBuffered > c.mostBuffered || emits > c.emits {
			t.Errorf("%s: %d keys are left, %d were buffered and %d emitted, want 0, at most %d and at most %d",
				c.name, buffered, mostBuffered, emits, c.mostBuffered, c.emits)
		}
	}
}
