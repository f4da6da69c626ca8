package text

import (
	"encoding/base64"
	"encoding/json"
	"math"
	"strconv"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/types"
)

// Formatter appends the value at an index of a column.
type Formatter func(dst []byte, i int) ([]byte, error)

// JSONFormatter returns the function that appends the values of a column as JSON.
func JSONFormatter(c arrow.Array) Formatter {
	values := ofType(c)
	if c.NullN() == 0 {
		return values
	}
	return func(dst []byte, i int) ([]byte, error) {
		if c.IsNull(i) {
			return append(dst, "null"...), nil
		}
		return values(dst, i)
	}
}

func ofType(c arrow.Array) Formatter {
	switch c := c.(type) {
	case *array.String:
		return func(dst []byte, i int) ([]byte, error) { return AppendJSONString(dst, c.Value(i)), nil }
	case *array.Timestamp, *array.Date32, *array.Binary:
		texts := PlainFormatter(c)
		return func(dst []byte, i int) ([]byte, error) {
			dst, err := texts(append(dst, '"'), i)
			return append(dst, '"'), err
		}
	case *array.Float64:
		return func(dst []byte, i int) ([]byte, error) { return AppendFloat(dst, c.Value(i)), nil }
	case *array.Float32:
		return func(dst []byte, i int) ([]byte, error) { return appendFloat(dst, float64(c.Value(i)), 32), nil }
	case *array.Struct:
		return object(c)
	case *array.List:
		return list(c)
	}
	return PlainFormatter(c)
}

// PlainFormatter returns the function that appends the values of a column as plain text: as JSON, but
// without quotes around strings, and with the other floats as NaN, +Inf and -Inf. The values must
// not be null.
func PlainFormatter(c arrow.Array) Formatter {
	switch c := c.(type) {
	case *array.String:
		return func(dst []byte, i int) ([]byte, error) { return append(dst, c.Value(i)...), nil }
	case *array.Binary:
		return func(dst []byte, i int) ([]byte, error) {
			return base64.StdEncoding.AppendEncode(dst, c.Value(i)), nil
		}
	case *array.Boolean:
		return func(dst []byte, i int) ([]byte, error) { return strconv.AppendBool(dst, c.Value(i)), nil }
	case *array.Timestamp:
		return func(dst []byte, i int) ([]byte, error) { return AppendTimestamp(dst, c.Value(i)), nil }
	case *array.Date32:
		return func(dst []byte, i int) ([]byte, error) {
			return types.AppendDate(dst, int64(c.Value(i))), nil
		}
	case *array.Decimal128:
		scale := c.DataType().(*arrow.Decimal128Type).Scale
		return func(dst []byte, i int) ([]byte, error) {
			return append(dst, decimal.Format(c.Value(i), scale)...), nil
		}
	case *array.Float64:
		return func(dst []byte, i int) ([]byte, error) { return appendNumber(dst, c.Value(i), 64), nil }
	case *array.Float32:
		return func(dst []byte, i int) ([]byte, error) {
			return appendNumber(dst, float64(c.Value(i)), 32), nil
		}
	case *array.Int8:
		return signed(c.Int8Values())
	case *array.Int16:
		return signed(c.Int16Values())
	case *array.Int32:
		return signed(c.Int32Values())
	case *array.Int64:
		return signed(c.Int64Values())
	case *array.Uint8:
		return unsigned(c.Uint8Values())
	case *array.Uint16:
		return unsigned(c.Uint16Values())
	case *array.Uint32:
		return unsigned(c.Uint32Values())
	case *array.Uint64:
		return unsigned(c.Uint64Values())
	}
	return func(dst []byte, i int) ([]byte, error) { // types of state, which no job has in its rows
		out, err := json.Marshal(c.GetOneForMarshal(i))
		return append(dst, out...), err
	}
}

func signed[T int8 | int16 | int32 | int64](v []T) Formatter {
	return func(dst []byte, i int) ([]byte, error) { return strconv.AppendInt(dst, int64(v[i]), 10), nil }
}

func unsigned[T uint8 | uint16 | uint32 | uint64](v []T) Formatter {
	return func(dst []byte, i int) ([]byte, error) { return strconv.AppendUint(dst, uint64(v[i]), 10), nil }
}

// object appends a struct with its fields in order.
func object(c *array.Struct) Formatter {
	names := make([][]byte, c.NumField())
	fields := make([]Formatter, c.NumField())
	for f := range fields {
		names[f], _ = json.Marshal(c.DataType().(*arrow.StructType).Field(f).Name) // a string always has a JSON form
		fields[f] = JSONFormatter(c.Field(f))
	}
	return func(dst []byte, i int) ([]byte, error) {
		var err error
		dst = append(dst, '{')
		for f, values := range fields {
			if f > 0 {
				dst = append(dst, ',')
			}
			dst = append(append(dst, names[f]...), ':')
			if dst, err = values(dst, i); err != nil {
				return dst, err
			}
		}
		return append(dst, '}'), nil
	}
}

func list(c *array.List) Formatter {
	values := JSONFormatter(c.ListValues())
	return func(dst []byte, i int) ([]byte, error) {
		var err error
		dst = append(dst, '[')
		from, to := c.ValueOffsets(i)
		for j := from; j < to; j++ {
			if j > from {
				dst = append(dst, ',')
			}
			if dst, err = values(dst, int(j)); err != nil {
				return dst, err
			}
		}
		return append(dst, ']'), nil
	}
}

// AppendFloat appends a number with as many digits as it needs, in the format of encoding/json.
func AppendFloat(dst []byte, v float64) []byte { return appendFloat(dst, v, 64) }

// appendFloat is AppendFloat for a number that has had so many bits.
func appendFloat(dst []byte, v float64, bits int) []byte {
	if math.IsNaN(v) || math.IsInf(v, 0) {
		return append(dst, "null"...)
	}
	return appendNumber(dst, v, bits)
}

// appendNumber writes numbers as people do, and only very large and very small ones with an exponent.
func appendNumber(dst []byte, v float64, bits int) []byte {
	if a := math.Abs(v); a == 0 || a >= 1e-6 && a < 1e21 {
		return strconv.AppendFloat(dst, v, 'f', -1, bits)
	}
	if dst = strconv.AppendFloat(dst, v, 'e', -1, bits); math.IsNaN(v) || math.IsInf(v, 0) {
		return dst
	}
	if n := len(dst); dst[n-4] == 'e' && dst[n-2] == '0' { // e-09
		dst = append(dst[:n-2], dst[n-1])
	}
	return dst
}
