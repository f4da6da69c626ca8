package operator_test

import (
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/sabot-stream/sabot/internal/operators/operator"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/objstate"
)

type keyList struct{ keys []int }

func (l *keyList) ChangedKeys() int { return len(l.keys) }

// The queue follows the size of the job's steps, and never exceeds the memory.
func TestRoundsHoldMoreInLargeSteps(t *testing.T) {
	const size, changes = 8, 40_000
	for _, c := range []struct {
		name                string
		isLarge             bool
		memory              int64
		keys                int
		mostBuffered, emits int // upper bounds
	}{
		{"few keys", false, 1 << 30, 1000, 1000, 1000},
		{"small steps", false, 1 << 30, 4000, 128 * size, changes},
		{"large steps", true, 1 << 30, 4000, 4000, 4000},
		{"keys never repeat", true, 1 << 30, 1 << 40, 512 * size, changes},
		{"little memory", true, 1 << 20, 4000, 512, changes},
	} {
		store, err := objstate.NewStore(objstate.Options{Memory: objstate.NewMemory(c.memory)})
		if err != nil {
			t.Fatal(err)
		}
		lane := operator.Lane{Store: store, LargeSteps: new(atomic.Bool)}
		lane.LargeSteps.Store(c.isLarge)
		rounds := operator.NewRounds(func() *keyList { return &keyList{} })
		rounds.Size = size
		rounds.Expand(lane)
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
		_ = rounds.Flush(emit)
		if buffered != 0 || mostBuffered > c.mostBuffered || emits > c.emits {
			t.Errorf("%s: %d keys are left, %d were buffered and %d emitted, want 0, at most %d and at most %d",
				c.name, buffered, mostBuffered, emits, c.mostBuffered, c.emits)
		}
	}
}
