package operator

// Rounds divides the changes that an operator holds back until the next barrier into rounds of some thousand
// keys. T holds those of one round. The oldest ones can then be emitted while rows still arrive, so that
// little is left to do at the barrier. A key has its changes in one round at a time.
type Rounds[T keyRound] struct {
	Oldest uint32 // number of the first open round; rises, and is never 0
	open   []T    // the last one takes new changes
	spare  []T    // emitted ones, for reuse
	fresh  func() T
	Size   int // number of changed keys from which a round is full

	since   uint32 // number of the first round since the last barrier
	emitted int    // keys whose changes have been emitted since then
	again   int    // emitted keys that have changed again
	waits   int    // number of barriers that are worth waiting for; see settles
	until   uint32 // number of the round at which a preparation ends if keys recur; 0: none has begun
}

// keyRound is the changes of a round.
type keyRound interface {
	// ChangedKeys returns the number of keys in the round.
	ChangedKeys() int
}

const (
	// roundKeys is the usual size of a round. Emitting one takes some milliseconds.
	roundKeys = 1 << 11
	// maxRounds is the number of rounds at which the oldest is emitted without waiting for a barrier, to bound
	// the memory for old results.
	maxRounds = 32
	// barrierRounds is the number of rounds that a barrier emits in 5 to 10 ms.
	barrierRounds = 3
	// maxWaits is the number of barriers after which it is tried again whether keys settle.
	maxWaits = 16
)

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

// NeedsEntry reports whether a key that changes now must be added to the last round, given the number of the round in
// which it has changed last. Otherwise it is in an open one.
func (r *Rounds[T]) NeedsEntry(last uint32) bool {
	if last >= r.Oldest {
		return false
	}
	if last >= r.since {
		r.again++
	}
	return true
}

// Grown is called when the last round has the given size. It may open another one, and reports whether there are so
// many that the oldest must be emitted.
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
	return len(r.open) > maxRounds
}

// full reports whether there is a round besides the one that takes new changes.
func (r *Rounds[T]) full() bool { return len(r.open) > 1 }

// shouldFlushEarly reports whether emitting changes before a barrier leaves fewer for the barrier. If most keys soon change
// again, each change would only be followed by another one. Then a preparation emits only rounds that were there when it
// began, and leaves some for the barrier.
func (r *Rounds[T]) shouldFlushEarly() bool {
	last := r.Oldest + uint32(len(r.open)) - 1
	if r.until == 0 {
		r.until = last
	}
	return r.waits == 0 && !r.hasHotKeys() || r.Oldest+barrierRounds <= r.until
}

func (r *Rounds[T]) hasHotKeys() bool { return 2*r.again > r.emitted }

// Prepare emits the oldest round before a barrier if it is full and that leaves less to do, and reports whether this
// holds for another one.
func (r *Rounds[T]) Prepare(emit func(T) error) (more bool, err error) {
	if !r.shouldFlushEarly() {
		return false, nil
	}
	if more, err = r.FlushSome(emit); err != nil {
		return false, err
	}
	return more && r.shouldFlushEarly(), nil
}

// FlushSome emits the oldest round if it is full, and reports whether another one is. Emit must empty it.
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
