package batch

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/numeric"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/base"
)

// convertUUIDs converts Arrow's extension type to types.UUID.
func convertUUIDs(c array.ExtensionArray) (arrow.Array, error) {
	ids, ok := c.Storage().(*array.FixedSizeBinary)
	if !ok || ids.DataType().(*arrow.FixedSizeBinaryType).ByteWidth != types.UUIDSize {
		return nil, base.WithKind(base.Corrupt, fmt.Errorf("a UUID is stored as %s", types.Name(c.Storage().DataType())))
	}
	out := vector.Vector{Type: types.UUID, Len: c.Len(), Nulls: vector.Nulls(c), Offsets: make([]int32, c.Len()+1)}
	out.Data = make([]byte, 0, c.Len()*types.UUIDSize)
	for i := range out.Len {
		if !out.IsNull(i) {
			out.Data = append(out.Data, ids.Value(i)...)
		}
		out.Offsets[i+1] = int32(len(out.Data))
	}
	return out.Array(), nil
}

// convertWideDecimals converts 256-bit decimals to their Canonical type.
func convertWideDecimals(c *array.Decimal256, to arrow.DataType) (arrow.Array, error) {
	out := vector.NewBuilder(arrow.NewSchema([]arrow.Field{{Type: to}}, nil))
	for i := range c.Len() {
		if c.IsNull(i) {
			out.AppendNull(0)
			continue
		}
		text := numeric.FromBig(c.Value(i).BigInt(), types.MaxScale(to)).String()
		v, ok := types.Parse(to, text)
		if !ok {
			return nil, base.WithKind(base.Invalid, fmt.Errorf("%s exceeds the precision of %s",
				text, types.Name(c.DataType())))
		}
		out.Append(0, v)
	}
	return out.Build()[0], nil
}

// KeyForms returns a column in which equal values are spelled alike; see types.HasKeyForm. Use it
// for keys that another system compares byte by byte. The caller must release the result.
func KeyForms(c arrow.Array) arrow.Array {
	if !types.HasKeyForm(c.DataType()) {
		c.Retain()
		return c
	}
	var keys vector.Vector
	keys.ResetKey(c)
	return keys.Array()
}
