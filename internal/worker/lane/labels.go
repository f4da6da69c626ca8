package lane

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// labelFinder finds the enum labels in a view's rows that were added after the view was planned. The
// manifest lists them, because clients reject a value that the catalog lacks.
type labelFinder struct {
	schema  *arrow.Schema
	columns []int              // those with enums
	known   map[[2]string]bool // by name of the enum, and physical value
	all     operator.Selection
}

// newLabelFinder returns nil if no column has an enum.
func newLabelFinder(schema *arrow.Schema) *labelFinder {
	f := &labelFinder{schema: schema, known: map[[2]string]bool{}}
	for c, field := range schema.Fields() {
		if types.Contains(field.Type, types.IsEnum) {
			f.columns = append(f.columns, c)
		}
	}
	if f.columns == nil {
		return nil
	}
	return f
}

// appendNew appends the added labels that no earlier batch has had.
func (f *labelFinder) appendNew(found []*pb.EnumLabel, b *batch.Batch) []*pb.EnumLabel {
	for _, c := range f.columns {
		t, column := f.schema.Field(c).Type, vector.Of(b.Cols[c])
		for _, row := range f.all.Of(b) {
			if !column.IsNull(int(row)) {
				found = f.appendFrom(found, t, column.Value(int(row)))
			}
		}
	}
	return found
}

func (f *labelFinder) appendFrom(found []*pb.EnumLabel, t arrow.DataType, v types.Value) []*pb.EnumLabel {
	if types.IsNested(t) {
		for e := range types.Elements(t, v.Bytes) {
			if !e.Null {
				found = f.appendFrom(found, e.Type, e.Value)
			}
		}
	}
	name := types.ForeignName(t)
	if !types.IsEnum(t) || f.known[[2]string{name, v.Bytes}] {
		return found
	}
	value := []byte(v.Bytes) // the batch owns the original
	f.known[[2]string{name, string(value)}] = true
	if _, planned := types.Parse(t, types.Format(t, v)); planned {
		return found
	}
	return append(found, &pb.EnumLabel{Type: name, Value: value})
}
