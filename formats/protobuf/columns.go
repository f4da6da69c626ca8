package protobuf

import (
	"math"

	"github.com/apache/arrow-go/v18/arrow"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/internal/schemas"
)

var wireTypes = map[protoreflect.Kind]protowire.Type{
	protoreflect.Fixed32Kind:  protowire.Fixed32Type,
	protoreflect.Sfixed32Kind: protowire.Fixed32Type,
	protoreflect.FloatKind:    protowire.Fixed32Type,
	protoreflect.Fixed64Kind:  protowire.Fixed64Type,
	protoreflect.Sfixed64Kind: protowire.Fixed64Type,
	protoreflect.DoubleKind:   protowire.Fixed64Type,
	protoreflect.StringKind:   protowire.BytesType,
	protoreflect.BytesKind:    protowire.BytesType,
	protoreflect.MessageKind:  protowire.BytesType,
	protoreflect.GroupKind:    protowire.StartGroupType,
} // other kinds use the zero value, varint

var scalarTypes = map[protoreflect.Kind]arrow.DataType{
	protoreflect.BoolKind:     arrow.FixedWidthTypes.Boolean,
	protoreflect.Int32Kind:    arrow.PrimitiveTypes.Int32,
	protoreflect.Sint32Kind:   arrow.PrimitiveTypes.Int32,
	protoreflect.Sfixed32Kind: arrow.PrimitiveTypes.Int32,
	protoreflect.Int64Kind:    arrow.PrimitiveTypes.Int64,
	protoreflect.Sint64Kind:   arrow.PrimitiveTypes.Int64,
	protoreflect.Sfixed64Kind: arrow.PrimitiveTypes.Int64,
	protoreflect.Uint32Kind:   arrow.PrimitiveTypes.Uint32,
	protoreflect.Fixed32Kind:  arrow.PrimitiveTypes.Uint32,
	protoreflect.Uint64Kind:   arrow.PrimitiveTypes.Uint64,
	protoreflect.Fixed64Kind:  arrow.PrimitiveTypes.Uint64,
	protoreflect.FloatKind:    arrow.PrimitiveTypes.Float32,
	protoreflect.DoubleKind:   arrow.PrimitiveTypes.Float64,
	protoreflect.BytesKind:    arrow.BinaryTypes.Binary,
}

// columnType returns the lossless column type for a scalar or temporal field.
func columnType(f protoreflect.FieldDescriptor) arrow.DataType {
	if isTimeOfDay(f) {
		return types.Time
	}
	if isTimestamp(f) {
		return types.TimestampTZ
	}
	if t := scalarTypes[f.Kind()]; t != nil {
		return t
	}
	return arrow.BinaryTypes.String
}

func isTimestamp(f protoreflect.FieldDescriptor) bool {
	return f.Message() != nil && f.Message().FullName() == "google.protobuf.Timestamp"
}

// scalarReader compiles the conversion of a scalar or temporal value.
func scalarReader(f protoreflect.FieldDescriptor, c *formats.Column) (read, error) {
	if isTimeOfDay(f) && c.Type.ID() == arrow.TIME64 {
		return timeOfDayReader(c), nil
	}
	if isDuration(f) && types.IsInterval(c.Type) {
		return durationReader(c), nil
	}
	if isTimestamp(f) && c.Type.ID() == arrow.TIMESTAMP {
		return timestampReader(c), nil
	}
	id := c.Type.ID()
	switch k := f.Kind(); {
	case k == protoreflect.StringKind, types.IsText(c.Type) && k == protoreflect.BytesKind:
		return func(to *batch.Builder, _ uint64, b []byte) error {
			if !text.ValidUTF8(b) {
				return invalid("field %d is not valid UTF-8", f.Number())
			}
			return formats.AppendText(to, c, b) // as in JSON, parse the string as the column's type
		}, nil
	case id == arrow.BINARY && k == protoreflect.BytesKind:
		return func(to *batch.Builder, _ uint64, b []byte) error {
			to.AppendBytes(c.At, b)
			return nil
		}, nil
	case types.Is(c.Type, types.UUID) && k == protoreflect.BytesKind:
		return func(to *batch.Builder, _ uint64, b []byte) error { return schemas.AppendUUID(to, c, b) }, nil
	case k == protoreflect.BytesKind, k == protoreflect.MessageKind, k == protoreflect.GroupKind:
	case id == arrow.BOOL && k == protoreflect.BoolKind:
		return func(to *batch.Builder, v uint64, _ []byte) error {
			to.AppendBool(c.At, v != 0)
			return nil
		}, nil
	case arrow.IsFloating(id) && (k == protoreflect.FloatKind || k == protoreflect.DoubleKind):
		return func(to *batch.Builder, v uint64, _ []byte) error {
			to.AppendFloat(c.At, floatOf(k, v))
			return nil
		}, nil
	case types.IsText(c.Type), k == protoreflect.EnumKind && types.IsExtension(c.Type),
		types.IsExact(c.Type) && types.IsInteger(columnType(f)),
		types.IsBigNumeric(c.Type) && types.IsNumeric(columnType(f)):
		if arrow.TypeEqual(c.Type, scalarTypes[k]) {
			return func(to *batch.Builder, v uint64, _ []byte) error {
				to.AppendInt(c.At, integerOf(k, v))
				return nil
			}, nil
		}
		return func(to *batch.Builder, v uint64, _ []byte) error { // parsing checks the range
			return formats.AppendText(to, c, appendScalar(nil, f, valueOf(f, v)))
		}, nil
	}
	return nil, incompatible(f, c)
}

