package avro

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/numeric"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/formats/internal/schemas"
)

// valueWriter compiles a writer for non-null scalars, or for any value as a string.
func valueWriter(s *schema, c arrow.Array) (write, error) {
	mismatch := fmt.Errorf("its type is %s, but the Avro schema has %s", types.Name(c.DataType()), s)
	switch s.kind {
	case null:
		return nil, mismatch
	case str:
		return stringWriter(c), nil
	case boolean:
		if c, ok := c.(*array.Boolean); ok {
			return func(dst []byte, i int) ([]byte, error) {
				if c.Value(i) {
					return append(dst, 1), nil
				}
				return append(dst, 0), nil
			}, nil
		}
	case integer, long:
		if value := longOf(s, c); value != nil {
			return func(dst []byte, i int) ([]byte, error) {
				v, ok := value(i)
				if !ok || (s.kind == integer && v != int64(int32(v))) {
					return dst, fmt.Errorf("%s does not fit %s", c.ValueStr(i), s)
				}
				return binary.AppendVarint(dst, v), nil
			}, nil
		}
	case float:
		if c, ok := c.(*array.Float32); ok {
			return func(dst []byte, i int) ([]byte, error) {
				return binary.LittleEndian.AppendUint32(dst, math.Float32bits(c.Value(i))), nil
			}, nil
		}
	case double:
		if value := doubleOf(c); value != nil {
			return func(dst []byte, i int) ([]byte, error) {
				return binary.LittleEndian.AppendUint64(dst, math.Float64bits(value(i))), nil
			}, nil
		}
	case enum:
		if label := schemas.Labels(c); label != nil {
			return func(dst []byte, i int) ([]byte, error) {
				k := slices.Index(s.symbols, label(i))
				if k < 0 {
					return dst, fmt.Errorf("%q is not a symbol of %s", label(i), s.name)
				}
				return binary.AppendVarint(dst, int64(k)), nil
			}, nil
		}
	case octets, fixed:
		if w := blobWriter(s, c); w != nil {
			return w, nil
		}
	}
	return nil, mismatch
}

// stringWriter formats any column type as a string.
func stringWriter(c arrow.Array) write {
	if c, ok := c.(*array.String); ok {
		return func(dst []byte, i int) ([]byte, error) {
			v := c.Value(i)
			return append(binary.AppendVarint(dst, int64(len(v))), v...), nil
		}
	}
	format := text.PlainFormatter(c)
	var buf []byte
	return func(dst []byte, i int) ([]byte, error) {
		var err error
		buf, err = format(buf[:0], i)
		return append(binary.AppendVarint(dst, int64(len(buf))), buf...), err
	}
}

// longOf returns an accessor that converts to the schema's unit and reports whether the value fits.
// It returns nil if the types are incompatible.
func longOf(s *schema, c arrow.Array) func(i int) (v int64, ok bool) {
	switch c := c.(type) {
	case *array.Timestamp:
		return timeOf(s, c)
	case *array.Time64:
		if s.timeUnit != 0 {
			return func(i int) (int64, bool) { return int64(c.Value(i)) / s.timeUnit, true }
		}
	case *array.Date32:
		if s.logical == "date" {
			return func(i int) (int64, bool) { return int64(c.Value(i)), true }
		}
		return nil
	}
	if s.logical != "" {
		return nil
	}
	if !types.IsInteger(c.DataType()) {
		return schemas.WholeNumerics(c)
	}
	v := vector.Of(c)
	return func(i int) (int64, bool) { return v.Ints[i], v.Ints[i] >= 0 || v.Layout == types.Int }
}

func timeOf(s *schema, c *array.Timestamp) func(i int) (v int64, ok bool) {
	switch s.logical {
	case "timestamp-micros", "local-timestamp-micros":
		return func(i int) (int64, bool) { return int64(c.Value(i)), true }
	case "timestamp-millis", "local-timestamp-millis": // rounded down
		return func(i int) (int64, bool) {
			v := int64(c.Value(i))
			return (v - (v%1000+1000)%1000) / 1000, true
		}
	case "timestamp-nanos", "local-timestamp-nanos":
		return func(i int) (int64, bool) {
			v := int64(c.Value(i))
			return v * 1000, v <= math.MaxInt64/1000 && v >= math.MinInt64/1000
		}
	}
	return nil
}

