package operator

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
	// Budget is the number of keys to which the queue may grow if emitted keys keep changing again. If they
	// do not, it shrinks to one round. Without a budget, the queue has up to maxRounds rounds.
	Budget int

	since   uint32 // number of the first round since the last barrier
	emitted int    // keys emitted since the last barrier
	again   int    // emitted keys that have changed again
	waits   int    // remaining barriers for which keys are assumed to be hot
	until   uint32 // the current round when early flushing began; 0 before that
}

// keyRound holds the changes of one round.
type keyRound interface {
	// ChangedKeys returns the number of keys in the round.
	ChangedKeys() int
}

const (
	// roundKeys is the usual size of a round. Emitting one takes some milliseconds.
	roundKeys = 1 << 11
	// maxRounds bounds the memory for buffered changes: beyond it, the oldest round is emitted at
	// once. See also Rounds.Budget.
	maxRounds = 32
	// A longer queue pays off if more than one in repeatShare emitted keys changes again before the barrier.
	repeatShare = 8
	// barrierRounds is the number of rounds that a barrier emits in 5 to 10 ms.
	barrierRounds = 3
	// maxWaits is the number of barriers after which hot keys are measured again.
	maxWaits = 16
)

// NewRounds returns an empty queue. fresh creates an empty round.
func NewRounds[T keyRound](fresh func() T) Rounds[T] {
	return Rounds[T]{Oldest: 1, since: 1, open: []T{fresh()}, fresh: fresh, Size: roundKeys}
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
func (r *Rounds[T]) NeedsEntry(last uint32) bool {
	if last >= r.Oldest {
		return false
	}
	if last >= r.since {
		r.again++
	}
	return true
}

// Grown starts a new round if the current one, of the given size, is full. It reports whether the
// caller must emit the oldest.
func (r *Rounds[T]) Grown(size int) (many bool) {
	if size < r.Size {
		return false
	}
	var t T
	if n := len(r.spare); n > 0 {
		t, r.spare = r.spare[n-1], r.spare[:n-1]
	} else {
		t = r.fresh()
	}
	r.open = append(r.open, t)
	return r.Overflows()
}

// Overflows reports whether the queue is longer than pays off.
func (r *Rounds[T]) Overflows() bool {
	switch {
	case repeatShare*r.again > r.emitted:
		return len(r.open) > max(maxRounds, r.Budget/r.Size)
	case r.Budget > 0 && r.emitted/r.Size > maxRounds:
		// Few keys repeat, so it is cheaper to emit them while their state is still in the CPU cache.
		return r.full()
	}
	return len(r.open) > maxRounds
}

// full reports whether any round is full.
func (r *Rounds[T]) full() bool { return len(r.open) > 1 }

// shouldFlushEarly reports whether an early flush would shorten the checkpoint stall. It would not
// for hot keys, which are dirty again by then, so for them only the initial backlog is flushed.
func (r *Rounds[T]) shouldFlushEarly() bool {
	last := r.Oldest + uint32(len(r.open)) - 1
	if r.until == 0 {
		r.until = last
	}
	return (r.waits == 0 && !r.hasHotKeys()) || r.Oldest+barrierRounds <= r.until
}

func (r *Rounds[T]) hasHotKeys() bool { return 2*r.again > r.emitted }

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
	r.emitted += r.open[0].ChangedKeys()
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
	if r.waits > 0 {
		r.waits--
	} else if r.hasHotKeys() {
		r.waits = maxWaits
	}
	for r.full() {
		if _, err := r.FlushSome(emit); err != nil {
			return err
		}
	}
	r.Oldest++ // the last round stays open, under a new number
	err := emit(r.open[0])
	r.since, r.emitted, r.again, r.until = r.Oldest, 0, 0, 0
	return err
}
