package server

import (
	"fmt"
	"math"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/sql/pgtypes"
	"github.com/sabot-stream/sabot/internal/sql/session"
)

// Postgres counts from 2000-01-01.
const (
	epochDays   = 10957
	epochMicros = epochDays * types.MicrosPerDay
)

// encoder appends a value that is not null.
type encoder func(dst []byte, v types.Value) []byte

func (e encoder) appendWithLength(dst []byte, v types.Value) []byte {
	start := len(dst)
	dst = e(append(dst, 0, 0, 0, 0), v)
	be.PutUint32(dst[start:], uint32(len(dst)-start-4))
	return dst
}

func appendNull(dst []byte) []byte { return be.AppendUint32(dst, math.MaxUint32) }

func binaryEncoder(t arrow.DataType, to *transcoder) encoder {
	pg, isArray := pgtypes.Of(t)
	if isArray {
		return arrayEncoder(t, pg.OID, to)
	}
	switch {
	case types.IsRange(t):
		return rangeEncoder(t)
	case types.IsNetwork(t):
		return networkEncoder(t)
	case types.IsOID(t):
		return func(dst []byte, v types.Value) []byte { return append(dst, v.Bytes[:types.OIDSize]...) }
	case types.Is(t, types.SystemChar):
		return appendChar
	case types.VectorElement(t) != nil:
		return vectorEncoder(types.VectorElement(t))
	case types.IsEnum(t): // whatever its name is
		pg.Name = "text"
	}
	switch pg.Name {
	case "bool":
		return func(dst []byte, v types.Value) []byte { return append(dst, byte(v.Int)) }
	case "int2":
		return func(dst []byte, v types.Value) []byte { return be.AppendUint16(dst, uint16(v.Int)) }
	case "int4":
		return func(dst []byte, v types.Value) []byte { return be.AppendUint32(dst, uint32(v.Int)) }
	case "int8", "time":
		return func(dst []byte, v types.Value) []byte { return be.AppendUint64(dst, uint64(v.Int)) }
	case "float4":
		return func(dst []byte, v types.Value) []byte {
			return be.AppendUint32(dst, math.Float32bits(float32(v.Float)))
		}
	case "float8":
		return appendDouble
	case "bytea", "uuid":
		return func(dst []byte, v types.Value) []byte { return append(dst, v.Bytes...) }
	case "date":
		return func(dst []byte, v types.Value) []byte {
			return be.AppendUint32(dst, uint32(sinceEpoch(v.Int, types.InfiniteDate, epochDays, math.MaxInt32)))
		}
	case "timestamp", "timestamptz":
		return func(dst []byte, v types.Value) []byte {
			return be.AppendUint64(dst, uint64(sinceEpoch(v.Int, types.InfiniteTime, epochMicros, math.MaxInt64)))
		}
	case "interval":
		return func(dst []byte, v types.Value) []byte {
			i := types.IntervalOf(v.Bytes)
			return be.AppendUint32(be.AppendUint32(be.AppendUint64(dst, uint64(i.Micros)), uint32(i.Days)),
				uint32(i.Months))
		}
	case "numeric":
		return func(dst []byte, v types.Value) []byte {
			return appendNumeric(dst, string(session.AppendText(nil, t, v)))
		}
	case "jsonb":
		return to.wrap(func(dst []byte, v types.Value) []byte { return session.AppendText(append(dst, 1), t, v) })
	}
	return to.wrap(func(dst []byte, v types.Value) []byte { return session.AppendText(dst, t, v) })
}

func appendDouble(dst []byte, v types.Value) []byte {
	if math.IsNaN(v.Float) { // Go and Postgres use different payloads
		return be.AppendUint64(dst, 0x7ff8<<48)
	}
	return be.AppendUint64(dst, math.Float64bits(v.Float))
}

// sinceEpoch moves a date or a time to the epoch of Postgres, where the extremes are the
// infinities.
func sinceEpoch(v, infinite, epoch, extreme int64) int64 {
	switch {
	case v >= infinite:
		return extreme
	case v <= -infinite:
		return -extreme - 1
	}
	return v - epoch
}

func arrayEncoder(t arrow.DataType, oid uint32, to *transcoder) encoder {
	element := binaryEncoder(t.(*arrow.ListType).Elem(), to)
	return func(dst []byte, v types.Value) []byte {
		var length, hasNull uint32
		for e := range types.Elements(t, v.Bytes) {
			length++
			if e.Null {
				hasNull = 1
			}
		}
		dst = be.AppendUint32(be.AppendUint32(be.AppendUint32(dst, min(length, 1)), hasNull), oid)
		if length > 0 {
			dst = be.AppendUint32(be.AppendUint32(dst, length), 1)
		}
		for e := range types.Elements(t, v.Bytes) {
			if e.Null {
				dst = appendNull(dst)
			} else {
				dst = element.appendWithLength(dst, e.Value)
			}
		}
		return dst
	}
}

