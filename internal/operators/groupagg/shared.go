package groupagg

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// CanShare reports whether the groups of an aggregation can stand for the rows of a view. key lists
// the columns of the aggregation's output by which readers look these rows up.
func CanShare(s *operator.SharedGroups, key []int) bool {
	n := s.Aggregation
	switch {
	case n.Spec.TTL > 0, n.Spec.ClosesAt != "":
		return false // the view keeps the results of groups that have been freed
	case n.Spec.Bounded:
		return false // it has no checkpoints
	case n.Spec.Aggregate.Global:
		return false // a copy of one row costs nothing
	case len(key) != len(n.In[0].Key):
		return false
	}
	for i, column := range key {
		if column != i {
			return false
		}
	}
	aggs, err := groupAggregates(n)
	if err != nil {
		return false // Tables reports the error
	}
	for _, column := range s.Columns {
		if column >= len(key) && !aggs.IsCheapToRead(column-len(key)) {
			return false
		}
	}
	return true
}

// DescribeShared returns pb.Table.Groups for a view.
func DescribeShared(s *operator.SharedGroups) (*pb.SharedGroups, error) {
	tables, err := Kind{}.Tables(s.Aggregation)
	if err != nil {
		return nil, err
	}
	described := &pb.SharedGroups{Table: tables[0]}
	for _, column := range s.Columns {
		described.Columns = append(described.Columns, uint32(column))
	}
	described.Aggregates, err = json.Marshal(s.Aggregation.Spec.Aggregate.Aggs)
	return described, err
}

// SharedGroups is the decoded form of pb.SharedGroups. It is safe for concurrent use.
type SharedGroups struct {
	table   *operator.StoredTable
	key     []arrow.Field
	aggs    []plan.Agg
	columns map[string]int // by column of the view
}

// DecodeShared decodes the result of DescribeShared, given plan.ViewSpec.Columns.
func DecodeShared(described *pb.SharedGroups, columns []string) (s *SharedGroups, err error) {
	s = &SharedGroups{columns: map[string]int{}}
	corrupt := func(err error) error {
		name := described.Table.GetName()
		return base.WithKind(base.Corrupt, fmt.Errorf("decode the shared groups of %q: %w", name, err))
	}
	if described.Table == nil || len(described.Columns) != len(columns) {
		return nil, corrupt(fmt.Errorf("they do not have the columns %q", columns))
	}
	if err := json.Unmarshal(described.Aggregates, &s.aggs); err != nil {
		return nil, corrupt(err)
	}
	if s.table, err = operator.NewStoredTable(described.Table); err != nil {
		return nil, err
	}
	if s.key, err = operator.FieldsOf(described.Table.Key); err != nil {
		return nil, err
	}
	for i, column := range described.Columns {
		if int(column) >= len(s.key)+len(s.aggs) {
			return nil, corrupt(fmt.Errorf("they lack the column %q", columns[i]))
		}
		s.columns[columns[i]] = int(column)
	}
	return s, nil
}

// SharedRows computes some columns of a view from stored groups. It is not safe for concurrent use.
type SharedRows struct {
	schema  segment.Schema // the accumulators that results needs, and then the row count
	results *aggfunc.ResultReader
	shownAt []int // the output column of each aggregate that results shows

	decoder *rowkey.Decoder
	key     keyColumns // its at is nil if no column of the key is read
}

// Rows returns a reader of some columns of the view.
func (s *SharedGroups) Rows(columns []arrow.Field) (r *SharedRows, err error) {
	r = &SharedRows{}
	var shown []int
	for at, f := range columns {
		column := s.columns[f.Name]
		if column >= len(s.key) {
			shown, r.shownAt = append(shown, column-len(s.key)), append(r.shownAt, at)
			continue
		}
		if r.key.at == nil {
			r.key.at = make([][]int, len(s.key))
		}
		r.key.at[column] = append(r.key.at[column], at)
	}
	if r.decoder, err = rowkey.NewDecoder(s.key); err != nil {
		return nil, err
	}
	if r.results, err = aggfunc.NewResultReader(s.table, s.aggs, shown); err != nil {
		return nil, err
	}
	r.schema = slices.Concat(r.results.Schema, groupColumns())
	// Older segments lack the aggregates that an edit has added for a sink.
	for i := range r.schema {
		r.schema[i].Nullable = true
	}
	return r, nil
}

// Schema returns the columns that the other methods read.
func (r *SharedRows) Schema() segment.Schema { return r.schema }

// Copies returns 1 if the group in stored row i has a result, and otherwise 0.
func (r *SharedRows) Copies(rows *segment.Rows, i int) int64 {
	if rows.Cols[len(r.schema)-1].Ints[i] <= 0 || r.results.Fails(rows, i) {
		return 0
	}
	return 1
}

// Append appends the result of the group in stored row i to b, starting at column col.
func (r *SharedRows) Append(b *batch.Builder, col int, rows *segment.Rows, i int) error {
	for k, at := range r.shownAt {
		r.results.Show(k, b, col+at, rows, i)
	}
	if r.key.at == nil {
		return nil
	}
	const hashBytes = 4
	r.key.out, r.key.first = b, col
	return r.decoder.AppendTo(rows.Key(i)[hashBytes:], &r.key)
}
