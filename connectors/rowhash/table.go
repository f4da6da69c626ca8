package rowhash

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
)

// Table describes the columns that are compared.
type Table struct {
	Columns []arrow.Field
	Key     []int // indexes Columns; empty if rows may be duplicates
}

// NewTable returns the table for the recorded schema and the key of a mirrored table.
//
// It omits connectors.RowID, which the server lacks. Enums become text, since either side may have
// a label that the schema lacks.
func NewTable(described *arrow.Schema, key []string) (t Table) {
	for _, f := range described.Fields() {
		if f.Name == connectors.RowID && slices.Contains(key, f.Name) {
			key = nil
			continue
		}
		plain := types.MapLeaves(f.Type, func(leaf arrow.DataType) arrow.DataType {
			if types.IsEnum(leaf) {
				return types.String
			}
			return leaf
		})
		t.Columns = append(t.Columns, arrow.Field{Name: f.Name, Type: plain, Nullable: true})
	}
	for _, name := range key {
		t.Key = append(t.Key, slices.IndexFunc(t.Columns, func(f arrow.Field) bool { return f.Name == name }))
	}
	return t
}

// Schema returns the columns as a schema.
func (t Table) Schema() *arrow.Schema { return arrow.NewSchema(t.Columns, nil) }

// All returns the indices of all columns.
func (t Table) All() []int {
	all := make([]int, len(t.Columns))
	for i := range all {
		all[i] = i
	}
	return all
}

// HasRanges reports whether the key begins with an integer.
func (t Table) HasRanges() bool {
	if len(t.Key) == 0 {
		return false
	}
	typ := t.Leading().Type
	return types.IsInteger(typ) || (typ.ID() == arrow.DECIMAL128 && types.Scale(typ) == 0)
}

// Leading returns the first column of the key, which must exist.
func (t Table) Leading() arrow.Field { return t.Columns[t.Key[0]] }

// Locator returns the columns whose hash selects rows. Without a key, it omits the columns that the
// two sides may spell differently, or an equal row would have two locators.
func (t Table) Locator() (columns []int) {
	if len(t.Key) > 0 {
		return t.Key
	}
	isFloat := func(t arrow.DataType) bool { return types.LayoutOf(t) == types.Float }
	for i, f := range t.Columns {
		hasNestedFloats := types.IsNested(f.Type) && types.Contains(f.Type, isFloat)
		if !hasNestedFloats && !types.Contains(f.Type, types.IsJSON) {
			columns = append(columns, i)
		}
	}
	return columns
}
