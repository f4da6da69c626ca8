package groupagg

import (
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// running aggregates all rows of each key. It emits changes of results when it is flushed, so that a
// key whose rows change often costs one retraction and one new row for each checkpoint.
type running struct {
	operator.Forward
	aggs    *aggfunc.List
	keys    *objstate.Keys
	values  []*objstate.Entries // see aggregates.ValueTables
	rows    int                 // column of state: the number of the key's rows
	slots   []uint32
	all     operator.Selection
	changed *changedGroups
}

func newRunning(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	aggs, err := groupAggregates(n)
	if err != nil {
		return nil, err
	}
	aggs.Store = lane.Store
	r := &running{aggs: aggs, keys: lane.Store.Keys(), rows: len(aggs.Schema)}
	schema := append(slices.Clone(aggs.Schema), groupColumns()...)
	r.keys.Values(objstate.Spec{Name: n.Spec.Name, Schema: schema})
	for _, v := range aggs.ValueTables() {
		e := r.keys.Entries(objstate.Spec{Name: n.Spec.Name + "." + v.Part, Schema: v.Schema})
		v.Open(e)
		r.values = append(r.values, e)
	}
	for _, d := range aggs.Values {
		if d.Sets != nil {
			r.keys.AddSidecar(d.Sets)
		}
	}
	r.changed, err = newChangedGroups(n, r)
	if err == nil && n.Spec.Aggregate.Global {
		return newGlobalAggregate(r, lane.Store), nil
	}
	return r, err
}

// groupColumns returns the columns of a group besides its accumulators.
func groupColumns() segment.Schema {
	return segment.Schema{{Name: aggfunc.RowsColumn, Type: types.Int64}}
}

// TakesDictionaries implements TakesDictionaries.
func (r *running) TakesDictionaries(int) (takes, passes bool) {
	return r.aggs.TakesDictionaries(), false
}

// Batch implements Operator.
func (r *running) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	if aggfunc.IsPartial(b) {
		return r.Merge(b, out)
	}
	b, err := r.aggs.Bind(b, out)
	defer b.Release()
	if err != nil {
		return err
	}
	rows := r.all.Of(b)
	r.slots = r.keys.Slots(b.Hashes, b.Keys, rows, r.slots)
	changing := r.slots
	if aggfunc.SingleGroup(changing) {
		changing = changing[:1]
	}
	many := r.changed.note(changing)
	rows, slots, err := r.aggs.Update(b, r.keys.Cols, rows, r.slots, out)
	if err != nil {
		return err
	}
	switch n := r.keys.Cols[r.rows].Ints; {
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
	if many {
		_, err = r.changed.flushSome(out)
	}
	return err
}

// Merge adds the sums of a PreAggregator.
func (r *running) Merge(b *batch.Batch, out operator.Collector) error {
	defer b.Release()
	rows, from := r.all.Of(b), aggfunc.PartialColumns(b)
	r.slots = r.keys.Slots(b.Hashes, b.Keys, rows, r.slots)
	many := r.changed.note(r.slots)
	rows, slots, err := r.aggs.MergePartials(b, r.keys.Cols, r.slots, from, rows, out)
	if err != nil {
		return err
	}
	n := r.keys.Cols[r.rows].Ints
	for k, s := range slots {
		n[s] += from[len(from)-1].Ints[rows[k]]
	}
	if many {
		_, err = r.changed.flushSome(out)
	}
	return err
}

// FlushEarly implements EarlyFlusher.
func (r *running) FlushEarly(out operator.Collector) error {
	r.aggs.Flush()
	return r.changed.flush(out)
}

// FlushSome implements Flusher.
func (r *running) FlushSome(out operator.Collector) (more bool, err error) {
	r.aggs.FlushSome()
	return r.changed.prepare(out)
}

// Flush implements Flusher.
func (r *running) Flush(out operator.Collector) error {
	r.aggs.Flush()
	return r.changed.flush(out)
}

// delete deletes the state of a key.
func (r *running) delete(slot uint32) {
	r.keys.Delete(slot)
	for _, e := range r.values {
		for x := range e.Of(slot) {
			e.Delete(x)
		}
	}
}

// SetRoundSize sets the number of changed keys in a round. Tests use small rounds.
func (r *running) SetRoundSize(keys int) { r.changed.held.Size = keys }
