package lane

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/worker/exchange"
	"github.com/sabot-stream/sabot/objstate"
)

// gatherer merges the batches of a lane that waits for the bucket. Keys are hashed, so each batch
// makes a pass over the segments, and an upstream stage that works in steps sends many small
// batches. The gatherer holds them back until the next barrier or watermark, or until they take too
// much memory. One pass then serves them all.
//
// To the rest of the lane, these rows are still in its inbox, but they count against the memory for
// state until the operators have processed them. A nil gatherer holds nothing back.
type gatherer struct {
	lane    *keyedLane
	set     *Set
	memory  *objstate.Memory // may be nil
	waiting [][]*batch.Batch // by input
	rows    int
	bytes   int64
	limit   int64 // for the bytes in all lanes of the set together

	begun        bool
	fed          bool // rows have arrived since the last barrier
	missedBefore bool // lane.missed at the last barrier
}

const (
	// gatheredRows bounds the work that waits for a barrier, at half of a full queue.
	gatheredRows = 1 << 15
	// gatheredBytes is the limit of a gatherer if the memory for state is not lower.
	gatheredBytes = 128 << 20
)

// newGatherer returns the gatherer of a lane whose operators are wired, or nil.
func (b *builder) newGatherer(l *keyedLane) *gatherer {
	if len(l.states) == 0 || l.states[0].prefetcher.cache == nil || len(l.heldInputs)+len(l.delayed) > 0 {
		return nil
	}
	// The effects of an immediate sink do not wait for a checkpoint, and external calls may take
	// longer than a barrier can wait.
	actsAtOnce := func(n *planner.Node) bool { return n.Spec.Sink != nil && !n.Spec.Publishes() }
	if b.pacer != nil || slices.ContainsFunc(b.opt.Graph.Nodes, actsAtOnce) {
		return nil
	}
	g := &gatherer{lane: l, set: b.set, memory: b.opt.Memory, limit: gatheredBytes}
	g.waiting = make([][]*batch.Batch, len(l.entry))
	if g.memory != nil {
		g.limit = min(g.limit, g.memory.Limit()/2)
	}
	return g
}

// receive passes the batch of an event to the operators, now or later. It takes ownership of b.
func (l *keyedLane) receive(ev exchange.Event, b *batch.Batch) error {
	g := l.gatherer
	if g == nil || !g.isWorthwhile() || !canMerge(b) {
		if err := g.flush(); err != nil {
			b.Release()
			return err
		}
		return send(l.entry[ev.Input], b)
	}
	if earlier := g.waiting[ev.Input]; len(earlier) > 0 && !batch.CanConcat(earlier[0], b) {
		if err := g.flush(); err != nil {
			b.Release()
			return err
		}
	}
	g.waiting[ev.Input] = append(g.waiting[ev.Input], b)
	g.rows += b.Len()
	g.charge(b.KeyedBytes())
	if ev.Advanced || g.isFull() {
		return g.flush()
	}
	return nil
}

// charge records that the waiting rows have grown by some bytes, which may be negative.
func (g *gatherer) charge(bytes int64) {
	g.bytes += bytes
	g.set.gathered.Add(bytes)
	g.memory.Charge(bytes)
}

// isFull reports whether the lane has used up its part of the group's limit.
func (g *gatherer) isFull() bool {
	// A lane must leave room for the next stage, which it fills while it still holds its own rows.
	if g.rows >= gatheredRows || g.bytes >= g.limit/2 {
		return true
	}
	// If other lanes have taken all room, this one must still not make a pass for each small batch.
	return g.set.gathered.Load() >= g.limit && g.bytes >= g.limit/int64(2*len(g.set.keyed))
}

// isWorthwhile reports whether the lane has waited for state during this checkpoint interval or the
// last.
func (g *gatherer) isWorthwhile() bool {
	l := g.lane
	if !g.begun { // the cache may be empty
		g.begun = true
		g.missedBefore = slices.ContainsFunc(l.states, (*operatorState).HasLargeTables)
	}
	g.fed = true
	return l.missed || g.missedBefore
}

// before flushes the waiting rows if an event without rows must not overtake them.
func (g *gatherer) before(ev exchange.Event) error {
	if g == nil || ev.Batch != nil {
		return nil
	}
	err := g.flush()
	if ev.Barrier != 0 && g.fed { // an interval without rows says nothing about the cache
		g.missedBefore, g.lane.missed, g.fed = g.lane.missed, false, false
	}
	return err
}

// canMerge reports whether b is plain rows. Merging dictionaries would cost more than it saves.
func canMerge(b *batch.Batch) bool {
	isDictionary := func(c arrow.Array) bool { return c.DataType().ID() == arrow.DICTIONARY }
	return b.Len() > 0 && b.Truncate == nil && len(b.Hashes) == b.N && !slices.ContainsFunc(b.Cols, isDictionary)
}

// flush passes the waiting rows to the operators, as one batch for each input.
func (g *gatherer) flush() error {
	if g == nil || g.rows == 0 {
		return nil
	}
	defer g.drop()
	for input, parts := range g.waiting {
		if len(parts) == 0 {
			continue
		}
		g.waiting[input] = nil
		b, err := batch.Concat(parts)
		if err == nil {
			err = send(g.lane.entry[input], b)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// drop releases the waiting rows.
func (g *gatherer) drop() {
	if g == nil {
		return
	}
	for input, parts := range g.waiting {
		for _, b := range parts {
			b.Release()
		}
		g.waiting[input] = nil
	}
	g.charge(-g.bytes)
	g.rows = 0
}
