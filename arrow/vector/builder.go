package vector

import (
	"slices"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/bitutil"
	"github.com/apache/arrow-go/v18/arrow/decimal128"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/uncleared"
)

// Builder builds columns of canonical types one value at a time. The caller must append one value
// to every column for each row.
type Builder struct {
	cols []column
	text int // bytes of text in all columns
}

type column struct {
	t     arrow.DataType
	ints  []int64
	flts  []float64
	bits  []bool
	decs  []decimal128.Num
	offs  []int32
	bytes []byte
	valid []bool // nil if there are no nulls so far
	n     int

	repeats *repeats // of text; nil: it is always plain
}

// NewBuilder returns a builder for the schema's columns.
func NewBuilder(schema *arrow.Schema) *Builder {
	b := &Builder{cols: make([]column, schema.NumFields())}
	for i, f := range schema.Fields() {
		b.cols[i].t = f.Type
		b.cols[i].reset()
	}
	return b
}

// reset empties the column. It reserves a little more memory than the last batch needed, because growing would copy
// the whole column.
func (c *column) reset() {
	t, n, size := c.t, c.n+c.n/8, len(c.bytes)+len(c.bytes)/8
	*c = column{t: t, repeats: c.repeats}
	if c.repeats != nil {
		if c.repeats.begin(n); c.repeats.coded {
			return
		}
	}
	switch t.ID() {
	case arrow.BOOL:
		c.bits = make([]bool, 0, n)
	case arrow.STRING, arrow.BINARY:
		c.offs = append(uncleared.WithCap[int32](n+1), 0)
		c.bytes = uncleared.Make(size)[:0]
	case arrow.FLOAT32, arrow.FLOAT64:
		c.flts = uncleared.WithCap[float64](n)
	case arrow.DECIMAL128:
		c.decs = make([]decimal128.Num, 0, n)
	default:
		c.ints = uncleared.WithCap[int64](n)
	}
}

// Len returns the number of rows, counted in the first column.
func (b *Builder) Len() int {
	if len(b.cols) == 0 {
		return 0
	}
	return b.cols[0].n
}

// StringBytes returns the total size of the string and binary values.
func (b *Builder) StringBytes() int { return b.text }

func (c *column) added() {
	c.n++
	if c.valid != nil {
		c.valid = append(c.valid, true)
	}
}

func (c *column) addedAll(n int) {
	c.n += n
	if c.valid != nil {
		c.valid = append(c.valid, slices.Repeat([]bool{true}, n)...)
	}
}

// AppendInt appends to a column of integers, dates or timestamps. An unsigned integer is passed as
// int64 with the same bits.
func (b *Builder) AppendInt(col int, v int64) { b.cols[col].appendInt(v) }

func (c *column) appendInt(v int64) {
	c.ints = append(c.ints, v)
	c.added()
}

// AppendInts appends n values to a column of integers, dates or timestamps, and returns them to be set. They are valid
// until the next call.
func (b *Builder) AppendInts(col, n int) []int64 {
	c := &b.cols[col]
	from := len(c.ints)
	c.ints = slices.Grow(c.ints, n)[:from+n]
	c.addedAll(n)
	return c.ints[from:]
}

// AppendFloat appends to a column of floats.
func (b *Builder) AppendFloat(col int, v float64) {
	c := &b.cols[col]
	c.flts = append(c.flts, v)
	c.added()
}

// AppendBool appends to a column of bools.
func (b *Builder) AppendBool(col int, v bool) {
	c := &b.cols[col]
	c.bits = append(c.bits, v)
	c.added()
}

// AppendBytes appends to a column of strings or binary values.
func (b *Builder) AppendBytes(col int, v []byte) {
	b.AppendString(col, unsafe.String(unsafe.SliceData(v), len(v))) // it is only read
}

// AppendString appends to a column of strings or binary values.
func (b *Builder) AppendString(col int, v string) {
	c := &b.cols[col]
	c.appendText(v)
	b.text += len(v)
	c.added()
}

// AppendStrings appends n values to a column of strings or binary values. They are every step-th one of values, from
// the first one on.
func (b *Builder) AppendStrings(col, n int, values []string, step int) {
	c := &b.cols[col]
	if c.isCoded() {
		for k := range n {
			b.AppendString(col, values[k*step])
		}
		return
	}
	size := 0
	for k := range n {
		size += len(values[k*step])
	}
	c.offs = slices.Grow(c.offs, n)
	at := len(c.bytes)
	c.bytes = slices.Grow(c.bytes, size)[:at+size]
	for k := range n {
		at += copy(c.bytes[at:], values[k*step])
		c.offs = append(c.offs, int32(at))
	}
	b.text += size
	c.addedAll(n)
}

// AppendDecimal appends to a column of decimals.
func (b *Builder) AppendDecimal(col int, v decimal128.Num) {
	c := &b.cols[col]
	c.decs = append(c.decs, v)
	c.added()
}

