package operator

import "math"

// Rounds buffers an operator's changes in a queue of mini-batches, so that a key that changes many
// times between two barriers is emitted once. Each round T holds a few thousand keys, and a key is
// in at most one open round. Old rounds can be emitted ahead of the barrier, which shortens the
// checkpoint stall.
type Rounds[T keyRound] struct {
	Oldest uint32 // number of the oldest open round; increasing, and never 0
	open   []T    // new changes go to the last
	spare  []T    // emitted rounds, for reuse
	fresh  func() T
	Size   int // number of keys in a full round

	budget  int         // the number of keys that fit into memory; see Expand
	isLarge func() bool // the job takes large steps
	held    int         // keys in the full rounds
	until   uint32      // the current round when early flushing began; 0 before that
}

// keyRound holds the changes of one round.
type keyRound interface {
	// ChangedKeys returns the number of keys in the round.
	ChangedKeys() int
}

const (
	// roundKeys is the usual size of a round. Emitting one takes some milliseconds.
	roundKeys = 1 << 11
	// maxRounds bounds the memory for buffered changes: beyond it, the oldest round is emitted at once.
	maxRounds = 32
	// barrierRounds is the number of rounds that a barrier emits in 5 to 10 ms.
	barrierRounds = 3
)

// These are multiples of Rounds.Size. The first two bound an expanded queue, and so the delay of a checkpoint.
const (
	expandedQueue = 128
	largeQueue    = 512
	largeRound    = 64
)

// NewRounds returns an empty queue. fresh creates an empty round.
func NewRounds[T keyRound](fresh func() T) Rounds[T] {
	return Rounds[T]{Oldest: 1, open: []T{fresh()}, fresh: fresh, Size: roundKeys, isLarge: func() bool { return false }}
}

// Expand lets the queue grow beyond maxRounds as far as the lane's memory allows, and follow the size of
// its steps.
func (r *Rounds[T]) Expand(lane Lane) {
	r.budget, r.isLarge = int(min(lane.Store.RowBudget()/2, math.MaxInt32)), lane.TakesLargeSteps
}

// Current returns the round that takes new changes, and its number.
func (r *Rounds[T]) Current() (round T, number uint32) {
	last := len(r.open) - 1
	return r.open[last], r.Oldest + uint32(last)
}

// Of returns the open round with a number.
func (r *Rounds[T]) Of(number uint32) T { return r.open[number-r.Oldest] }

// NeedsEntry reports whether a changing key must be added to the current round, given the round of
// its last change. Otherwise it is still in an open round.
func (r *Rounds[T]) NeedsEntry(last uint32) bool { return last < r.Oldest }

// Grown starts a new round if the current one, of the given size, is full. It reports whether the
// caller must emit the oldest.
func (r *Rounds[T]) Grown(size int) (many bool) {
	if size < r.Size || (r.isLarge() && size < min(largeRound*r.Size, r.budget/4)) {
		return false
	}
	r.held += r.open[len(r.open)-1].ChangedKeys()
	var t T
	if n := len(r.spare); n > 0 {
		t, r.spare = r.spare[n-1], r.spare[:n-1]
	} else {
		t = r.fresh()
	}
	r.open = append(r.open, t)
	return r.Overflows()
}

// Overflows reports whether the oldest round must be emitted.
func (r *Rounds[T]) Overflows() bool {
	if !r.full() || r.budget == 0 {
		return len(r.open) > maxRounds
	}
	most := expandedQueue
	if r.isLarge() {
		most = largeQueue
	}
	return r.held >= max(maxRounds*r.Size, min(most*r.Size, r.budget))
}

// full reports whether any round is full.
func (r *Rounds[T]) full() bool { return len(r.open) > 1 }

// shouldFlushEarly reports whether to emit the oldest round ahead of the barrier. Its keys may change
// again by then, so this ends with the rounds that were waiting at first. A job that is behind
// accepts the stall instead.
func (r *Rounds[T]) shouldFlushEarly() bool {
	last := r.Oldest + uint32(len(r.open)) - 1
	if r.until == 0 {
		r.until = last
	}
	return !r.isLarge() && r.Oldest+barrierRounds <= r.until
}

// Prepare implements Flusher.FlushSome: it emits the oldest round if shouldFlushEarly allows it. A lane
// takes only so many steps, so each step emits a share of a queue that is longer than maxRounds.
func (r *Rounds[T]) Prepare(emit func(T) error) (more bool, err error) {
	more = r.shouldFlushEarly()
	for n := 1 + (len(r.open)-1)/maxRounds; more && n > 0; n-- {
		if more, err = r.FlushSome(emit); err != nil {
			return false, err
		}
		more = more && r.shouldFlushEarly()
	}
	return more, nil
}

// FlushSome emits the oldest round if it is full, and reports whether the next is full too. emit
// must empty the round.
func (r *Rounds[T]) FlushSome(emit func(T) error) (more bool, err error) {
	if !r.full() {
		return false, nil
	}
	r.held -= r.open[0].ChangedKeys()
	if err := emit(r.open[0]); err != nil {
		return false, err
	}
	r.spare = append(r.spare, r.open[0])
	r.open = append(r.open[:0], r.open[1:]...)
	r.Oldest++
	return r.full(), nil
}

// Flush emits all rounds at a barrier.
func (r *Rounds[T]) Flush(emit func(T) error) error {
	for r.full() {
		if _, err := r.FlushSome(emit); err != nil {
			return err
		}
	}
	r.Oldest++ // the last round stays open, under a new number
	err := emit(r.open[0])
	r.held, r.until = 0, 0
	return err
}
