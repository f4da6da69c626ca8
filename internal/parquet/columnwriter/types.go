package columnwriter

import (
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"
)

// newValues returns the values of a column, or nil if this package does not support its type.
func newValues(t arrow.DataType) values {
	switch t := t.(type) {
	case *arrow.Int64Type:
		return &numbers[int64, int64]{}
	case *arrow.TimestampType:
		if t.Unit == arrow.Microsecond || t.Unit == arrow.Millisecond { // others would be converted
			return &numbers[int64, int64]{}
		}
	case *arrow.Uint64Type:
		return &numbers[uint64, uint64]{}
	case *arrow.Float64Type:
		return &numbers[float64, float64]{}
	case *arrow.Int32Type, *arrow.Date32Type:
		return &numbers[int32, int32]{}
	case *arrow.Uint32Type:
		return &numbers[uint32, uint32]{}
	case *arrow.Float32Type:
		return &numbers[float32, float32]{}
	case *arrow.Int16Type:
		return &numbers[int16, int32]{}
	case *arrow.Uint16Type:
		return &numbers[uint16, uint32]{}
	case *arrow.Int8Type:
		return &numbers[int8, int32]{}
	case *arrow.Uint8Type:
		return &numbers[uint8, uint32]{}
	case *arrow.NullType:
		return nothing{}
	case *arrow.BooleanType:
		return &booleans{}
	case *arrow.StringType, *arrow.BinaryType:
		return &texts{}
	case *arrow.Decimal128Type:
		return &decimals{size: int(pqarrow.DecimalSize(t.Precision))}
	}
	return nil
}
