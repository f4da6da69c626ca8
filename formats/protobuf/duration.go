package protobuf

import (
	"fmt"
	"math"

	"github.com/apache/arrow-go/v18/arrow"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/formats"
)

func isDuration(f protoreflect.FieldDescriptor) bool {
	return f.Message() != nil && f.Message().FullName() == "google.protobuf.Duration"
}

// durationReader reads "google.protobuf.Duration" into an interval column.
func durationReader(c *formats.Column) read {
	return func(to *batch.Builder, _ uint64, b []byte) error {
		const limit = math.MaxInt64/1_000_000 - 1
		parts, ok := varintFields(b)
		seconds, nanos := parts[1], parts[2]
		if !ok || seconds > limit || seconds < -limit || nanos <= -1e9 || nanos >= 1e9 {
			return formats.BadValue(c.Name, "column %q has no valid duration", c.Name)
		}
		to.Append(c.At, types.IntervalValue(calendar.Interval{Micros: seconds*1e6 + nanos/1000}))
		return nil
	}
}

// durationWriter writes intervals with days of 24 hours. Months have no fixed length, and fail.
func durationWriter(f protoreflect.FieldDescriptor, c arrow.Array) write {
	values := vector.Of(c)
	return message(f, func(dst []byte, i int) ([]byte, error) {
		v := types.IntervalOf(values.String(i))
		us, ok := v.TotalMicros()
		if !ok || v.Months != 0 {
			return dst, fmt.Errorf("%s does not fit google.protobuf.Duration", v)
		}
		dst = protowire.AppendVarint(protowire.AppendTag(dst, 1, protowire.VarintType), uint64(us/1e6))
		return protowire.AppendVarint(protowire.AppendTag(dst, 2, protowire.VarintType), uint64(us%1e6*1000)), nil
	})
}
