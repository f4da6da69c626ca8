package join

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// pairFilter implements late materialization. It gathers only the columns that the downstream
// operator's runtime filter reads, and drops the rejected pairs before their other columns are copied.
type pairFilter struct {
	next     operator.RuntimeFilter
	columns  pairColumns
	out      *arrow.Schema
	selected []int32
}

func newPairFilter(next operator.RuntimeFilter, output pairColumns) *pairFilter {
	f := &pairFilter{next: next, out: output.schema}
	for _, i := range next.FilterColumns() {
		f.columns.from = append(f.columns.from, output.from[i])
	}
	return f
}

// apply filters pairs in place. A nil filter keeps them all.
func (f *pairFilter) apply(j *join, pairs []pair) []pair {
	if f == nil || len(pairs) == 0 {
		return pairs
	}
	cols := f.columns.gather(j, pairs)
	defer release(cols)
	b := &batch.Batch{Schema: f.out, Cols: make([]arrow.Array, f.out.NumFields()), N: len(pairs), Rows: j.rowsOf(pairs)}
	for k, i := range f.next.FilterColumns() {
		b.Cols[i] = cols[k]
	}
	f.selected = f.next.Prefilter(b, f.selected[:0])
	for k, row := range f.selected {
		pairs[k] = pairs[row]
	}
	return pairs[:len(f.selected)]
}
