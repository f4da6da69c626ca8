package aggfunc

import (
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
//   - Equal values that are written differently, in lists and ordered-set aggregates. For the other
//     aggregates of a group, see distinctSpellings.
type distinctList struct {
	rowstore.KeyEncoder
	set    bool      // there are no retractions, so identical values are kept once
	inner  aggregate // reads a single-column batch
	schema *arrow.Schema

	holdsValues bool     // the inner aggregate keeps all its values in memory
	chunk       []string // scratch for aggregate
}

func newDistinctList(c call, keys rowstore.KeyEncoder) (_ *distinctList, err error) {
	d := &distinctList{KeyEncoder: keys, set: !c.Changelog, schema: arrow.NewSchema(keys.Fields, nil)}
	d.holdsValues = c.list || c.orderedSet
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
	l := of.(*valueList)
	if _, counts := d.inner.(*count); counts && !l.moved { // it is a set of key forms
		out.AppendInt(col, int64(len(l.values)))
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

func (d *distinctList) streamedKeys() *rowstore.KeyEncoder {
	if d.holdsValues {
		return nil
	}
	return &d.KeyEncoder
}

// aggregate runs the inner aggregate over the distinct values, a chunk at a time, and returns its accumulators.
func (d *distinctList) aggregate(of accumulator) (acc []objstate.Column, fits bool) {
	for _, f := range d.inner.accumulators() {
		acc = append(acc, objstate.OneSlot(f))
	}
	const chunkBytes = 256 << 10
	chunk, size, previous := d.chunk[:0], 0, ""
	for v := range of.(*valueList).each {
		if v == previous || (d.Verbatim && previous != "" && d.CompareValues(previous, v) == 0) {
			continue
		}
		if size > chunkBytes {
			if !d.update(acc, chunk) {
				return acc, false
			}
			chunk, size = chunk[:0], 0
		}
		chunk, size, previous = append(chunk, v), size+len(v), v
	}
	fits = d.update(acc, chunk)
	o := overflowingOf(d.inner)
	return acc, fits && (o == nil || !o.overflows(acc, 0))
}

// update adds values to the accumulators of the inner aggregate, and reports whether they are in range. It
// takes over the slice.
func (d *distinctList) update(acc []objstate.Column, values []string) (inRange bool) {
	b := batch.New(d.schema, []arrow.Array{d.Last(values)}, len(values), nil)
	defer b.Release()
	d.inner.Bind(b)
	d.inner.update(acc, operator.Iota(len(values)), make([]uint32, len(values)))
	clear(values) // so that they can be freed
	d.chunk = values
	c, ok := d.inner.(checked)
	return !ok || c.inRange()
}