// AppendNull appends a null to a column of any type.
func (b *Builder) AppendNull(col int) {
	c := &b.cols[col]
	if c.valid == nil {
		c.valid = make([]bool, c.n, c.n+16)
		for i := range c.valid {
			c.valid[i] = true
		}
	}
	c.valid = append(c.valid, false)
	c.n++
	switch c.t.ID() {
	case arrow.NULL:
	case arrow.BOOL:
		c.bits = append(c.bits, false)
	case arrow.STRING, arrow.BINARY:
		if c.isCoded() {
			c.repeats.indexes = append(c.repeats.indexes, 0)
			break
		}
		c.offs = append(c.offs, int32(len(c.bytes)))
	case arrow.FLOAT32, arrow.FLOAT64:
		c.flts = append(c.flts, 0)
	case arrow.DECIMAL128:
		c.decs = append(c.decs, decimal128.Num{})
	default:
		c.ints = append(c.ints, 0)
	}
}

// Truncate removes all rows from row n on.
func (b *Builder) Truncate(n int) {
	for i := range b.cols {
		b.TruncateColumn(i, n)
	}
}

// ColumnLen returns the number of values in a column. It exceeds Len while a row is being appended.
func (b *Builder) ColumnLen(col int) int { return b.cols[col].n }

// TruncateColumn removes the values of a column from row n on.
func (b *Builder) TruncateColumn(col, n int) {
	c := &b.cols[col]
	if c.n <= n {
		return
	}
	c.n = n
	if c.isCoded() {
		b.text -= c.truncateIndexes(n)
	}
	if c.valid != nil {
		c.valid = c.valid[:n]
	}
	switch c.t.ID() {
	case arrow.NULL:
	case arrow.BOOL:
		c.bits = c.bits[:n]
	case arrow.STRING, arrow.BINARY:
		if c.isCoded() {
			break
		}
		c.offs = c.offs[:n+1]
		b.text -= len(c.bytes) - int(c.offs[n])
		c.bytes = c.bytes[:c.offs[n]]
	case arrow.FLOAT32, arrow.FLOAT64:
		c.flts = c.flts[:n]
	case arrow.DECIMAL128:
		c.decs = c.decs[:n]
	default:
		c.ints = c.ints[:n]
	}
}

// Build returns the columns and empties the builder. The caller must release them.
func (b *Builder) Build() []arrow.Array {
	b.text = 0
	out := make([]arrow.Array, len(b.cols))
	for i := range b.cols {
		out[i] = b.cols[i].build()
		b.cols[i].reset()
	}
	return out
}

func (c *column) build() arrow.Array {
	if c.t.ID() == arrow.NULL {
		return array.NewNull(c.n)
	}
	if c.isCoded() && c.repeats.known == nil { // all rows are null, so the dictionary would be empty
		c.expand()
	}
	var valid *memory.Buffer
	nulls := 0
	if c.valid != nil {
		bits := make([]byte, (c.n+7)/8)
		for i, v := range c.valid {
			if v {
				bitutil.SetBit(bits, i)
			} else {
				nulls++
			}
		}
		valid = memory.NewBufferBytes(bits)
	}
	if c.isCoded() {
		return c.repeats.dictionary(c.t, valid, nulls)
	}
	data := array.NewData(c.t, c.n, append([]*memory.Buffer{valid}, c.buffers()...), nil, nulls, 0)
	defer data.Release()
	return array.MakeFromData(data)
}

func (c *column) buffers() []*memory.Buffer {
	one := func(b []byte) []*memory.Buffer { return []*memory.Buffer{memory.NewBufferBytes(b)} }
	switch c.t.ID() {
	case arrow.BOOL:
		bits := make([]byte, (c.n+7)/8)
		for i, v := range c.bits {
			if v {
				bitutil.SetBit(bits, i)
			}
		}
		return one(bits)
	case arrow.STRING, arrow.BINARY:
		return []*memory.Buffer{memory.NewBufferBytes(bytesOf(c.offs)), memory.NewBufferBytes(c.bytes)}
	case arrow.FLOAT64:
		return one(bytesOf(c.flts))
	case arrow.FLOAT32:
		return one(bytesOf(narrowed[float32](c.flts)))
	case arrow.DECIMAL128:
		return one(bytesOf(c.decs))
	case arrow.INT8, arrow.UINT8:
		return one(bytesOf(narrowed[int8](c.ints)))
	case arrow.INT16, arrow.UINT16:
		return one(bytesOf(narrowed[int16](c.ints)))
	case arrow.INT32, arrow.UINT32, arrow.DATE32:
		return one(bytesOf(narrowed[int32](c.ints)))
	}
	return one(bytesOf(c.ints))
}

func narrowed[T int8 | int16 | int32 | float32, F int64 | float64](v []F) []T {
	out := make([]T, len(v))
	for i, x := range v {
		out[i] = T(x)
	}
	return out
}

// bytesOf returns the memory of a slice.
func bytesOf[T any](v []T) []byte {
	var zero T
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(v))), len(v)*int(unsafe.Sizeof(zero)))
}
