package operators

import (
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// running aggregates all rows of each key. It emits changes of results when it is flushed, so that a
// key whose rows change often costs one retraction and one new row for each checkpoint.
type running struct {
	forward
	aggs    *aggregates
	keys    *objstate.Keys
	values  []*objstate.Entries // see aggregates.valueTables
	rows    int                 // column of state: the number of the key's rows
	slots   []uint32
	all     selection
	changed *changedGroups
}

func newRunning(n *Node, lane Lane) (Operator, error) {
	aggs, err := groupAggregates(n)
	if err != nil {
		return nil, err
	}
	aggs.store = lane.Store
	r := &running{aggs: aggs, keys: lane.Store.Keys(), rows: len(aggs.schema)}
	schema := append(slices.Clone(aggs.schema), groupColumns()...)
	r.keys.Values(objstate.Spec{Name: n.Spec.Name, Schema: schema})
	for _, v := range aggs.valueTables() {
		e := r.keys.Entries(objstate.Spec{Name: n.Spec.Name + "." + v.part, Schema: v.schema})
		v.open(e)
		r.values = append(r.values, e)
	}
	for _, d := range aggs.values {
		if d.sets != nil {
			r.keys.KeepBeside(d.sets)
		}
	}
	r.changed, err = newChangedGroups(n, r)
	if err == nil && n.Spec.Aggregate.Global {
		return newGlobalAggregate(r, lane.Store), nil
	}
	return r, err
}

// groupColumns returns the columns of a group besides its accumulators.
func groupColumns() segment.Schema { return segment.Schema{{Name: rowsColumn, Type: int64Type}} }

// TakesDictionaries implements TakesDictionaries.
func (r *running) TakesDictionaries(int) (takes, passes bool) {
	return r.aggs.takesDictionaries(), false
}

// Batch implements Operator.
func (r *running) Batch(_ int, b *batch.Batch, out Collector) error {
	if areSums(b) {
		return r.merge(b, out)
	}
	b, err := r.aggs.bind(b, out)
	defer b.Release()
	if err != nil {
		return err
	}
	rows := r.all.of(b)
	r.slots = r.keys.Slots(b.Hashes, b.Keys, rows, r.slots)
	changing := r.slots
	if areEqual(changing) {
		changing = changing[:1]
	}
	many := r.changed.note(changing)
	rows, slots, err := r.aggs.update(b, r.keys.Cols, rows, r.slots, out)
	if err != nil {
		return err
	}
	switch n := r.keys.Cols[r.rows].Ints; {
	case b.Signs != nil:
		for k, s := range slots {
			n[s] += int64(b.Signs[rows[k]])
		}
	case areEqual(slots):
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

// merge adds the sums of a PreAggregator.
func (r *running) merge(b *batch.Batch, out Collector) error {
	defer b.Release()
	rows, from := r.all.of(b), columnsOfSums(b)
	r.slots = r.keys.Slots(b.Hashes, b.Keys, rows, r.slots)
	many := r.changed.note(r.slots)
	rows, slots, err := r.aggs.mergeSums(b, r.keys.Cols, r.slots, from, rows, out)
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
func (r *running) FlushEarly(out Collector) error {
	r.aggs.flush()
	return r.changed.flush(out)
}

// FlushSome implements Flusher.
func (r *running) FlushSome(out Collector) (more bool, err error) {
	r.aggs.flushSome()
	return r.changed.prepare(out)
}

// Flush implements Flusher.
func (r *running) Flush(out Collector) error {
	r.aggs.flush()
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
