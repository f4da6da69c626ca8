package formats

import (
	"context"
	"errors"
	"math"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/base"
)

// Binary is the format with a single big-endian number per message, as Kafka's Java serializers
// write it. The column's type selects the width: int64 for a long, float64 for a double, and so on.
// The default is an int64 column named "value".
type Binary struct{}

// Width returns the size of a message in bytes, or 0 unless t is an integer or a float.
func (Binary) Width(t arrow.DataType) int {
	if types.IsInteger(t) || types.LayoutOf(t) == types.Float {
		return types.Describe(t).Width
	}
	return 0
}

// Validate implements Format.
func (Binary) Validate() error { return nil }

// Describe implements Format.
func (f Binary) Describe(_ context.Context, t Topic) (*arrow.Schema, error) {
	if t.Columns == nil {
		return arrow.NewSchema([]arrow.Field{{Name: "value", Type: types.Int64, Nullable: true}}, nil), nil
	}
	return t.Columns, f.check(t.Columns)
}

func (f Binary) check(s *arrow.Schema) error {
	if s.NumFields() == 1 && f.Width(s.Field(0).Type) > 0 {
		return nil
	}
	return base.WithKind(base.Invalid,
		errors.New("the format binary needs exactly one integer or float column; for strings and bytes, use raw"))
}

// NewDecoder implements Format.
func (Binary) NewDecoder(_ context.Context, _ Topic, columns []Column) (Decoder, error) {
	return binaryDecoder(columns), nil
}

type binaryDecoder []Column // empty if the job does not use the value

// Decode implements Decoder.
func (d binaryDecoder) Decode(_ context.Context, to *batch.Builder, message []byte) error {
	if len(d) == 0 {
		return nil
	}
	c, t := &d[0], types.Describe(d[0].Type)
	if message == nil {
		return AppendNull(to, c)
	}
	if len(message) != t.Width {
		return BadValue(c.Name, "column %q: a binary %s has %d bytes, not %d", c.Name, t.Name, t.Width, len(message))
	}
	var bits uint64
	for _, b := range message {
		bits = bits<<8 | uint64(b)
	}
	unused := 64 - 8*t.Width
	switch {
	case t.Layout == types.Int:
		to.AppendInt(c.At, int64(bits)<<unused>>unused)
	case t.Layout == types.Uint:
		to.AppendInt(c.At, int64(bits))
	case t.Width == 4:
		to.AppendFloat(c.At, float64(math.Float32frombits(uint32(bits))))
	default:
		to.AppendFloat(c.At, math.Float64frombits(bits))
	}
	return nil
}

// NewEncoder implements Format.
func (f Binary) NewEncoder(_ context.Context, _ Topic, schema *arrow.Schema) (Encoder, error) {
	return binaryEncoder{}, f.check(schema)
}

type binaryEncoder struct{}

// Encode implements Encoder.
func (binaryEncoder) Encode(_ context.Context, to *Messages, rows arrow.RecordBatch) error {
	const javaNaN = 0x7ff8 << 48 // all NaNs are one key
	v := vector.Of(rows.Column(0))
	width := types.Describe(v.Type).Width
	for i := range v.Len {
		var bits uint64
		switch {
		case v.IsNull(i):
			to.EndNull()
			continue
		case v.Layout != types.Float:
			bits = uint64(v.Ints[i])
		case width == 4:
			bits = uint64(math.Float32bits(float32(v.Floats[i])))
		case math.IsNaN(v.Floats[i]):
			bits = javaNaN
		default:
			bits = math.Float64bits(v.Floats[i])
		}
		for k := width - 1; k >= 0; k-- {
			to.Data = append(to.Data, byte(bits>>(8*k)))
		}
		to.End()
	}
	return nil
}
