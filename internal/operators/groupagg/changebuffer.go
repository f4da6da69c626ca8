package groupagg

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// changeBuffer tracks the dirty groups, together with their last emitted results.
type changeBuffer struct {
	op      *hashAggregate
	schema  *arrow.Schema
	keys    int // number of key columns
	decoder *rowkey.Decoder
	mayFail bool // see aggfunc.List.MayFail

	marked   []uint32 // round in which each slot last became dirty
	rounds   operator.Rounds[*oldResults]
	current  *batch.Builder
	existing []uint32 // scratch for markDirty
	chunks   operator.ChunkSizer

	// What compute has read besides the results, so that each group is brought into the CPU cache once.
	meta    batch.Rows        // hashes and keys
	present []bool            // the group has a result
	failing map[uint32]string // by slot: the reason that a group with rows has none
	empty   []uint32          // the groups of the round that have no rows
}

// oldResults holds the dirty groups of one round.
type oldResults struct {
	slots   []uint32
	oldRows []int32 // row in old for each element of slots, or -1 for a new group
	old     *batch.Builder
	failed  map[uint32]string // by slot: the reason that a group had no result; such groups count as new
}

func (r *oldResults) ChangedKeys() int { return len(r.slots) }

func newChangeBuffer(n *operator.Node, op *hashAggregate) (*changeBuffer, error) {
	fields := n.In[0].KeyFields()
	d, err := rowkey.NewDecoder(fields)
	results := arrow.NewSchema(n.Out.Columns.Fields()[len(fields):], nil)
	return &changeBuffer{
		op:      op,
		schema:  n.Out.Columns,
		keys:    len(fields),
		decoder: d,
		mayFail: op.aggs.MayFail(),
		rounds: operator.NewRounds(func() *oldResults {
			return &oldResults{old: batch.NewBuilder(results), failed: map[uint32]string{}}
		}),
		current: batch.NewBuilder(n.Out.Columns),
		failing: map[uint32]string{},
	}, err
}

// markDirty saves the current results of slots, and must be called before they are updated.
func (c *changeBuffer) markDirty(slots []uint32) {
	cols := c.op.keys.Cols
	if n := len(cols[c.op.rows].Ints); len(c.marked) < n {
		c.marked = append(c.marked, make([]uint32, n-len(c.marked))...)
	}
	now, number := c.rounds.Current()
	first, marked, oldest := len(now.slots), c.marked, c.rounds.Oldest
	for _, s := range slots {
		if marked[s] < oldest {
			marked[s] = number
			now.slots = append(now.slots, s)
		}
	}
	fresh := now.slots[first:]
	c.op.keys.Warm(fresh)
	c.op.keys.Touch(fresh...)
	c.existing = c.existing[:0]
	for _, s := range fresh {
		reason := c.failure(s)
		if reason != "" {
			now.failed[s] = reason
		}
		if cols[c.op.rows].Ints[s] <= 0 || reason != "" {
			now.oldRows = append(now.oldRows, -1)
			continue
		}
		now.oldRows = append(now.oldRows, int32(now.old.Len()+len(c.existing)))
		c.existing = append(c.existing, s)
	}
	if c.op.tally == nil {
		c.op.aggs.Emit(cols, c.existing, now.old, 0)
	}
	c.rounds.Grown(len(now.slots))
}

// failure returns the reason that a group with rows has no result, or "".
func (c *changeBuffer) failure(slot uint32) string {
	cols := c.op.keys.Cols
	if !c.mayFail || cols[c.op.rows].Ints[slot] <= 0 {
		return ""
	}
	return c.op.aggs.Failure(cols, slot)
}

// replaceFailure reports that row k of results fails for another reason than before. An empty reason
// stands for a result.
func replaceFailure(results *batch.Batch, k int, was, now string, out operator.Collector) error {
	if was != "" {
		if err := operator.FailKey(results, int32(k), -1, sqlstate.OutOfRange.Errorf("%s", was), out); err != nil {
			return err
		}
	}
	if now == "" {
		return nil
	}
	return operator.FailKey(results, int32(k), 1, sqlstate.OutOfRange.Errorf("%s", now), out)
}

