package operator

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// View decodes a state table for queries.
type View struct {
	Subkey []arrow.Field // at most one column, which distinguishes the rows of a key
	Values []arrow.Field // all other columns
	Rows   RowView
}

// RowView converts stored rows to query results.
type RowView interface {
	// ExpiredBefore returns the time up to which periods have expired, or NoTime if none has.
	ExpiredBefore(at Instant) base.Time
	// Live reports whether a stored row, whose key ends in suffix, has not expired.
	Live(suffix []byte, rows *segment.Rows, i int, at Instant) bool
	// Show appends a live row to the columns from col on.
	Show(b *batch.Builder, col int, suffix []byte, rows *segment.Rows, i int, at Instant) error
	// Suffix returns the key-suffix prefix that selects a value of View.Subkey. The value is not
	// null.
	Suffix(more any) []byte
}

// ListView is a RowView whose stored rows may stand for any number of rows.
type ListView interface {
	RowView
	// Len returns the number of rows that Show appends for a stored one.
	Len(rows *segment.Rows, i int) int
}

// Instant holds the times that decide whether a row has expired.
type Instant struct {
	Watermark base.Time // committed watermark of the row's partition
	Last      base.Time // the sources' last watermark, at which TTLs stop advancing when the input ends
	Now       base.Time // processing time
}

// StoredTable is a table of a checkpoint with the types of its columns.
type StoredTable struct {
	*pb.Table
	Schema segment.Schema
}

// NewStoredTable resolves the column types of t. It fails if one is unknown.
func NewStoredTable(t *pb.Table) (*StoredTable, error) {
	schema, err := FieldsOf(t.Columns)
	return &StoredTable{t, schema}, err
}

// ColumnIndex returns the index of a column, or -1.
func (t *StoredTable) ColumnIndex(name string) int {
	return slices.IndexFunc(t.Schema, func(f arrow.Field) bool { return f.Name == name })
}

func IsNull(c *segment.Column, i int) bool { return c.Valid != nil && !c.Valid[i] }

// ShowValue appends row i of a stored column to output column col, which has the same type.
func ShowValue(b *batch.Builder, col int, c *segment.Column, i int) {
	switch {
	case IsNull(c, i):
		b.AppendNull(col)
	case c.Floats != nil:
		b.AppendFloat(col, c.Floats[i])
	case c.Bools != nil:
		b.AppendBool(col, c.Bools[i])
	case c.Offsets != nil:
		b.AppendBytes(col, c.Bytes[c.Offsets[i]:c.Offsets[i+1]])
	default:
		b.AppendInt(col, c.Ints[i])
	}
}
