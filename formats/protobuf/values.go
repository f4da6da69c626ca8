package protobuf

import (
	"fmt"
	"math"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/formats/internal/schemas"
)

// scalarWriter writes non-null scalars with their tag. It returns nil for incompatible types.
func scalarWriter(f protoreflect.FieldDescriptor, c arrow.Array) write {
	if t, ok := c.(*array.Time64); ok && isTimeOfDay(f) {
		return timeOfDayWriter(f, t)
	}
	if types.IsInterval(c.DataType()) && isDuration(f) {
		return durationWriter(f, c)
	}
	if t, ok := c.(*array.Timestamp); ok && isTimestamp(f) {
		return message(f, func(dst []byte, i int) ([]byte, error) {
			seconds, rest := splitMicros(int64(t.Value(i)))
			dst = protowire.AppendVarint(protowire.AppendTag(dst, 1, protowire.VarintType), uint64(seconds))
			return protowire.AppendVarint(protowire.AppendTag(dst, 2, protowire.VarintType), uint64(rest*1000)), nil
		})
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
		return appendDelimited(dst, f, buf), err
	}
}

// appendDelimited appends a length-delimited field or a group.
func appendDelimited(dst []byte, f protoreflect.FieldDescriptor, body []byte) []byte {
	if f.Kind() == protoreflect.GroupKind {
		return protowire.AppendGroup(protowire.AppendTag(dst, f.Number(), protowire.StartGroupType), f.Number(), body)
	}
	return protowire.AppendBytes(protowire.AppendTag(dst, f.Number(), protowire.BytesType), body)
}

// valueWriter writes values without a tag.
func valueWriter(f protoreflect.FieldDescriptor, c arrow.Array) write {
	switch f.Kind() {
	case protoreflect.StringKind:
		format := text.PlainFormatter(c)
		var buf []byte
		return func(dst []byte, i int) ([]byte, error) {
			var err error
			buf, err = format(buf[:0], i)
			return protowire.AppendBytes(dst, buf), err
		}
	case protoreflect.BytesKind:
		if c, ok := c.(*array.Binary); ok {
			return func(dst []byte, i int) ([]byte, error) { return protowire.AppendBytes(dst, c.Value(i)), nil }
		}
		if types.Is(c.DataType(), types.UUID) {
			ids := vector.Of(c)
			return func(dst []byte, i int) ([]byte, error) { return protowire.AppendBytes(dst, ids.Bytes(i)), nil }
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
	if nearest := schemas.NearestFloats(c); nearest != nil && k == protoreflect.DoubleKind {
		return func(dst []byte, i int) ([]byte, error) {
			return protowire.AppendFixed64(dst, math.Float64bits(nearest(i))), nil
		}
	}
	if types.LayoutOf(c.DataType()) != types.Float ||
		(k == protoreflect.FloatKind && c.DataType().ID() != arrow.FLOAT32) {
		return nil
	}
	values := vector.Of(c).Floats
	return func(dst []byte, i int) ([]byte, error) {
		if k == protoreflect.FloatKind {
			return protowire.AppendFixed32(dst, math.Float32bits(float32(values[i]))), nil
		}
		return protowire.AppendFixed64(dst, math.Float64bits(values[i])), nil
	}
}

func symbolWriter(f protoreflect.FieldDescriptor, c arrow.Array) write {
	label := schemas.Labels(c)
	if label == nil {
		return nil
	}
	return func(dst []byte, i int) ([]byte, error) {
		v := f.Enum().Values().ByName(protoreflect.Name(label(i)))
		if v == nil {
			return dst, fmt.Errorf("%q is not a value of %s", label(i), f.Enum().FullName())
		}
		return protowire.AppendVarint(dst, uint64(v.Number())), nil
	}
}

func integerWriter(k protoreflect.Kind, c arrow.Array) write {
	value := schemas.WholeNumerics(c)
	if types.IsInteger(c.DataType()) {
		values := vector.Of(c).Ints
		value = func(i int) (int64, bool) { return values[i], true }
	}
	if value == nil || scalarTypes[k] == nil {
		return nil
	}
	isSigned := types.LayoutOf(c.DataType()) != types.Uint
	lo, hi := int64(0), uint64(math.MaxUint64)
	switch scalarTypes[k].ID() {
	case arrow.INT32:
		lo, hi = math.MinInt32, math.MaxInt32
	case arrow.INT64:
		lo, hi = math.MinInt64, math.MaxInt64
	case arrow.UINT32:
		hi = math.MaxUint32
	}
	return func(dst []byte, i int) ([]byte, error) {
		n, ok := value(i)
		v, negative := uint64(n), n < 0 && isSigned
		if !ok || (negative && int64(v) < lo) || (!negative && v > hi) {
			return dst, fmt.Errorf("%s does not fit %s", c.ValueStr(i), k)
		}
		switch wireTypes[k] {
		case protowire.Fixed32Type:
			return protowire.AppendFixed32(dst, uint32(v)), nil
		case protowire.Fixed64Type:
			return protowire.AppendFixed64(dst, v), nil
		}
		if k == protoreflect.Sint32Kind || k == protoreflect.Sint64Kind {
			return protowire.AppendVarint(dst, protowire.EncodeZigZag(int64(v))), nil
		}
		return protowire.AppendVarint(dst, v), nil
	}
}

func timeOfDayWriter(f protoreflect.FieldDescriptor, c *array.Time64) write {
	return message(f, func(dst []byte, i int) ([]byte, error) {
		hour, minute, second, nanos := types.TimeOfDay(c.Value(i)).Clock()
		for k, v := range [...]int64{hour, minute, second, nanos} {
			dst = protowire.AppendVarint(protowire.AppendTag(dst, protowire.Number(k+1), protowire.VarintType), uint64(v))
		}
		return dst, nil
	})
}
