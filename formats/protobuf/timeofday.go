package protobuf

import (
	"github.com/apache/arrow-go/v18/arrow/array"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats"
)

// isTimeOfDay reports whether f has the common type whose fields 1 to 4 are hours, minutes, seconds
// and nanoseconds.
func isTimeOfDay(f protoreflect.FieldDescriptor) bool {
	return f.Message() != nil && f.Message().FullName() == "google.type.TimeOfDay"
}

func timeOfDayReader(c formats.Column) read {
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

func timeOfDayWriter(f protoreflect.FieldDescriptor, c *array.Time64) write {
	return message(f, func(dst []byte, i int) ([]byte, error) {
		hour, minute, second, nanos := types.TimeOfDay(c.Value(i)).Clock()
		for k, v := range [...]int64{hour, minute, second, nanos} {
			dst = protowire.AppendVarint(protowire.AppendTag(dst, protowire.Number(k+1), protowire.VarintType), uint64(v))
		}
		return dst, nil
	})
}
