package groupagg

import (
	"math"
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// hashAggregate is the group aggregation operator of one lane.
type hashAggregate struct {
	operator.Forward
	aggs    *aggfunc.List
	keys    *objstate.Keys
	rows    int // column index of the row count
	slots   []uint32
	all     operator.Selection
	changed *changeBuffer
	// tally replaces the emission of changes; see operator.Lane.Tally. It may be nil.
	tally func(added, removed int64)
	// unbuffered is set if groups bypass the change buffer: they are tallied, and never lose their
	// results.
	unbuffered bool
	fresh      []uint32 // the new groups of an unbuffered update

	// A table with more than stepsFrom groups is processed in steps of stepSize.
	stepsFrom, stepSize int
}

const (
	cachedGroups = 1 << 17 // a larger table exceeds the CPU's cache and TLB
	warmGroups   = 64      // this many scattered groups still fit into both
)

func newHashAggregate(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	aggs, err := groupAggregates(n)
	if err != nil {
		return nil, err
	}
	aggs.Store = lane.Store
	aggs.LimitFilters(lane.Limit)
	r := &hashAggregate{aggs: aggs, keys: lane.Store.Keys(), rows: len(aggs.Schema)}
	schema := append(slices.Clone(aggs.Schema), groupColumns()...)
	r.keys.Values(objstate.Spec{Name: n.Spec.Name, Schema: schema})
	for _, v := range aggs.ValueTables() {
		v.Open(r.keys, objstate.Spec{Name: n.Spec.Name + "." + v.Part, Schema: v.Schema})
	}
	r.stepsFrom, r.stepSize = cachedGroups, warmGroups
	if len(aggs.ValueTables()) > 0 { // these need a whole batch, to load its rows in one round of requests
		r.stepsFrom = math.MaxInt
	} else {
		// Value tables rule this out: a result is read from them only when it is computed.
		r.tally = lane.Tally
	}
	r.unbuffered = r.tally != nil && !n.In[0].Changelog && !aggs.MayFail()
	r.changed, err = newChangeBuffer(n, r)
	r.changed.rounds.Expand(lane)
	if n.Spec.Bounded { // the only flush is at the end
		r.SetRoundSize(math.MaxInt)
	}
	if err == nil && n.Spec.Aggregate.Global {
		return newGlobalAggregate(r, lane.Store), nil
	}
	return r, err
}

// groupColumns returns the state columns that follow the accumulators.
func groupColumns() segment.Schema {
	return segment.Schema{{Name: aggfunc.RowsColumn, Type: types.Int64}}
}

// Batch implements Operator.
func (r *hashAggregate) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	if aggfunc.IsPartial(b) {
		return r.mergePartials(b, out)
	}
	b, err := r.aggs.Bind(b, out)
	defer b.Release()
	if err != nil {
		return err
	}
	rows := r.all.Of(b)
	r.slots = r.keys.Slots(b.Hashes, b.Keys, rows, r.slots)
	// An update makes several passes over its groups, of which only the first should miss the cache.
	step := r.step(len(rows))
	for from := 0; from < len(rows); from += step {
		to := min(from+step, len(rows))
		if err := r.update(b, rows[from:to], r.slots[from:to], out); err != nil {
			return err
		}
	}
	return r.changed.flushExcess(out)
}

// step returns how many of n groups are processed together.
func (r *hashAggregate) step(n int) int {
	if len(r.keys.Cols[r.rows].Ints) <= r.stepsFrom {
		return n
	}
	return min(n, r.stepSize)
}

// beforeUpdate must be called before the accumulators of some groups change.
func (r *hashAggregate) beforeUpdate(slots []uint32) {
	if !r.unbuffered {
		r.changed.markDirty(slots)
		return
	}
	r.keys.WarmValues(slots)
	r.fresh = r.fresh[:0]
	for _, s := range slots {
		if !r.keys.Has(s) {
			r.fresh = append(r.fresh, s)
		}
		r.keys.TouchOne(s)
	}
}

// afterUpdate tallies the groups that beforeUpdate has found to be new.
func (r *hashAggregate) afterUpdate() {
	if len(r.fresh) == 0 {
		return
	}
	added := int64(0)
	for _, s := range r.fresh {
		if r.keys.Cols[r.rows].Ints[s] > 0 {
			added++
		} else { // its rows have been refused
			r.delete(s)
		}
	}
	r.tally(added, 0)
}

// update adds rows of the bound batch to their groups.
func (r *hashAggregate) update(b *batch.Batch, rows []int32, slots []uint32, out operator.Collector) error {
	// Save the old results before the update destroys them.
	changing := slots
	if aggfunc.SingleGroup(changing) {
		changing = changing[:1]
	}
	r.beforeUpdate(changing)
	rows, slots, err := r.aggs.Update(b, r.keys.Cols, rows, slots, out)
	if err != nil {
		return err
	}
	// Count only the accepted rows. The count decides when a group is deleted.
	n := r.keys.Cols[r.rows].Ints
	switch {
	case b.Signs != nil:
		for k, s := range slots {
			n[s] += int64(b.Signs[rows[k]])
		}
	case aggfunc.SingleGroup(slots):
		n[slots[0]] += int64(len(slots))
	default:
		for _, s := range slots {
			n[s]++
		}
	}
	r.afterUpdate()
	return nil
}

// mergePartials merges a batch of partial aggregates, and releases it.
func (r *hashAggregate) mergePartials(b *batch.Batch, out operator.Collector) error {
	defer b.Release()
	rows, from := r.all.Of(b), r.aggs.PartialColumns(b)
	r.slots = r.keys.Slots(b.Hashes, b.Keys, rows, r.slots)
	r.beforeUpdate(r.slots)
	rows, slots, err := r.aggs.MergePartials(b, r.keys.Cols, r.slots, from, rows, out)
	if err != nil {
		return err
	}
	n := r.keys.Cols[r.rows].Ints
	for k, s := range slots {
		n[s] += from[len(from)-1].Ints[rows[k]]
	}
	r.afterUpdate()
	return r.changed.flushExcess(out)
}

// FlushEarly implements EarlyFlusher.
func (r *hashAggregate) FlushEarly(out operator.Collector) error { return r.Flush(out) }

// FlushSome implements Flusher.
func (r *hashAggregate) FlushSome(out operator.Collector) (more bool, err error) {
	r.aggs.Flush(false)
	return r.changed.prepare(out)
}

// Flush implements Flusher.
func (r *hashAggregate) Flush(out operator.Collector) error {
	r.aggs.Flush(true)
	return r.changed.flush(out)
}

// delete removes a group and its entries in the value tables.
func (r *hashAggregate) delete(slot uint32) {
	r.keys.Delete(slot)
	r.aggs.Delete(slot)
}

// SetRoundSize sets the number of changed keys in a round. Tests use small rounds.
func (r *hashAggregate) SetRoundSize(keys int) { r.changed.rounds.Size = keys }