// prepare emits the oldest round ahead of a barrier, to shorten the checkpoint stall.
func (c *changeBuffer) prepare(out operator.Collector) (more bool, err error) {
	return c.rounds.Prepare(func(old *oldResults) error { return c.emit(old, out) })
}

// flushExcess emits the oldest rounds until the buffer no longer overflows.
func (c *changeBuffer) flushExcess(out operator.Collector) error {
	for c.rounds.Overflows() {
		if _, err := c.rounds.FlushSome(func(old *oldResults) error { return c.emit(old, out) }); err != nil {
			return err
		}
	}
	return nil
}

// flush emits all rounds.
func (c *changeBuffer) flush(out operator.Collector) error {
	return c.rounds.Flush(func(old *oldResults) error { return c.emit(old, out) })
}

// emit emits the changes of one round and deletes its empty groups.
func (c *changeBuffer) emit(r *oldResults, out operator.Collector) error {
	if len(r.slots) == 0 {
		return nil
	}
	publish := c.emitChanges
	if c.op.tally != nil {
		publish = c.tallyChanges
	}
	if err := publish(r, out); err != nil {
		return err
	}
	for _, s := range c.empty {
		c.op.delete(s)
	}
	c.empty = c.empty[:0]
	r.slots, r.oldRows = r.slots[:0], r.oldRows[:0]
	clear(r.failed)
	return nil
}

// emitChanges emits the results and failures of a round that have changed, and lists its empty
// groups.
func (c *changeBuffer) emitChanges(r *oldResults, out operator.Collector) error {
	old := r.old.Build()
	defer release(old)
	slots, oldRows := r.slots, r.oldRows
	if len(slots) > 4*operator.EmitRows && len(slots) > c.rounds.Size {
		slots, oldRows = c.inHashOrder(r)
	}
	for len(slots) > 0 {
		n, err := c.compute(slots)
		if err != nil {
			return err
		}
		if err := c.emitDiff(slots[:n], oldRows[:n], old, r.failed, out); err != nil {
			return err
		}
		slots, oldRows = slots[n:], oldRows[n:]
	}
	return nil
}

// inHashOrder returns the groups of a large round, roughly sorted by hash. A join in the same lane
// then makes one pass over its runs.
func (c *changeBuffer) inHashOrder(r *oldResults) (slots []uint32, oldRows []int32) {
	const bits = 12 // enough for a lane with a small share of the hashes
	buckets, starts := make([]uint16, len(r.slots)), make([]int32, 1<<bits+1)
	for i, s := range r.slots {
		buckets[i] = uint16(c.op.keys.Hash(s) >> (64 - bits))
		starts[buckets[i]+1]++
	}
	for b := range 1 << bits {
		starts[b+1] += starts[b]
	}
	slots, oldRows = make([]uint32, len(buckets)), make([]int32, len(buckets))
	for i, b := range buckets {
		slots[starts[b]], oldRows[starts[b]] = r.slots[i], r.oldRows[i]
		starts[b]++
	}
	return slots, oldRows
}

// tallyChanges is like emitChanges, but only counts the results that have appeared or disappeared.
func (c *changeBuffer) tallyChanges(r *oldResults, out operator.Collector) error {
	var added, removed int64
	rows := c.op.keys.Cols[c.op.rows].Ints
	for k, s := range r.slots {
		reason := c.failure(s)
		switch had, has := r.oldRows[k] >= 0, rows[s] > 0 && reason == ""; {
		case has && !had:
			added++
		case had && !has:
			removed++
		}
		if was := r.failed[s]; was != reason {
			if err := c.replaceFailureOf(r.slots[k:k+1], was, reason, out); err != nil {
				return err
			}
		} else if rows[s] == 0 { // otherwise compute has listed it
			c.empty = append(c.empty, s)
		}
	}
	c.op.tally(added, removed)
	return nil
}

// replaceFailureOf is replaceFailure for a single group whose result has not been built.
func (c *changeBuffer) replaceFailureOf(group []uint32, was, now string, out operator.Collector) error {
	if _, err := c.compute(group); err != nil {
		return err
	}
	result := c.build(len(group))
	defer result.Release()
	return replaceFailure(result, 0, was, now, out)
}

