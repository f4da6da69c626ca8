package objstate

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/objstate/segment"
)

// packedColumn is the memtable column that holds packed rows.
var packedColumn = arrow.Field{Name: ":packed", Type: arrow.BinaryTypes.Binary}

// Columns returns the schema of the memtable, which differs from Schema if rows are packed.
func (s Spec) Columns() segment.Schema {
	if s.Packed == 0 {
		return s.Schema
	}
	return append(s.Schema[:s.Packed:s.Packed], packedColumn)
}

// packing returns the layout of the packed columns, or nil if there are none.
func (s Spec) packing() *segment.Packing {
	if s.Packed == 0 {
		return nil
	}
	return segment.NewPacking(s.Schema[s.Packed:])
}

// newTableOf returns an empty table with the columns of a spec.
func newTableOf(s Spec) *Table {
	t := newTable(s.Columns())
	t.packing = s.packing()
	return t
}
