package batch

import (
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/vector"
)

// FromRecord returns a batch that retains the columns of rec, which must have canonical types.
func FromRecord(rec arrow.RecordBatch) *Batch {
	cols := make([]arrow.Array, rec.NumCols())
	for i := range cols {
		cols[i] = rec.Column(i)
		cols[i].Retain()
	}
	return New(rec.Schema(), cols, int(rec.NumRows()), nil)
}

// ToRecord returns the columns of a compact batch as a record batch, which the caller must release.
// It does not consume b.
func ToRecord(b *Batch) arrow.RecordBatch {
	return array.NewRecordBatch(b.Schema, b.Cols, int64(b.N))
}

// SchemaOf returns s with dictionary types for the columns that are dictionary-encoded.
func SchemaOf(s *arrow.Schema, cols []arrow.Array) *arrow.Schema {
	var fields []arrow.Field
	for i, c := range cols {
		if c.DataType().ID() != arrow.DICTIONARY {
			continue
		}
		if fields == nil {
			fields = s.Fields()
		}
		fields[i].Type = c.DataType()
	}
	if fields == nil {
		return s
	}
	meta := s.Metadata()
	return arrow.NewSchema(fields, &meta)
}

// Compact copies the selected rows into a batch without a selection vector. It consumes b.
func Compact(b *Batch) *Batch {
	if b.Sel == nil {
		return b
	}
	return Permute(b, b.Sel)
}

// Permute is like Compact for the given rows of b, which may be in any order. It consumes b.
func Permute(b *Batch, rows []int32) *Batch {
	defer b.Release()
	cols := make([]arrow.Array, len(b.Cols))
	for i, c := range b.Cols {
		cols[i] = Take(c, rows)
	}
	d := New(b.Schema, cols, len(rows), nil)
	d.Rows = b.Rows.Take(rows)
	return d
}

// Int64s returns the values of a column of 8-byte integers or timestamps, without copying them.
func Int64s(c arrow.Array) []int64 { return vector.Values[int64](c.Data()) }