func incompatible(f protoreflect.FieldDescriptor, c *formats.Column) error {
	return formats.BadValue(c.Name, "column %q is %s, but its Protobuf field is %s", c.Name, types.Name(c.Type),
		describe(f))
}

// timestampReader reads "google.protobuf.Timestamp".
func timestampReader(c *formats.Column) read {
	return func(to *batch.Builder, _ uint64, b []byte) error {
		parts, ok := varintFields(b) // seconds and nanoseconds
		if !ok {
			return invalid("column %q has no valid timestamp", c.Name)
		}
		// The sum may wrap around, so we split it again to see whether it is in range.
		s, ns := parts[1], parts[2]
		us := s*1_000_000 + ns/1000
		if seconds, _ := splitMicros(us); seconds != s || ns < 0 || ns >= 1_000_000_000 {
			return formats.BadValue(c.Name, "column %q: %d seconds and %d nanoseconds are not a valid timestamp", c.Name, s, ns)
		}
		to.AppendInt(c.At, us)
		return nil
	}
}

// varintFields returns the varint fields 1 to 4 of a message, and reports whether it is well-formed.
func varintFields(b []byte) (byNumber [5]int64, ok bool) {
	for len(b) > 0 {
		number, wire, n := protowire.ConsumeTag(b)
		if n < 0 {
			return byNumber, false
		}
		b = b[n:]
		if wire == protowire.VarintType && int(number) < len(byNumber) {
			var v uint64
			v, n = protowire.ConsumeVarint(b)
			byNumber[number] = int64(v)
		} else {
			n = protowire.ConsumeFieldValue(number, wire, b)
		}
		if n < 0 {
			return byNumber, false
		}
		b = b[n:]
	}
	return byNumber, true
}

// integerOf decodes an integer's wire value.
func integerOf(k protoreflect.Kind, v uint64) int64 {
	switch k {
	case protoreflect.Sint32Kind:
		return protowire.DecodeZigZag(uint64(uint32(v)))
	case protoreflect.Sint64Kind:
		return protowire.DecodeZigZag(v)
	case protoreflect.Int32Kind, protoreflect.Sfixed32Kind:
		return int64(int32(v))
	case protoreflect.Uint32Kind:
		return int64(uint32(v))
	}
	return int64(v)
}

func floatOf(k protoreflect.Kind, v uint64) float64 {
	if k == protoreflect.FloatKind {
		return float64(math.Float32frombits(uint32(v)))
	}
	return math.Float64frombits(v)
}

// valueOf decodes a numeric wire value.
func valueOf(f protoreflect.FieldDescriptor, v uint64) protoreflect.Value {
	switch k := f.Kind(); k {
	case protoreflect.BoolKind:
		return protoreflect.ValueOfBool(v != 0)
	case protoreflect.EnumKind:
		return protoreflect.ValueOfEnum(protoreflect.EnumNumber(int32(v)))
	case protoreflect.FloatKind, protoreflect.DoubleKind:
		return protoreflect.ValueOfFloat64(floatOf(k, v))
	case protoreflect.Uint32Kind, protoreflect.Uint64Kind, protoreflect.Fixed32Kind, protoreflect.Fixed64Kind:
		return protoreflect.ValueOfUint64(uint64(integerOf(k, v)))
	default:
		return protoreflect.ValueOfInt64(integerOf(k, v))
	}
}

// constant returns a reader that appends a field's default.
func constant(f protoreflect.FieldDescriptor, value read) read {
	v := f.Default()
	var number uint64
	var b []byte
	switch f.Kind() {
	case protoreflect.StringKind:
		b = []byte(v.String())
	case protoreflect.BytesKind:
		b = v.Bytes()
	case protoreflect.BoolKind:
		number = protowire.EncodeBool(v.Bool())
	case protoreflect.EnumKind:
		number = uint64(v.Enum())
	case protoreflect.FloatKind:
		number = uint64(math.Float32bits(float32(v.Float())))
	case protoreflect.DoubleKind:
		number = math.Float64bits(v.Float())
	case protoreflect.Sint32Kind, protoreflect.Sint64Kind:
		number = protowire.EncodeZigZag(v.Int())
	case protoreflect.Uint32Kind, protoreflect.Uint64Kind, protoreflect.Fixed32Kind, protoreflect.Fixed64Kind:
		number = v.Uint()
	default:
		number = uint64(v.Int())
	}
	return func(to *batch.Builder, _ uint64, _ []byte) error { return value(to, number, b) }
}

func timeOfDayReader(c *formats.Column) read {
	return func(to *batch.Builder, _ uint64, b []byte) error {
		parts, wellFormed := varintFields(b)
		t, ok := types.NewTimeOfDay(parts[1], parts[2], parts[3], parts[4])
		if !wellFormed || !ok {
			return formats.BadValue(c.Name, "column %q: the value is not a valid time of day", c.Name)
		}
		to.AppendInt(c.At, int64(t))
		return nil
	}
}

// isTimeOfDay reports whether f has the common type whose fields 1 to 4 are hours, minutes, seconds
// and nanoseconds.
func isTimeOfDay(f protoreflect.FieldDescriptor) bool {
	return f.Message() != nil && f.Message().FullName() == "google.type.TimeOfDay"
}

// splitMicros returns the whole seconds of a timestamp, and a non-negative remainder.
func splitMicros(us int64) (seconds, rest int64) {
	seconds, rest = us/1_000_000, us%1_000_000
	if rest < 0 {
		return seconds - 1, rest + 1_000_000
	}
	return seconds, rest
}
