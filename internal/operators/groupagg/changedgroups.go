package groupagg

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
)

// changedGroups holds the keys of a running aggregation that have changed since the last flush, with
// the results that they had then. Old results are computed when a key changes for the first time, so
// state does not hold results besides accumulators.
type changedGroups struct {
	of      *running
	schema  *arrow.Schema
	keys    int // number of key columns
	decoder *rowkey.Decoder

	marked []uint32 // by slot: the number of the round in which the key has changed last
	held   operator.Rounds[*oldResults]
	now    *batch.Builder
	had    []uint32 // scratch of note: slots with old results
	some   operator.ChunkSizer
}

// oldResults is the changed keys of a round, with the results that were emitted last.
type oldResults struct {
	slots []uint32
	was   []int32 // by key: the row of its old result, or -1 if it had none
	old   *batch.Builder
}

func (r *oldResults) ChangedKeys() int { return len(r.slots) }

func newChangedGroups(n *operator.Node, of *running) (*changedGroups, error) {
	fields := n.In[0].KeyFields()
	d, err := rowkey.NewDecoder(fields)
	results := arrow.NewSchema(n.Out.Columns.Fields()[len(fields):], nil)
	return &changedGroups{
		of:      of,
		schema:  n.Out.Columns,
		keys:    len(fields),
		decoder: d,
		held:    operator.NewRounds(func() *oldResults { return &oldResults{old: batch.NewBuilder(results)} }),
		now:     batch.NewBuilder(n.Out.Columns),
	}, err
}

// note is called before the keys in the given slots change. It reports whether so many have changed that the
// oldest changes must be emitted.
func (c *changedGroups) note(slots []uint32) (many bool) {
	cols := c.of.keys.Cols
	if n := len(cols[c.of.rows].Ints); len(c.marked) < n {
		c.marked = append(c.marked, make([]uint32, n-len(c.marked))...)
	}
	now, number := c.held.Current()
	first, marked, oldest := len(now.slots), c.marked, c.held.Oldest
	for _, s := range slots {
		if m := marked[s]; m < oldest && c.held.NeedsEntry(m) {
			marked[s] = number
			now.slots = append(now.slots, s)
		}
	}
	fresh := now.slots[first:]
	c.of.keys.Touch(fresh...)
	c.had = c.had[:0]
	for _, s := range fresh {
		if cols[c.of.rows].Ints[s] <= 0 {
			now.was = append(now.was, -1)
			continue
		}
		now.was = append(now.was, int32(now.old.Len()+len(c.had)))
		c.had = append(c.had, s)
	}
	c.of.aggs.Emit(cols, c.had, now.old, 0)
	return c.held.Grown(len(now.slots))
}

// prepare emits the oldest changes before a barrier.
func (c *changedGroups) prepare(out operator.Collector) (more bool, err error) {
	return c.held.Prepare(func(old *oldResults) error { return c.Emit(old, out) })
}

// FlushSome emits the oldest changes.
func (c *changedGroups) flushSome(out operator.Collector) (more bool, err error) {
	return c.held.FlushSome(func(old *oldResults) error { return c.Emit(old, out) })
}

// flush emits all changes at a barrier.
func (c *changedGroups) flush(out operator.Collector) error {
	return c.held.Flush(func(old *oldResults) error { return c.Emit(old, out) })
}

// Emit retracts the old results of the keys that have changed in a round, and emits the new ones. Keys without rows are
// deleted.
func (c *changedGroups) Emit(r *oldResults, out operator.Collector) error {
	if len(r.slots) == 0 {
		return nil
	}
	old := r.old.Build()
	defer release(old)
	slots, was := r.slots, r.was
	for len(slots) > 0 {
		n, err := c.compute(slots)
		if err != nil {
			return err
		}
		if err := c.pass(slots[:n], was[:n], old, out); err != nil {
			return err
		}
		slots, was = slots[n:], was[n:]
	}
	rows := c.of.keys.Cols[c.of.rows].Ints
	for _, s := range r.slots {
		if rows[s] == 0 {
			c.of.delete(s)
		}
	}
	r.slots, r.was = r.slots[:0], r.was[:0]
	return nil
}

func release(cols []arrow.Array) {
	for _, c := range cols {
		c.Release()
	}
}

// compute appends the current results of the first changed keys to a builder, up to a full batch, and
// returns their number.
func (c *changedGroups) compute(slots []uint32) (n int, err error) {
	k := c.of.keys
	for n < len(slots) && !operator.BatchFull(n, c.now.StringBytes()) {
		some, before := slots[n:min(n+c.some.Next(), len(slots))], c.now.StringBytes()
		for i, s := range some {
			if operator.BatchFull(0, c.now.StringBytes()) {
				some = some[:i]
				break
			}
			if err := c.decoder.AppendTo(k.Key(s), c.now); err != nil {
				return n, err
			}
		}
		c.of.aggs.Emit(k.Cols, some, c.now, c.keys)
		c.some.Built(len(some), c.now.StringBytes()-before)
		n += len(some)
	}
	return n, nil
}

// pass emits the differences between old results and those that compute has appended.
func (c *changedGroups) pass(slots []uint32, was []int32, old []arrow.Array, out operator.Collector) error {
	now := batch.New(c.schema, c.now.Build(), len(slots), nil)
	defer now.Release()
	rows := c.of.keys.Cols[c.of.rows].Ints
	now.Hashes = make([]uint64, 0, len(slots))
	now.Keys.Offsets = append(make([]int32, 0, len(slots)+1), 0)
	for _, s := range slots {
		now.Hashes = append(now.Hashes, c.of.keys.Hash(s))
		now.Keys.Bytes = append(now.Keys.Bytes, c.of.keys.Key(s)...)
		now.Keys.Offsets = append(now.Keys.Offsets, int32(len(now.Keys.Bytes)))
	}
	equal := rowstore.Unchanged(was, old, now.Cols[c.keys:])
	var gone, from, come []int32 // retracted results, their rows among the old ones, and new results
	for k, s := range slots {
		if equal[k] && rows[s] > 0 {
			continue
		}
		if was[k] >= 0 {
			gone, from = append(gone, int32(k)), append(from, was[k])
		}
		if rows[s] > 0 {
			come = append(come, int32(k))
		}
	}
	if len(gone) > 0 {
		cols := make([]arrow.Array, 0, len(now.Cols))
		for _, col := range now.Cols[:c.keys] {
			cols = append(cols, batch.Take(col, gone))
		}
		for _, col := range old {
			cols = append(cols, batch.Take(col, from))
		}
		b := batch.New(c.schema, cols, len(gone), nil)
		b.Rows = now.Rows.Take(gone)
		b.Signs = slices.Repeat([]int8{-1}, len(gone))
		if err := out.Emit(b); err != nil {
			return err
		}
	}
	if len(come) == 0 {
		return nil
	}
	now.Retain()
	return out.Emit(batch.Select(now, come))
}
