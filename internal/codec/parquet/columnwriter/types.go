package columnwriter

import (
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"
)

// newEncoder returns the encoder for a type, or nil if it is unsupported.
func newEncoder(t arrow.DataType) encoder {
	switch t := t.(type) {
	case *arrow.Int64Type, *arrow.Time64Type:
		return &numberEncoder[int64, int64]{}
	case *arrow.TimestampType:
		if t.Unit == arrow.Microsecond || t.Unit == arrow.Millisecond { // other units need conversion
			return &numberEncoder[int64, int64]{}
		}
	case *arrow.Uint64Type:
		return &numberEncoder[uint64, uint64]{}
	case *arrow.Float64Type:
		return &numberEncoder[float64, float64]{}
	case *arrow.Int32Type, *arrow.Date32Type:
		return &numberEncoder[int32, int32]{}
	case *arrow.Uint32Type:
		return &numberEncoder[uint32, uint32]{}
	case *arrow.Float32Type:
		return &numberEncoder[float32, float32]{}
	case *arrow.Int16Type:
		return &numberEncoder[int16, int32]{}
	case *arrow.Uint16Type:
		return &numberEncoder[uint16, uint32]{}
	case *arrow.Int8Type:
		return &numberEncoder[int8, int32]{}
	case *arrow.Uint8Type:
		return &numberEncoder[uint8, uint32]{}
	case *arrow.NullType:
		return nullEncoder{}
	case *arrow.BooleanType:
		return &boolEncoder{}
	case *arrow.StringType, *arrow.BinaryType:
		return &stringEncoder{}
	case *arrow.FixedSizeBinaryType:
		if t.ByteWidth > 0 {
			return &fixedBinaryEncoder{size: t.ByteWidth}
		}
	case *arrow.Decimal128Type:
		return &decimalEncoder{size: int(pqarrow.DecimalSize(t.Precision))}
	}
	return nil
}
