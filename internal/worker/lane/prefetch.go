package lane

import (
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// StateCache is the disk cache from which Storage.State reads if it can.
type StateCache struct {
	// Load downloads spans into the cache, and reports whether it lacked any. It ignores failures,
	// and the spans beyond a limit on the missing bytes. It is nil if there is no cache.
	Load      func(spans []objstate.Span, limit int64) (missed bool)
	Bytes     int64 // the capacity
	PageBytes int64
}

// prefetcher fetches the state for all rows of a batch, before an operator gets the first of them.
type prefetcher struct {
	cache  *StateCache // nil if reads take no time
	lanes  int         // of the stage
	tables objstate.Prefetch
	opened map[int]bool // the inputs that have had a batch
}

// begin finds the tables that a batch on an input of n reads, and reports whether any of them is
// paged.
func (p *prefetcher) begin(n *node, in int, b *batch.Batch) (paged bool) {
	if b.Len() == 0 || len(b.Hashes) == 0 {
		return false
	}
	// A local bucket needs no downloads. A delta join still gains from a sorted pass, because one changed
	// row of a dimension can make it read many rows that are spread over all blocks.
	if p.cache == nil && n.imported == nil {
		return false
	}
	if p.canLoad() && !p.opened[in] {
		p.open(n, in)
	}
	p.tables.Reset()
	n.addReads(in, &p.tables)
	// A consumer without state reads the state of other operators, but it gets only one step at a time.
	n.eachConsumer(func(consumer *node, in int) {
		if consumer.state == nil {
			consumer.addReads(in, &p.tables)
		}
	})
	return p.tables.Begin()
}

func (p *prefetcher) canLoad() bool { return p.cache != nil && p.cache.Load != nil }

// open loads, in one round of requests, the indexes and the small tables of all operators that the
// rows of an input can reach within the lane.
func (p *prefetcher) open(first *node, in int) {
	if p.opened == nil {
		p.opened = map[int]bool{}
	}
	p.opened[in] = true
	p.tables.Reset()
	var spans []objstate.Span
	seen := map[*node]bool{}
	var visit func(n *node, in int)
	visit = func(n *node, in int) {
		n.addReads(in, &p.tables)
		if seen[n] {
			return
		}
		seen[n] = true
		if s, ok := n.state.(*operatorState); ok {
			spans = s.Preloads(spans)
		}
		n.eachConsumer(visit)
	}
	visit(first, in)
	p.cache.Load(p.tables.Indexes(spans), 2*p.room())
}

// load fetches the blocks for as many rows of b as the cache has room for, and returns their
// number. It also reports whether the cache lacked any. The rows must be ordered by hash.
func (p *prefetcher) load(b *batch.Batch, rows []int32) (n int, missed bool) {
	if !p.canLoad() {
		return len(rows), true
	}
	waiting := objstate.WaitingRows{Hashes: b.Hashes, Keys: b.Keys, Times: b.Times, Sel: rows}
	spans, n := p.tables.Blocks(waiting, p.room(), p.cache.PageBytes)
	return n, p.cache.Load(spans, 2*p.room()) // the last key may exceed the room
}

// room returns how many bytes one round may add to the cache. Other lanes fill it at the same time,
// and so do snapshots and compactions.
func (p *prefetcher) room() int64 { return p.cache.Bytes / int64(4*p.lanes) }

// addReads adds the tables in which the operator looks up the keys of an input.
func (n *node) addReads(in int, p *objstate.Prefetch) {
	if s, ok := n.state.(*operatorState); ok {
		p.AddStore(s.Store)
		if _, buffers := n.op.(operator.EarlyFlusher); buffers {
			p.AddAllOrdered(s.Store)
		}
	}
	if r, ok := n.op.(operator.KeyReader); ok {
		r.AddReads(in, p)
	}
}

// eachConsumer calls visit for each input to which the operator passes its results directly.
func (n *node) eachConsumer(visit func(consumer *node, in int)) {
	for _, t := range n.to {
		switch t := t.(type) {
		case *node:
			visit(t, 0)
		case mergeInput:
			visit(t.merge.node, t.i)
		}
	}
}
