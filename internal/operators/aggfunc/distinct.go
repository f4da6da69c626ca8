package aggfunc

import (
	"math/bits"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
)

// newDistinct returns the implementation of a call with DISTINCT. This is a decorator: an aggregate
// that deduplicates the input of the plain function. It exposes none of the function's algebraic
// properties, because deduplicated partial results cannot be combined.
func newDistinct(c call) (aggregate, error) {
	keys, err := rowstore.NewKeyEncoder(c.in, false, c.col)
	if err != nil {
		return nil, err
	}
	keys.Verbatim = dependsOnSpelling(c.Func, c.argType())
	c.Timed = false // a distinct value has no single event time
	// A frame that only grows sorts its floats like a window, so that both round alike.
	inFrames := c.InFrames && (c.Changelog || !c.rounding())
	if keys.Verbatim && !c.InWindow && !c.list && !c.orderedSet {
		return newDistinctSpellings(c, keys)
	}
	if keys.Verbatim || (c.InWindow && !inFrames) {
		d, err := newDistinctList(c, keys)
		return &objectAgg{f: d, set: keys.Verbatim && d.set}, err
	}
	inner, err := c.build(c)
	if inFrames {
		return &distinctInFrames{inner: inner, keys: keys}, err
	}
	return &distinctInGroup{aggregate: inner}, err
}

// dependsOnSpelling reports whether it matters to a DISTINCT aggregate which of the equal values it gets.
func dependsOnSpelling(f plan.AggFunc, argument arrow.DataType) bool {
	return f != plan.CountAgg && types.HasKeyForm(argument)
}

// distinctInGroup implements DISTINCT in group aggregation. The inner aggregate sees only the rows
// that add a new value to a group, or retract the last occurrence of a value.
type distinctInGroup struct {
	aggregate
	dedup *deduplicator // nil in a Reader
	bit   int           // index of the aggregate's filter in dedup
	first bool          // the first aggregate that uses dedup runs it for all others
}

func (a *distinctInGroup) Bind(b *batch.Batch) {
	if a.first {
		a.dedup.bind(b)
	}
	a.aggregate.Bind(b)
}

func (a *distinctInGroup) update(acc []objstate.Column, rows []int32, slots []uint32) {
	if a.first {
		a.dedup.update(rows, slots)
	}
	out := a.dedup.output[a.bit]
	a.aggregate.update(acc, out.rows, out.slots)
}

func (a *distinctInGroup) overflowing() overflowing { return overflowingOf(a.aggregate) }

func (a *distinctInGroup) emitAll(acc []objstate.Column, slots []uint32, out *batch.Builder, col int) {
	emitAll(a.aggregate, acc, slots, out, col)
}

// deduplicator tracks the distinct values of one column for all aggregates over that column. As in
// Flink, each value is stored once, with a bit or a count for each of the aggregates' filters.
type deduplicator struct {
	col     int
	name    string // see plan.DistinctSlot
	set     valueSet
	table   *objstate.Entries // of set
	filters []*filter         // by bit
	used    uint64            // the bits that have an aggregate
	user    int               // index of the first aggregate
	prev    *deduplicator     // is bound just before this one; may be nil

	values  arrow.Array // the bound column
	masks   []uint64    // see filterMasks
	input   selection   // scratch for update
	changes []setChange
	output  []selection // for each filter, the rows that changed the set in the last update
}

// attach makes d the deduplicator of a, which has the given bit and the filter f.
func (d *deduplicator) attach(a *distinctInGroup, bit int, f *filter) {
	a.dedup, a.bit, a.first = d, bit, d.used == 0
	d.filters[bit] = f
	d.used |= 1 << bit
}

func (d *deduplicator) open(store *objstate.Store, keys *objstate.Keys, spec objstate.Spec) {
	d.table = keys.Entries(spec)
	d.set.open(store, keys, d.table, len(d.filters))
}

func (d *deduplicator) bind(b *batch.Batch) {
	d.set.Bind(b)
	d.values = b.Cols[d.col]
	if d.prev != nil && slices.Equal(d.filters, d.prev.filters) {
		d.masks = d.prev.masks
		return
	}
	d.masks = filterMasks(d.filters, b.N, d.masks)
}

// update applies rows to the value sets of their groups, and fills d.output.
func (d *deduplicator) update(rows []int32, slots []uint32) {
	for i := range d.output {
		d.output[i].reset()
	}
	// Nulls, and rows that pass no filter, must not enter the set.
	if nulls := d.values.NullN() > 0; nulls || !slices.Contains(d.filters, nil) {
		d.input.reset()
		for k, row := range rows {
			if d.masks[row] != 0 && (!nulls || d.values.IsValid(int(row))) {
				d.input.add(row, slots[k])
			}
		}
		rows, slots = d.input.rows, d.input.slots
	}
	if len(rows) == 0 {
		return
	}
	d.changes = d.set.apply(rows, slots, d.masks, d.changes[:0])
	for _, c := range d.changes {
		for flags := c.flags; flags != 0; flags &= flags - 1 {
			d.output[bits.TrailingZeros64(flags)].add(rows[c.k], slots[c.k])
		}
	}
}
