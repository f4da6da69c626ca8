package protobuf

import (
	"fmt"
	"math"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sabot-stream/sabot/arrow/text"
)

// writer returns the function that writes the values of a column, which are not null, as a field.
// It returns nil if the types do not fit.
func writer(f protoreflect.FieldDescriptor, c arrow.Array) write {
	if f.IsList() || f.IsMap() {
		return nil
	}
	if t, ok := c.(*array.Timestamp); ok && isTimestamp(f) {
		return message(f, func(dst []byte, i int) ([]byte, error) {
			us := int64(t.Value(i))
			rest := (us%1_000_000 + 1_000_000) % 1_000_000
			dst = protowire.AppendVarint(protowire.AppendTag(dst, 1, protowire.VarintType), uint64((us-rest)/1_000_000))
			return protowire.AppendVarint(protowire.AppendTag(dst, 2, protowire.VarintType), uint64(rest*1000)), nil
		})
	}
	if s := scalarOf(f); s != nil {
		if value := writer(s, c); value != nil {
			return message(f, value)
		}
		return nil
	}
	value := valueWriter(f, c)
	if value == nil {
		return nil
	}
	tag := protowire.AppendTag(nil, f.Number(), wireTypes[f.Kind()])
	return func(dst []byte, i int) ([]byte, error) { return value(append(dst, tag...), i) }
}

// message wraps fields in a message.
func message(f protoreflect.FieldDescriptor, fields write) write {
	var buf []byte
	return func(dst []byte, i int) ([]byte, error) {
		var err error
		buf, err = fields(buf[:0], i)
		return protowire.AppendBytes(protowire.AppendTag(dst, f.Number(), protowire.BytesType), buf), err
	}
}

// valueWriter writes values without a tag.
func valueWriter(f protoreflect.FieldDescriptor, c arrow.Array) write {
	switch f.Kind() {
	case protoreflect.StringKind:
		texts := text.PlainFormatter(c)
		var buf []byte
		return func(dst []byte, i int) ([]byte, error) {
			var err error
			buf, err = texts(buf[:0], i)
			return protowire.AppendBytes(dst, buf), err
		}
	case protoreflect.BytesKind:
		if c, ok := c.(*array.Binary); ok {
			return func(dst []byte, i int) ([]byte, error) { return protowire.AppendBytes(dst, c.Value(i)), nil }
		}
		return nil
	case protoreflect.BoolKind:
		if c, ok := c.(*array.Boolean); ok {
			return func(dst []byte, i int) ([]byte, error) {
				return protowire.AppendVarint(dst, protowire.EncodeBool(c.Value(i))), nil
			}
		}
		return nil
	case protoreflect.FloatKind, protoreflect.DoubleKind:
		return floatWriter(f.Kind(), c)
	case protoreflect.EnumKind:
		return symbolWriter(f, c)
	}
	return integerWriter(f.Kind(), c)
}

func floatWriter(k protoreflect.Kind, c arrow.Array) write {
	switch c := c.(type) {
	case *array.Float32:
		if k == protoreflect.FloatKind {
			return func(dst []byte, i int) ([]byte, error) {
				return protowire.AppendFixed32(dst, math.Float32bits(c.Value(i))), nil
			}
		}
		return func(dst []byte, i int) ([]byte, error) {
			return protowire.AppendFixed64(dst, math.Float64bits(float64(c.Value(i)))), nil
		}
	case *array.Float64:
		if k == protoreflect.DoubleKind {
			return func(dst []byte, i int) ([]byte, error) {
				return protowire.AppendFixed64(dst, math.Float64bits(c.Value(i))), nil
			}
		}
	}
	return nil
}

func symbolWriter(f protoreflect.FieldDescriptor, c arrow.Array) write {
	names, ok := c.(*array.String)
	if !ok {
		return nil
	}
	return func(dst []byte, i int) ([]byte, error) {
		v := f.Enum().Values().ByName(protoreflect.Name(names.Value(i)))
		if v == nil {
			return dst, fmt.Errorf("%q is not a value of %s", names.Value(i), f.Enum().FullName())
		}
		return protowire.AppendVarint(dst, uint64(v.Number())), nil
	}
}

// integer is the value of an integer column. Its sign is kept apart, so that it holds every int64
// and uint64.
type integer struct {
	negative bool
	bits     uint64
}

func integerWriter(k protoreflect.Kind, c arrow.Array) write {
	value := integersOf(c)
	if value == nil {
		return nil
	}
	low, high := int64(0), uint64(math.MaxUint64)
	switch scalarTypes[k].ID() {
	case arrow.INT32:
		low, high = math.MinInt32, math.MaxInt32
	case arrow.INT64:
		low, high = math.MinInt64, math.MaxInt64
	case arrow.UINT32:
		high = math.MaxUint32
	}
	return func(dst []byte, i int) ([]byte, error) {
		v := value(i)
		if v.negative && int64(v.bits) < low || !v.negative && v.bits > high {
			return dst, fmt.Errorf("%s does not fit %s", c.ValueStr(i), k)
		}
		switch wireTypes[k] {
		case protowire.Fixed32Type:
			return protowire.AppendFixed32(dst, uint32(v.bits)), nil
		case protowire.Fixed64Type:
			return protowire.AppendFixed64(dst, v.bits), nil
		}
		if k == protoreflect.Sint32Kind || k == protoreflect.Sint64Kind {
			return protowire.AppendVarint(dst, protowire.EncodeZigZag(int64(v.bits))), nil
		}
		return protowire.AppendVarint(dst, v.bits), nil
	}
}

func integersOf(c arrow.Array) func(i int) integer {
	switch c := c.(type) {
	case *array.Int64:
		return signed(c.Int64Values())
	case *array.Int32:
		return signed(c.Int32Values())
	case *array.Int16:
		return signed(c.Int16Values())
	case *array.Int8:
		return signed(c.Int8Values())
	case *array.Uint64:
		return unsigned(c.Uint64Values())
	case *array.Uint32:
		return unsigned(c.Uint32Values())
	case *array.Uint16:
		return unsigned(c.Uint16Values())
	case *array.Uint8:
		return unsigned(c.Uint8Values())
	}
	return nil
}

func signed[T int8 | int16 | int32 | int64](v []T) func(i int) integer {
	return func(i int) integer { return integer{v[i] < 0, uint64(int64(v[i]))} }
}

func unsigned[T uint8 | uint16 | uint32 | uint64](v []T) func(i int) integer {
	return func(i int) integer { return integer{false, uint64(v[i])} }
}
