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
}

// maxBufferedGroups bounds the groups whose changes wait for a barrier, and so the delay of its checkpoint.
const maxBufferedGroups = 1 << 20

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
	r.changed, err = newChangeBuffer(n, r)
	r.changed.rounds.Budget = int(min(maxBufferedGroups, lane.Store.RowBudget()/2))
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
	// Save the old results before the update destroys them.
	changing := r.slots
	if aggfunc.SingleGroup(changing) {
		changing = changing[:1]
	}
	full := r.changed.markDirty(changing)
	rows, slots, err := r.aggs.Update(b, r.keys.Cols, rows, r.slots, out)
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
	if full {
		_, err = r.changed.flushSome(out)
	}
	return err
}

// mergePartials merges a batch of partial aggregates, and releases it.
func (r *hashAggregate) mergePartials(b *batch.Batch, out operator.Collector) error {
	defer b.Release()
	rows, from := r.all.Of(b), aggfunc.PartialColumns(b)
	r.slots = r.keys.Slots(b.Hashes, b.Keys, rows, r.slots)
	full := r.changed.markDirty(r.slots)
	rows, slots, err := r.aggs.MergePartials(b, r.keys.Cols, r.slots, from, rows, out)
	if err != nil {
		return err
	}
	n := r.keys.Cols[r.rows].Ints
	for k, s := range slots {
		n[s] += from[len(from)-1].Ints[rows[k]]
	}
	if full {
		_, err = r.changed.flushSome(out)
	}
	return err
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
