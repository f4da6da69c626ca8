package operator

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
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

// Contains reports whether every value of from is a value of to, with the same encoding and order.
// State that is sorted by one collation is thus never reused with another.
func Contains(from, to arrow.DataType) bool {
	a, b := types.Describe(from), types.Describe(to)
	switch {
	case types.IsEnum(from): // stored values have the text and the position of their label
		return arrow.TypeEqual(from, to) && !slices.ContainsFunc(types.Labels(from), func(l types.Label) bool {
			return !slices.Contains(types.Labels(to), l)
		})
	case types.IsNested(from):
		return arrow.TypeEqual(from, to) && slices.EqualFunc(types.Children(from), types.Children(to), Contains)
	case rowkey.IsPlainText(from) && rowkey.IsPlainText(to):
		return types.Collation(from) == types.Collation(to)
	case !a.Numeric || !b.Numeric || a.Layout != b.Layout:
		return arrow.TypeEqual(from, to)
	case a.Layout == types.Decimal, a.Layout == types.Bytes:
		return containsExact(from, to)
	}
	return a.Width <= b.Width
}

// containsExact is Contains for two decimals or two Numeric types.
func containsExact(from, to arrow.DataType) bool {
	p, q := types.Precision(from), types.Precision(to)
	s, t := types.MaxScale(from), types.MaxScale(to)
	if p > 0 || q > 0 { // only a type with a declared scale keeps trailing zeros in its keys
		return s == t && p > 0 && p <= q
	}
	return t == types.AnyScale || (s != types.AnyScale && s <= t)
}

// ContainsNamed is Contains for the names of two types, as tables and plans store them.
func ContainsNamed(from, to string) bool {
	a, errFrom := types.FromArrowName(from)
	b, errTo := types.FromArrowName(to)
	return from == to || (errFrom == nil && errTo == nil && Contains(a, b))
}
