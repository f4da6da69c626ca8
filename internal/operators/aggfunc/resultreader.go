package aggfunc

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// IsCheapToRead reports whether the result of aggregate k follows from a few stored values. Lists,
// sketches and the accumulators of user code are large, and take long to decode.
func (g *List) IsCheapToRead(k int) bool {
	return !slices.ContainsFunc(g.aggs[k].accumulators(), func(f arrow.Field) bool {
		return f.Name == objectColumn || f.Name == timedObjectColumn || f.Name == setObjectColumn
	})
}

// ResultReader is like Reader, but computes only some results, from only the columns that they
// need. It is not safe for concurrent use.
type ResultReader struct {
	// Schema lists the columns that the rows must begin with.
	Schema segment.Schema

	shown   []storedAggregate
	failing []failingAggregate // includes aggregates that are not shown
}

type failingAggregate struct {
	storedAggregate
	overflowing
}

// NewResultReader returns a reader of some aggregates of a group aggregation, given their indexes
// in specs.
func NewResultReader(t *operator.StoredTable, specs []plan.Agg, shown []int) (*ResultReader, error) {
	all, err := NewReader(t, specs)
	if err != nil {
		return nil, err
	}
	r := &ResultReader{}
	for k, a := range all.aggs {
		o := overflowingOf(a.emitter)
		if o == nil && !slices.Contains(shown, k) {
			continue
		}
		for j, col := range a.cols {
			a.cols[j], r.Schema = len(r.Schema), append(r.Schema, t.Schema[col])
		}
		if o != nil {
			r.failing = append(r.failing, failingAggregate{a, o})
		}
	}
	for _, k := range shown {
		r.shown = append(r.shown, all.aggs[k])
	}
	return r, nil
}

// Fails reports whether stored row i has no result, as List.Failure does.
func (r *ResultReader) Fails(rows *segment.Rows, i int) bool {
	for k := range r.failing {
		a := &r.failing[k]
		a.load(rows, i)
		if a.overflows(a.acc, 0) {
			return true
		}
	}
	return false
}

// Show appends a result of stored row i to column col. k is an index into the shown aggregates.
func (r *ResultReader) Show(k int, b *batch.Builder, col int, rows *segment.Rows, i int) {
	a := &r.shown[k]
	a.load(rows, i)
	a.emit(a.acc, 0, b, col)
}
