package aggfunc

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/plan"
)

// distinctInFrames is an aggregate with distinct over frames of rows. It passes the first row with each value of a frame
// on to the same aggregate without distinct, in the order of the values. A batch has one update, in which the rows of a
// frame are together.
type distinctInFrames struct {
	Aggregate
	col     int
	ordered bool // the order of rows matters, for rounding or because a sum may overflow on the way
	encoder *rowkey.Encoder
	codes   rowkey.Column
	byValue []int32  // rows of the batch in the order of their values
	ranks   []uint32 // by row: the place of its value among those of the batch
	last    []uint32 // by value: the last frame with it, plus one
	rows    []int32  // of the update
	slots   []uint32
}

func newDistinctInFrames(a plan.Agg, in *arrow.Schema) (Aggregate, error) {
	d := &distinctInFrames{col: in.FieldIndices(a.Column)[0]}
	var err error
	if d.encoder, err = rowkey.NewEncoder([]arrow.Field{in.Field(d.col)}); err != nil {
		return nil, err
	}
	a.Distinct = false
	d.Aggregate, err = NewAggregate(a, in, Context{InWindow: true})
	_, counts := d.Aggregate.(*CountAgg)
	d.ordered = !counts
	return d, err
}

func (d *distinctInFrames) Bind(b *batch.Batch) {
	d.Aggregate.Bind(b)
	d.encoder.Encode(b.Cols[d.col:d.col+1], b.N, &d.codes)
	d.byValue = d.byValue[:0]
	for row := range int32(b.N) {
		d.byValue = append(d.byValue, row)
	}
	compare := func(x, y int32) int { return bytes.Compare(d.codes.At(int(x)), d.codes.At(int(y))) }
	slices.SortFunc(d.byValue, compare)
	d.ranks, d.last = slices.Grow(d.ranks[:0], b.N)[:b.N], d.last[:0]
	for k, row := range d.byValue {
		if k == 0 || compare(d.byValue[k-1], row) != 0 {
			d.last = append(d.last, 0)
		}
		d.ranks[row] = uint32(len(d.last) - 1)
	}
}

func (d *distinctInFrames) Update(acc []objstate.Column, rows []int32, slots []uint32) {
	d.rows, d.slots = d.rows[:0], d.slots[:0]
	for k, row := range rows {
		if last := &d.last[d.ranks[row]]; *last != slots[k]+1 {
			*last = slots[k] + 1
			d.rows, d.slots = append(d.rows, row), append(d.slots, slots[k])
		}
	}
	if d.ordered {
		d.eachFrame(func(rows []int32, _ []uint32) {
			slices.SortFunc(rows, func(x, y int32) int { return cmp.Compare(d.ranks[x], d.ranks[y]) })
		})
	}
	d.Aggregate.Update(acc, d.rows, d.slots)
	c, ok := d.Aggregate.(Checked)
	if !ok || c.inRange() {
		return
	}
	c.Revert(acc, d.rows, d.slots)
	d.eachFrame(func(rows []int32, slots []uint32) {
		if c.Update(acc, rows, slots); !c.inRange() { // the result is null
			c.Revert(acc, rows, slots)
		}
	})
}

// eachFrame calls f for the rows of each frame of the update.
func (d *distinctInFrames) eachFrame(f func(rows []int32, slots []uint32)) {
	for from, to := 0, 0; from < len(d.slots); from = to {
		for to = from + 1; to < len(d.slots) && d.slots[to] == d.slots[from]; to++ {
		}
		f(d.rows[from:to], d.slots[from:to])
	}
}
