package schemas

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/formats"
)

// Labels returns an accessor for the text of a column that may fill an enum, or nil for any other
// column. Each result is valid until the next call.
func Labels(c arrow.Array) func(i int) string {
	if !types.IsText(c.DataType()) && !types.IsEnum(c.DataType()) {
		return nil
	}
	values := vector.Of(c)
	if !types.IsEnum(values.Type) { // the padding of a char(n) is not part of a label
		return values.String
	}
	var label []byte
	return func(i int) string {
		label = types.Describe(values.Type).Format(label[:0], values.Type, values.Value(i))
		return text.UnsafeString(label)
	}
}

// WholeNumerics returns an accessor for a numeric column without decimal places, such as a sum of
// integers, or nil for any other column. The accessor reports whether the value fits.
func WholeNumerics(c arrow.Array) func(i int) (v int64, ok bool) {
	if !types.IsBigNumeric(c.DataType()) || types.MaxScale(c.DataType()) != 0 {
		return nil
	}
	values := vector.Of(c)
	return func(i int) (int64, bool) { return types.NumberOf(values.Type, values.Value(i)).Int64() }
}

// NearestFloats returns an accessor for a numeric column, or nil for any other column.
func NearestFloats(c arrow.Array) func(i int) float64 {
	if !types.IsBigNumeric(c.DataType()) {
		return nil
	}
	values := vector.Of(c)
	return func(i int) float64 { return types.NumberOf(values.Type, values.Value(i)).Float64() }
}

// AppendUUID appends the 16 bytes of a UUID to a uuid column. Any other length is a *formats.Bad.
func AppendUUID(to *batch.Builder, c *formats.Column, id []byte) error {
	if len(id) != types.UUIDSize {
		return formats.BadValue(c.Name, "column %q: a uuid has %d bytes, not %d", c.Name, types.UUIDSize, len(id))
	}
	to.AppendBytes(c.At, id)
	return nil
}
