package operator

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// FieldsOf converts the columns of a checkpoint to Arrow fields.
func FieldsOf(columns []*pb.Column) ([]arrow.Field, error) {
	out := make([]arrow.Field, len(columns))
	for i, c := range columns {
		t, err := types.FromArrowName(c.Type)
		if err != nil {
			return nil, fmt.Errorf("column %q: %w", c.Name, err)
		}
		out[i] = arrow.Field{Name: c.Name, Type: t, Nullable: c.Nullable}
	}
	return out, nil
}

// ShapeKey is the metadata key for the Go type of a column whose Arrow type does not determine it.
const ShapeKey = "sabot.shape"

// Shaped returns the field under which a view shows state of Arrow type t and the given Go shape.
func Shaped(name string, t arrow.DataType, shape string) arrow.Field {
	f := arrow.Field{Name: name, Type: t, Nullable: true}
	if shape == "uint64" {
		f.Type = arrow.PrimitiveTypes.Uint64
		return f
	}
	if shape != "" {
		f.Metadata = arrow.NewMetadata([]string{ShapeKey}, []string{shape})
	}
	return f
}
