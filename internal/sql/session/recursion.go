package session

import (
	"context"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/sql/binder"
)

// computeFunc runs a query once, as execution.compute does.
type computeFunc func(context.Context, *binder.Binder, binder.Relation, func(arrow.RecordBatch) error) error

// recurse fills the result of a recursive query by semi-naive evaluation: each iteration reads only
// the rows that the previous one has added.
//
// This needs no operator for loops, but each iteration reads its other inputs again.
func recurse(ctx context.Context, b *binder.Binder, r binder.Recursion, compute computeFunc) error {
	var seen *rowSet
	if r.Distinct {
		encoder, err := rowkey.NewEncoder(r.Result.Schema.Fields())
		if err != nil {
			return err
		}
		seen = &rowSet{encoder, map[string]bool{}}
	}
	for term := r.Initial; ; term = r.Step {
		var added []arrow.RecordBatch
		err := compute(ctx, b, term, func(rec arrow.RecordBatch) error {
			rows, keyBytes := seen.add(rec)
			if len(rows) == 0 {
				return nil
			}
			columns := make([]arrow.Array, rec.NumCols())
			for i, c := range rec.Columns() {
				columns[i] = batch.Take(c, rows)
			}
			added = append(added, array.NewRecordBatch(r.Result.Schema, columns, int64(len(rows))))
			b.SpendBytes(batch.Bytes(columns) + keyBytes)
			return nil
		})
		if err != nil || added == nil {
			return err
		}
		r.Working.Batches, r.Result.Batches = added, append(r.Result.Batches, added...)
	}
}

// rowSet removes duplicates. To a nil set, each row is new.
type rowSet struct {
	encoder *rowkey.Encoder
	keys    map[string]bool
}

// add returns the indices of the new rows, and the memory that they take in the set.
func (s *rowSet) add(rec arrow.RecordBatch) (rows []int32, bytes int64) {
	if s == nil {
		return operator.Iota(int(rec.NumRows())), 0
	}
	var keys rowkey.Column
	s.encoder.Encode(rec.Columns(), int(rec.NumRows()), &keys)
	for i := range int(rec.NumRows()) {
		if key := string(keys.At(i)); !s.keys[key] {
			s.keys[key] = true
			rows = append(rows, int32(i))
			bytes += int64(len(key)) + entryBytes
		}
	}
	return rows, bytes
}
