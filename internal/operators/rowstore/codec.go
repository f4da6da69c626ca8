package rowstore

import (
	"math"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
)

// Codec is a lossless encoding of whole rows, in physical order. It is the encoding of package
// rowkey, except for floats: keys normalize -0 and NaN, so Codec first converts floats to integers.
// For the same reason, it treats values that have a key form as binary.
type Codec struct {
	encoder *rowkey.Encoder
	decoder *rowkey.Decoder
	floats  []bool // by column
	cols    []arrow.Array
}

// NewCodec returns a codec for rows with the given columns.
func NewCodec(columns []arrow.Field) (*Codec, error) {
	c := &Codec{floats: make([]bool, len(columns)), cols: make([]arrow.Array, len(columns))}
	fields := make([]arrow.Field, len(columns))
	for i, f := range columns {
		fields[i] = f
		if types.LayoutOf(f.Type) == types.Float {
			c.floats[i], fields[i].Type = true, arrow.PrimitiveTypes.Uint64
		}
	}
	var err error
	if c.encoder, err = rowkey.NewEncoder(fields); err != nil {
		return nil, err
	}
	c.decoder, err = rowkey.NewDecoder(fields)
	return c, err
}

// Encode sets dst to the encodings of the given rows.
func (c *Codec) Encode(columns []arrow.Array, rows []int32, dst *rowkey.Column) {
	for i, col := range columns {
		c.cols[i] = batch.Take(col, rows)
		if c.floats[i] {
			floats := c.cols[i]
			c.cols[i] = ordered(floats)
			floats.Release()
		} else if types.HasKeyForm(col.DataType()) {
			defer c.cols[i].Release() // the binary column may share its memory
			c.cols[i] = verbatim(c.cols[i])
		}
	}
	c.encoder.Encode(c.cols, len(rows), dst)
	for i, col := range c.cols {
		col.Release()
		c.cols[i] = nil
	}
}

// verbatim returns a column with the layout Bytes as binary, which key encoding does not normalize.
func verbatim(c arrow.Array) arrow.Array {
	v := vector.Of(c)
	v.Type = arrow.BinaryTypes.Binary
	return v.Array()
}

// ordered maps floats losslessly to unsigned integers with the same order.
func ordered(floats arrow.Array) arrow.Array {
	v := vector.Of(floats)
	v.Type, v.Layout, v.Ints = arrow.PrimitiveTypes.Uint64, types.Uint, make([]int64, v.Len)
	for i, bits := range floatWords(v.Floats) {
		v.Ints[i] = bits ^ (bits>>63 | math.MinInt64) // flip all bits if negative, else only the sign
	}
	return v.Array()
}

// Decode appends field i of an encoded row to column at[i] of b, or skips it if at[i] is negative.
func (c *Codec) Decode(row []byte, b *batch.Builder, at []int) error {
	return c.decoder.AppendTo(row, codecAppender{c, b, at})
}

// codecAppender implements rowkey.Appender.
type codecAppender struct {
	*Codec
	to *batch.Builder
	at []int // by column of the row
}

func (a codecAppender) AppendNull(col int) {
	if at := a.at[col]; at >= 0 {
		a.to.AppendNull(at)
	}
}

func (a codecAppender) AppendBool(col int, v bool) {
	if at := a.at[col]; at >= 0 {
		a.to.AppendBool(at, v)
	}
}

func (a codecAppender) AppendInt(col int, v int64) {
	switch at := a.at[col]; {
	case at < 0:
	case a.floats[col]:
		// The inverse of ordered: the sign bit is set if the value was not negative.
		a.to.AppendFloat(at, math.Float64frombits(uint64(v^(^v>>63|math.MinInt64))))
	default:
		a.to.AppendInt(at, v)
	}
}

func (a codecAppender) AppendFloat(int, float64) {
	panic("rowstore: floats are encoded as integers")
}

func (a codecAppender) AppendBytes(col int, v []byte) {
	if at := a.at[col]; at >= 0 {
		a.to.AppendBytes(at, v)
	}
}

func (a codecAppender) AppendDecimal(col int, v decimal128.Num) {
	if at := a.at[col]; at >= 0 {
		a.to.AppendDecimal(at, v)
	}
}
