package types

import (
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/decimal"
)

// The Arrow types of the most common table entries.
var (
	Boolean = arrow.FixedWidthTypes.Boolean
	Int16   = arrow.PrimitiveTypes.Int16
	Int32   = arrow.PrimitiveTypes.Int32
	Int64   = arrow.PrimitiveTypes.Int64
	Float64 = arrow.PrimitiveTypes.Float64
	String  = arrow.BinaryTypes.String
	Binary  = arrow.BinaryTypes.Binary
	Date    = arrow.FixedWidthTypes.Date32   // days since 1970
	Time    = arrow.FixedWidthTypes.Time64us // microseconds since midnight

	// Timestamp is a local time, in microseconds since 1970 on an unnamed clock. TimestampTZ is an instant.
	Timestamp   = &arrow.TimestampType{Unit: arrow.Microsecond}
	TimestampTZ = &arrow.TimestampType{Unit: arrow.Microsecond, TimeZone: "UTC"}
)

// Value is a non-null scalar. Only the field for the layout of its type is meaningful.
type Value struct {
	Int     int64 // for Int and Uint; 0 or 1 for Bool
	Float   float64
	Decimal decimal.Num
	Bytes   string
}

// MicrosPerDay converts between dates and timestamps.
const MicrosPerDay = 24 * 3600 * 1_000_000

// bytesOf and bytesValue convert without copying.
func bytesOf(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }

func bytesValue(b []byte) Value { return Value{Bytes: unsafe.String(unsafe.SliceData(b), len(b))} }
