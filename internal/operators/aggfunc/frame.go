package aggfunc

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// distinctInFrames implements DISTINCT over OVER frames, without state. It ranks the batch's values
// once, and passes the first row of each rank in each frame to the inner aggregate. A batch must
// have a single update, in which the rows of each frame are contiguous.
type distinctInFrames struct {
	aggregate
	ordered bool // sort by value, so that rounding and overflow match distinctInWindow
	keys    rowstore.KeyEncoder
	encoded [][]byte // each row's key; nil for null
	byValue []int32  // the batch's rows, sorted by value
	ranks   []uint32 // dense rank of each row's value
	last    []uint32 // for each rank, the last frame that contained it, plus one
	rows    []int32  // the deduplicated update
	slots   []uint32
}

func (d *distinctInFrames) Bind(b *batch.Batch) {
	d.aggregate.Bind(b)
	d.keys.Bind(b)
	d.byValue, d.encoded = d.byValue[:0], d.encoded[:0]
	for row := range int32(b.N) {
		d.byValue, d.encoded = append(d.byValue, row), append(d.encoded, d.keys.Of(row))
	}
	compare := func(x, y int32) int { return bytes.Compare(d.encoded[x], d.encoded[y]) }
	slices.SortFunc(d.byValue, compare)
	d.ranks, d.last = slices.Grow(d.ranks[:0], b.N)[:b.N], d.last[:0]
	for k, row := range d.byValue {
		if k == 0 || compare(d.byValue[k-1], row) != 0 {
			d.last = append(d.last, 0)
		}
		d.ranks[row] = uint32(len(d.last) - 1)
	}
}

func (d *distinctInFrames) update(acc []objstate.Column, rows []int32, slots []uint32) {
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
	d.aggregate.update(acc, d.rows, d.slots)
	c, ok := d.aggregate.(checked)
	if !ok || c.inRange() {
		return
	}
	// A sum has overflowed. Retry frame by frame to isolate it.
	c.revert(acc, d.rows, d.slots)
	d.eachFrame(func(rows []int32, slots []uint32) {
		if c.update(acc, rows, slots); !c.inRange() { // leave the frame empty, so its result is null
			c.revert(acc, rows, slots)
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
