package optest

import (
	"flag"
	"fmt"
	"iter"
	"math/rand/v2"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

var (
	manySeeds = flag.Uint64("operators.seeds", 0, "number of random histories for each test; 0 runs a few")
	oneSeed   = flag.Int64("operators.seed", -1, "run only the history with this seed; negative runs many")
)

// Seeds returns a test's seeds: all in the full tier, a third in the integration tier and a tenth in
// the unit tier, unless the flags say otherwise.
func Seeds(full int) iter.Seq[uint64] {
	n := uint64(full)
	switch {
	case *manySeeds > 0:
		n = *manySeeds
	case tier.IsUnit():
		n = uint64(max(1, full/10))
	case !tier.IsFull():
		n = uint64(max(1, full/3))
	}
	return func(yield func(uint64) bool) {
		if *oneSeed >= 0 {
			yield(uint64(*oneSeed))
			return
		}
		for seed := range n {
			if !yield(seed) {
				return
			}
		}
	}
}

// Rig is an operator together with its model.
type Rig interface {
	Open()               // creates the operator from the committed state
	Mark() (back func()) // back restores the model to its state at mark
	Step(name string)    // runs a random step on both and compares the results
	CurrentWatermark() base.Time
}

// history interleaves a Rig's steps with snapshots, delayed commits, restarts, compactions,
// repartitioning, savepoints and memory pressure.
type history struct {
	Rig
	r         *rand.Rand
	disk      *Disk
	unbounded bool   // never limit memory
	pending   func() // commits the frozen snapshot; nil if there is none
	frozen    func() // restores the model to the frozen snapshot
	Kept      func() // restores the model to the committed state
	Saved     func() // restores a savepoint; nil if there is none
}

func NewHistory(r *rand.Rand, d *Disk, rig Rig) *history {
	h := &history{Rig: rig, r: r, disk: d, Kept: rig.Mark()}
	h.unbounded = h.r.IntN(5) == 0
	d.awaitCommit = h.Commit
	h.limit()
	rig.Open()
	return h
}

// limits are the memory limits to test: none, too small for anything, enough for a period but not
// for a table, and two larger sizes.
var limits = []int64{0, 1, 64 << 10, 1 << 20, 8 << 20}

func (h *history) limit() {
	if !h.unbounded {
		h.disk.Bound(limits[h.r.IntN(len(limits))])
	}
}

func (h *history) Run(name string, steps int) {
	h.disk.t.Helper()
	for i := range steps {
		if err := h.disk.Store.Reclaim(); err != nil {
			h.disk.t.Fatal(err)
		}
		h.event(fmt.Sprintf("%s, step %d", name, i))
	}
}

func (h *history) event(name string) {
	h.disk.t.Helper()
	switch x := h.r.IntN(30); {
	case x < 5:
		h.Commit()
		h.frozen, h.pending = h.Mark(), h.disk.Freeze(h.CurrentWatermark())
	case x < 7:
		h.Commit()
	case x < 9:
		if h.r.IntN(3) > 0 {
			h.Commit()
		}
		h.restart(h.Kept)
	case x < 12:
		h.disk.compact(h.r)
	case x < 13 && h.Saved != nil && h.r.IntN(2) == 0:
		h.Saved()
	case x < 13:
		restore, back := h.disk.save(), h.Kept
		h.Saved = func() {
			restore()
			h.Kept = back
			h.restart(back)
		}
	case x < 15 && h.disk.Memory != nil:
		h.disk.setPressure(h.disk.Memory.Limit() * h.r.Int64N(4) / 2)
	default:
		h.Step(name)
	}
}

func (h *history) Commit() {
	if h.pending != nil {
		h.pending()
		h.pending, h.Kept = nil, h.frozen
	}
}

// restart reopens the operator from the committed state.
func (h *history) restart(back func()) {
	h.pending = nil
	if h.r.IntN(2) == 0 {
		h.disk.Repartition(1 + h.r.IntN(5))
	}
	h.limit()
	h.Open()
	back()
}
