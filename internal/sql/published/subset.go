package published

import (
	"context"
	"iter"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/view"
)

// Subset describes the rows of a view that a subscription needs. The subscription's query applies
// the same conditions, so it may get other rows too.
type Subset struct {
	View   string
	demand algebra.Demand // has no limit
	filter *rowFilter     // nil until it is needed
}

// NewSubset returns the rows of a view that satisfy the conditions of a demand.
func NewSubset(name string, d algebra.Demand) *Subset {
	return &Subset{View: name, demand: algebra.Demand{Conditions: d.Conditions, UsesIndexes: d.UsesIndexes}}
}

// Add extends the subset with the rows of another scan.
func (s *Subset) Add(d algebra.Demand) {
	if len(s.demand.Conditions) == 0 || len(d.Conditions) == 0 {
		s.demand.Conditions = nil
		return
	}
	s.demand.Conditions = []plan.Expr{algebra.And(s.demand.Conditions).Or(algebra.And(d.Conditions))}
}

// CanFind reports whether the key of a view, or equalities in an index, locate the rows.
func (s *Subset) CanFind(v *view.Materialized) bool {
	planned := source{view: v, demand: s.demand}.planned()
	return planned.keys != nil || (planned.scan != nil && planned.scan.rank().equalities > 0)
}

// Advise names the index that would locate the rows, if the view is large.
func (s *Subset) Advise(v *view.Materialized, advise Advisor) {
	source{view: v, demand: s.demand, advise: advise}.adviseIndex()
}

// Read returns some columns of the rows.
func (s *Subset) Read(ctx context.Context, v *view.Materialized, columns []string) iter.Seq2[arrow.RecordBatch, error] {
	return source{view: v, demand: s.demand}.planned().read(ctx, columns)
}

// Select removes the other rows from a batch, and from its signs unless they are nil.
// All batches must have the same columns.
func (s *Subset) Select(rows arrow.RecordBatch, signs []int8) (_ arrow.RecordBatch, kept []int8) {
	if s.filter == nil {
		s.filter = &rowFilter{conditions: s.demand.Conditions, limit: kernel.AtMost(maxFilterBytes)}
	}
	passing, err := s.filter.passing(rows)
	if err != nil { // The query's own filter reports it.
		return rows, signs
	}
	if len(passing) == 0 {
		return rows.NewSlice(0, 0), nil
	}
	for i := 0; signs != nil && i < len(passing); i++ {
		kept = append(kept, signs[passing[i]])
	}
	return take(rows, passing), kept
}

// equalities returns the columns that the conditions limit to constants, and the possible keys of
// these columns. Without such columns, the only key is the empty string.
func (s *Subset) equalities(v *view.Materialized) (columns []int, keys []string) {
	var fields []arrow.Field
	all := plan.Expr{Op: plan.OpAnd, Args: s.demand.Conditions}
	for i, f := range v.Schema.Fields() {
		if valuesOf(all, f) != nil {
			columns = append(columns, i)
			fields = append(fields, f)
		}
	}
	if fields != nil {
		if values := keysOf(s.demand.Conditions, nil, fields); values != nil {
			if keys, err := encodeKeys(fields, values); err == nil {
				return columns, keys
			}
		}
	}
	return nil, []string{""}
}

func encodeKeys(fields []arrow.Field, values []arrow.Array) ([]string, error) {
	encoder, err := rowkey.NewEncoder(fields)
	if err != nil {
		return nil, err
	}
	var encoded rowkey.Column
	keys := make([]string, values[0].Len())
	encoder.Encode(values, len(keys), &encoded)
	for i := range keys {
		keys[i] = string(encoded.At(i))
	}
	return keys, nil
}

func take(rows arrow.RecordBatch, sel []int32) arrow.RecordBatch {
	if len(sel) == int(rows.NumRows()) {
		return rows
	}
	columns := make([]arrow.Array, rows.NumCols())
	for i, column := range rows.Columns() {
		columns[i] = batch.Take(column, sel)
	}
	return array.NewRecordBatch(rows.Schema(), columns, int64(len(sel)))
}
