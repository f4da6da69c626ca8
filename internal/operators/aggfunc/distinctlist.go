package aggfunc

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// distinctList implements DISTINCT with the values themselves as the accumulator. The inner
// aggregate runs over the sorted, distinct values for each result. There are two uses:
//
//   - Windows, because sessions can merge.
//   - Equal values that are written differently. The row that retracts 1 month from a set may be
//     the equal 30 days, which a running sum could not subtract. The same goes for 1.0 and 1.00.
type distinctList struct {
	rowstore.KeyEncoder
	set    bool      // there are no retractions, so identical values are kept once
	inner  aggregate // reads a single-column batch
	schema *arrow.Schema
}

func newDistinctList(c call, keys rowstore.KeyEncoder) (_ *distinctList, err error) {
	d := &distinctList{KeyEncoder: keys, set: !c.Changelog, schema: arrow.NewSchema(keys.Fields, nil)}
	c.in, c.col, c.Context = d.schema, 0, Context{InWindow: true}
	d.inner, err = c.build(c)
	return d, err
}

func (d *distinctList) decode(encoded string) accumulator {
	return decodeList(encoded, d.set).orderedBy(&d.KeyEncoder)
}

func (d *distinctList) add(to accumulator, row int32, sign int64) {
	l, v := to.(*valueList), d.Of(row)
	if _, ok := l.seen[string(v)]; !ok { // does not allocate
		l.apply(v, sign)
	}
}

func (d *distinctList) result(of accumulator, out *batch.Builder, col int) {
	if _, ok := d.inner.(*count); ok { // it is a set of key forms
		out.AppendInt(col, int64(len(of.(*valueList).values)))
		return
	}
	if acc, fits := d.aggregate(of); fits {
		d.inner.emit(acc, 0, out, col)
	} else {
		out.AppendNull(col)
	}
}

func (d *distinctList) sums() bool {
	return implement[checked](d.inner) || overflowingOf(d.inner) != nil
}

func (d *distinctList) overflows(of accumulator) bool {
	_, fits := d.aggregate(of)
	return !fits
}

// aggregate runs the inner aggregate over the distinct values, and returns its accumulators.
func (d *distinctList) aggregate(of accumulator) (acc []objstate.Column, fits bool) {
	all := of.(*valueList).all()
	if d.Verbatim {
		all = slices.CompactFunc(slices.Clone(all), func(a, b string) bool { return d.CompareValues(a, b) == 0 })
	}
	b := batch.New(d.schema, []arrow.Array{d.Last(all)}, len(all), nil)
	defer b.Release()
	for _, f := range d.inner.accumulators() {
		acc = append(acc, objstate.OneSlot(f))
	}
	d.inner.Bind(b)
	d.inner.update(acc, operator.Iota(len(all)), make([]uint32, len(all)))
	if c, ok := d.inner.(checked); ok {
		return acc, c.inRange()
	}
	o := overflowingOf(d.inner)
	return acc, o == nil || !o.overflows(acc, 0)
}
