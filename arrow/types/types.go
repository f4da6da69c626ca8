package types

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/base"
)

var Timestamp = &arrow.TimestampType{Unit: arrow.Microsecond}

// PlainTypes are the column types without parameters.
var PlainTypes = []arrow.DataType{
	arrow.Null, arrow.FixedWidthTypes.Boolean,
	arrow.PrimitiveTypes.Int8, arrow.PrimitiveTypes.Int16, arrow.PrimitiveTypes.Int32, arrow.PrimitiveTypes.Int64,
	arrow.PrimitiveTypes.Uint8, arrow.PrimitiveTypes.Uint16, arrow.PrimitiveTypes.Uint32, arrow.PrimitiveTypes.Uint64,
	arrow.PrimitiveTypes.Float32, arrow.PrimitiveTypes.Float64, arrow.BinaryTypes.String, arrow.BinaryTypes.Binary,
	arrow.FixedWidthTypes.Date32, Timestamp,
}

// FromArrowName returns the type with the given name, which is Arrow's and the one that checkpoints
// use.
func FromArrowName(name string) (arrow.DataType, error) {
	for _, t := range PlainTypes {
		if t.String() == name {
			return t, nil
		}
	}
	d := &arrow.Decimal128Type{}
	if _, err := fmt.Sscanf(name, "decimal(%d, %d)", &d.Precision, &d.Scale); err == nil && d.String() == name {
		return d, nil
	}
	return nil, base.WithKind(base.Invalid, fmt.Errorf("this version of sabot does not know the type %q", name))
}

var (
	Int64   = arrow.PrimitiveTypes.Int64
	Float64 = arrow.PrimitiveTypes.Float64
)