// build returns the n results that compute has built.
func (c *changeBuffer) build(n int) *batch.Batch {
	b := batch.New(c.schema, c.current.Build(), n, nil)
	b.Hashes, b.Keys = c.meta.Hashes, c.meta.Keys
	return b
}

func release(cols []arrow.Array) {
	for _, c := range cols {
		c.Release()
	}
}

// compute builds current results for a prefix of slots that fits in one batch, and returns the
// length of the prefix.
func (c *changeBuffer) compute(slots []uint32) (n int, err error) {
	const usualKeyBytes = 16
	k, most := c.op.keys, min(len(slots), operator.EmitRows)
	c.meta.Hashes = make([]uint64, 0, most)
	c.meta.Keys = rowkey.Column{Offsets: make([]int32, 1, most+1), Bytes: make([]byte, 0, most*usualKeyBytes)}
	c.present = c.present[:0]
	clear(c.failing)
	for n < len(slots) && !operator.BatchFull(n, c.current.StringBytes()) {
		some, before := slots[n:min(n+c.op.step(c.chunks.Next()), len(slots))], c.current.StringBytes()
		k.Warm(some)
		for i, s := range some {
			if operator.BatchFull(0, c.current.StringBytes()) {
				some = some[:i]
				break
			}
			if err := c.decoder.AppendTo(k.Key(s), c.current); err != nil {
				return n, err
			}
		}
		c.op.aggs.Emit(k.Cols, some, c.current, c.keys)
		c.describe(some)
		c.chunks.Built(len(some), c.current.StringBytes()-before)
		n += len(some)
	}
	return n, nil
}

// describe records the keys of groups whose results have just been built, and which of these are valid.
func (c *changeBuffer) describe(slots []uint32) {
	k, keys := c.op.keys, &c.meta.Keys
	rows := k.Cols[c.op.rows].Ints
	for _, s := range slots {
		c.meta.Hashes, keys.Bytes = append(c.meta.Hashes, k.Hash(s)), append(keys.Bytes, k.Key(s)...)
		keys.Offsets = append(keys.Offsets, int32(len(keys.Bytes)))
		reason := c.failure(s)
		if reason != "" {
			c.failing[s] = reason
		}
		if rows[s] == 0 {
			c.empty = append(c.empty, s)
		}
		c.present = append(c.present, rows[s] > 0 && reason == "")
	}
}

// emitDiff compares the results built by compute with the old results, and emits the changes.
func (c *changeBuffer) emitDiff(slots []uint32, oldRows []int32, old []arrow.Array, failed map[uint32]string,
	out operator.Collector) error {
	now := c.build(len(slots))
	defer now.Release()
	// A group whose result is unchanged emits nothing.
	equal := rowstore.Unchanged(oldRows, old, now.Cols[c.keys:])
	retracted, inserted := make([]int32, 0, len(slots)), make([]int32, 0, len(slots))
	from := make([]int32, 0, len(slots)) // the row in old for each retraction
	for k, s := range slots {
		if was, reason := failed[s], c.failing[s]; was != reason {
			if err := replaceFailure(now, k, was, reason, out); err != nil {
				return err
			}
		}
		present := c.present[k]
		if equal[k] && present {
			continue
		}
		if oldRows[k] >= 0 {
			retracted, from = append(retracted, int32(k)), append(from, oldRows[k])
		}
		if present {
			inserted = append(inserted, int32(k))
		}
	}
	// Retractions go first, so that downstream operators never see two rows for one key.
	if len(retracted) > 0 {
		cols := make([]arrow.Array, 0, len(now.Cols))
		for _, col := range now.Cols[:c.keys] {
			cols = append(cols, batch.Take(col, retracted))
		}
		for _, col := range old {
			cols = append(cols, batch.Take(col, from))
		}
		b := batch.New(c.schema, cols, len(retracted), nil)
		b.Rows = now.Rows.Take(retracted)
		b.Signs = slices.Repeat([]int8{-1}, len(retracted))
		if err := out.Emit(b); err != nil {
			return err
		}
	}
	if len(inserted) == 0 {
		return nil
	}
	now.Retain()
	return out.Emit(batch.Select(now, inserted))
}
