package rowstore

import (
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// Codec is a lossless encoding of whole rows, in physical order. It is the encoding of package
// rowkey, except that it keeps the spelling of each value, such as -0 or 1.00.
type Codec struct {
	encoder *rowkey.Encoder
	decoder *rowkey.Decoder
	cols    []arrow.Array
}

// NewCodec returns a codec for rows with the given columns.
func NewCodec(columns []arrow.Field) (*Codec, error) {
	c := &Codec{cols: make([]arrow.Array, len(columns))}
	var err error
	if c.encoder, err = rowkey.NewEncoder(columns); err != nil {
		return nil, err
	}
	c.decoder, err = rowkey.NewDecoder(columns)
	return c, err
}

// Encode sets dst to the encodings of the given rows.
func (c *Codec) Encode(columns []arrow.Array, rows []int32, dst *rowkey.Column) {
	for i, col := range columns {
		c.cols[i] = batch.Take(col, rows)
		if types.HasSpellings(col.DataType()) {
			defer c.cols[i].Release() // the converted column may share its memory
			c.cols[i] = verbatim(c.cols[i])
		}
	}
	c.encoder.Encode(c.cols, len(rows), dst)
	c.encoder.Forget()
	for i, col := range c.cols {
		col.Release()
		c.cols[i] = nil
	}
}

// verbatim converts a column with spellings to one that key encoding does not normalize. The keys still
// decode as the original type.
func verbatim(c arrow.Array) arrow.Array {
	v := vector.Of(c)
	if v.Layout == types.Bytes {
		v.Type = arrow.BinaryTypes.Binary
		return v.Array()
	}
	v.Type, v.Layout, v.Ints = arrow.PrimitiveTypes.Uint64, types.Uint, make([]int64, v.Len)
	for i, x := range v.Floats {
		v.Ints[i] = int64(types.ExactOrderedFloat(x))
	}
	return v.Array()
}

// Decode appends field i of an encoded row to column at[i] of b, or skips it if at[i] is negative.
func (c *Codec) Decode(row []byte, b *batch.Builder, at []int) error {
	return c.decoder.AppendTo(row, &codecAppender{b, at})
}

// Decoder returns Decode for a fixed destination, which saves an allocation for each row.
func (c *Codec) Decoder(b *batch.Builder, at []int) func(row []byte) error {
	to := &codecAppender{b, at}
	return func(row []byte) error { return c.decoder.AppendTo(row, to) }
}

// codecAppender implements rowkey.Appender.
type codecAppender struct {
	to *batch.Builder
	at []int // by column of the row
}

func (a *codecAppender) AppendNull(col int) {
	if at := a.at[col]; at >= 0 {
		a.to.AppendNull(at)
	}
}

func (a *codecAppender) AppendBool(col int, v bool) {
	if at := a.at[col]; at >= 0 {
		a.to.AppendBool(at, v)
	}
}

func (a *codecAppender) AppendInt(col int, v int64) {
	if at := a.at[col]; at >= 0 {
		a.to.AppendInt(at, v)
	}
}

func (a *codecAppender) AppendFloat(col int, v float64) {
	if at := a.at[col]; at >= 0 {
		a.to.AppendFloat(at, v)
	}
}

func (a *codecAppender) AppendBytes(col int, v []byte) {
	if at := a.at[col]; at >= 0 {
		a.to.AppendBytes(at, v)
	}
}

func (a *codecAppender) AppendDecimal(col int, v decimal128.Num) {
	if at := a.at[col]; at >= 0 {
		a.to.AppendDecimal(at, v)
	}
}