// appendChar encodes a "char", in which the byte 0 stands for the empty string.
func appendChar(dst []byte, v types.Value) []byte {
	if v.Bytes == "" {
		return append(dst, 0)
	}
	return append(dst, v.Bytes[0])
}

// vectorEncoder encodes an int2vector or an oidvector: an array whose first subscript is 0.
func vectorEncoder(of arrow.DataType) encoder {
	pg, _ := pgtypes.Of(of)
	element := binaryEncoder(of, &transcoder{})
	return func(dst []byte, v types.Value) []byte {
		const dimensions, hasNull, lowerBound = 1, 0, 0
		numbers := strings.Fields(v.Bytes)
		for _, word := range []uint32{dimensions, hasNull, pg.OID, uint32(len(numbers)), lowerBound} {
			dst = be.AppendUint32(dst, word)
		}
		for _, number := range numbers {
			value, _ := types.Parse(of, number) // a vector has only numbers
			dst = element.appendWithLength(dst, value)
		}
		return dst
	}
}

// decode converts a parameter from its binary form to its text form.
func decode(t pgtypes.Type, data []byte) (s string, ok bool) {
	switch {
	case types.IsEnum(t.Column), t.Name == "name": // their size is that in storage
		return string(data), true
	case t.Size > 0 && len(data) != int(t.Size):
		return "", false
	case types.IsOID(t.Column):
		return fmt.Sprint(be.Uint32(data)), true
	case types.Is(t.Column, types.SystemChar):
		return strings.TrimSuffix(string(data), "\x00"), true
	case types.IsRange(t.Column):
		return decodeRange(t.Column, data)
	case types.IsNetwork(t.Column):
		return decodeNetwork(data)
	}
	var v types.Value
	for i := 0; t.Size > 0 && i < min(8, len(data)); i++ {
		v.Int = v.Int<<8 | int64(data[i])
		if i == 0 {
			v.Int = int64(int8(data[0]))
		}
	}
	switch t.Name {
	case "int2", "int4", "int8":
	case "bool":
		v.Int = int64(min(data[0], 1))
	case "float4":
		v.Float = float64(math.Float32frombits(uint32(v.Int)))
	case "float8":
		v.Float = math.Float64frombits(uint64(v.Int))
	case "bytea", "uuid":
		v.Bytes = string(data)
	case "time":
		if v.Int < 0 || v.Int > types.MicrosPerDay {
			return "", false
		}
	case "date", "timestamp", "timestamptz":
		return decodeTime(t, v.Int)
	case "interval":
		return fmt.Sprintf("%+d months %+d days %+d microseconds", int32(be.Uint32(data[12:])),
			int32(be.Uint32(data[8:])), v.Int), true
	case "numeric":
		return decodeNumeric(data)
	case "jsonb":
		return strings.CutPrefix(string(data), "\x01")
	default:
		return string(data), true
	}
	return string(session.AppendText(nil, t.Column, v)), true
}

func decodeTime(t pgtypes.Type, v int64) (s string, ok bool) {
	epoch, extreme := int64(epochMicros), int64(math.MaxInt64)
	if t.Name == "date" {
		epoch, extreme = epochDays, math.MaxInt32
	}
	switch {
	case v == extreme:
		return "infinity", true
	case v == -extreme-1:
		return "-infinity", true
	case v >= extreme-epoch:
		return "", false
	}
	return string(session.AppendText(nil, t.Column, types.Value{Int: v + epoch})), true
}

// decodeArray accepts at most one dimension.
func decodeArray(t pgtypes.Type, data []byte) (s string, ok bool) {
	if len(data) == 12 && be.Uint32(data) == 0 {
		return "{}", true
	} else if len(data) < 20 || be.Uint32(data) != 1 {
		return "", false
	}
	out, length := []byte("{"), be.Uint32(data[12:])
	for data = data[20:]; length > 0 && len(data) >= 4 && len(out) < maxMessage; length-- {
		size := int(int32(be.Uint32(data)))
		data = data[4:]
		if size == -1 {
			out = append(out, "NULL,"...)
			continue
		} else if size < 0 || size > len(data) {
			return "", false
		}
		element, ok := decode(t, data[:size])
		if !ok {
			return "", false
		}
		out, data = append(text.AppendArrayElement(out, element), ','), data[size:]
	}
	return strings.TrimSuffix(string(out), ",") + "}", length == 0 && len(data) == 0
}