func doubleOf(c arrow.Array) func(i int) float64 {
	switch c := c.(type) {
	case *array.Float64:
		return c.Value
	case *array.Float32:
		return func(i int) float64 { return float64(c.Value(i)) }
	case *array.Int32:
		return func(i int) float64 { return float64(c.Value(i)) }
	}
	return schemas.NearestFloats(c)
}

// blobWriter writes bytes, decimals and UUIDs. It returns nil for an incompatible column.
func blobWriter(s *schema, c arrow.Array) write {
	var value func(i int) ([]byte, error)
	switch t := c.DataType(); {
	// Raw bytes are refused for a logical type, because they need not be a valid value of that type.
	case t.ID() == arrow.BINARY && s.logical == "", types.Is(t, types.UUID) && s.logical != "decimal":
		values := vector.Of(c)
		value = func(i int) ([]byte, error) { return values.Bytes(i), nil }
	case t.ID() == arrow.STRING && s.logical == "uuid":
		values := vector.Of(c)
		value = func(i int) ([]byte, error) { return parseUUID(values.String(i)) }
	case s.logical != "decimal", !types.IsExact(t), types.IsInteger(t) && t.ID() != arrow.UINT64:
		return nil
	case types.IsBigNumeric(t), s.digits > decimal.MaxDigits:
		value = numericBytes(s, c)
	default:
		value = decimalBytes(s, c)
	}
	return func(dst []byte, i int) ([]byte, error) {
		b, err := value(i)
		if err != nil {
			return dst, err
		}
		if s.kind == octets {
			return append(binary.AppendVarint(dst, int64(len(b))), b...), nil
		}
		// Decimals are big-endian two's complement, so padding to a fixed size must extend the
		// sign.
		if s.logical == "decimal" && len(b) < s.size {
			sign := bytes.Repeat([]byte{byte(int8(b[0]) >> 7)}, s.size-len(b))
			b = append(sign, b...)
		}
		if len(b) != s.size {
			return dst, fmt.Errorf("it has %d bytes, but %s has %d", len(b), s, s.size)
		}
		return append(dst, b...), nil
	}
}

// parseUUID returns the 16 bytes of an id such as 123e4567-e89b-12d3-a456-426614174000.
func parseUUID(text string) ([]byte, error) {
	id, ok := types.Parse(types.UUID, text)
	if !ok {
		return nil, fmt.Errorf("%q is not a UUID", text)
	}
	return []byte(id.Bytes), nil
}

// numericBytes is decimalBytes for any number of digits.
func numericBytes(s *schema, c arrow.Array) func(i int) ([]byte, error) {
	values := vector.Of(c)
	return func(i int) ([]byte, error) {
		x := types.NumberOf(values.Type, values.Value(i))
		scaled := x.Round(min(s.scale, numeric.MaxScale), numeric.HalfAwayFromZero)
		isExact := x.IsFinite() && scaled.Scale() == s.scale && numeric.Compare(x, scaled) == 0
		if !isExact || (x.Sign() != 0 && x.WholeDigits() > int(s.digits-s.scale)) {
			return nil, fmt.Errorf("%.60s does not fit decimal(%d, %d)", x, s.digits, s.scale)
		}
		// The two's complement of a negative number is the complement of -n - 1, which Not computes.
		n := scaled.Big()
		if n.Sign() >= 0 {
			return n.FillBytes(make([]byte, n.BitLen()/8+1)), nil
		}
		n.Not(n)
		b := n.FillBytes(make([]byte, n.BitLen()/8+1))
		for k := range b {
			b[k] = ^b[k]
		}
		return b, nil
	}
}

func decimalBytes(s *schema, c arrow.Array) func(i int) ([]byte, error) {
	scale, values := types.Scale(c.DataType()), vector.Of(c)
	return func(i int) ([]byte, error) {
		unscaled := values.Value(i).Decimal
		if values.Layout == types.Uint {
			unscaled = decimal128.FromU64(uint64(values.Ints[i]))
		}
		v, exact, ok := decimal.Rescale(unscaled, scale, s.scale)
		if !ok || !exact || !decimal.Fits(v, s.digits) {
			return nil, errors.New(decimal.Format(unscaled, scale) + " does not fit the decimal of the schema")
		}
		b := binary.BigEndian.AppendUint64(nil, uint64(v.HighBits()))
		b = binary.BigEndian.AppendUint64(b, v.LowBits())
		for len(b) > 1 && b[0] == byte(int8(b[1])>>7) { // trim sign extension
			b = b[1:]
		}
		return b, nil
	}
}
