package kernel

import (
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/plan"
)

// ofText is an operation that reads one column of text and no other. Where the column is a dictionary, each of its texts is
// evaluated once, however many rows and batches have it.
type ofText struct {
	node
	column int
	typ    arrow.DataType

	of     arrow.ArrayData // the dictionary below
	rows   int             // number of rows that have had it
	values *vec            // by text, and at last for null; nil: not evaluated yet
	bad    map[int32]string
	texts  arrow.Array // the values as the texts of a dictionary; nil: not needed so far
}

// onceForText wraps the operation e if it reads one column of text.
func (c compiler) onceForText(e plan.Expr, n node, t arrow.DataType) node {
	names := e.Columns()
	if len(names) == 0 {
		return n
	}
	for _, name := range names {
		if name != names[0] {
			return n
		}
	}
	i := c.in.FieldIndices(names[0])[0]
	if !isText(c.in.Field(i).Type) {
		return n
	}
	return &ofText{node: n, column: i, typ: t}
}

func (o *ofText) eval(f *frame) *vec {
	d, ok := f.cols[o.column].(*array.Dictionary)
	if !ok || !o.know(d, f.n) {
		return o.node.eval(f)
	}
	rows := rowkey.DictionaryIndices(d)
	for i, x := range rows {
		if len(o.bad) == 0 {
			break
		}
		if why, ok := o.bad[x]; ok {
			f.fail(i, why)
		}
	}
	return o.values.at(f, rows)
}

// know evaluates the texts of the dictionary of n more rows, and reports whether it has. It waits until as many rows
// have had the dictionary as there are texts, because they may be all.
func (o *ofText) know(d *array.Dictionary, n int) bool {
	texts := d.Dictionary()
	if o.of != texts.Data() {
		o.of, o.rows, o.values, o.texts = texts.Data(), 0, nil, nil
	}
	if o.values != nil {
		return true
	}
	if o.rows += n; o.rows < texts.Len() {
		return false
	}
	alone := &frame{cols: make([]arrow.Array, o.column+1), n: texts.Len() + 1}
	alone.cols[o.column] = withNull(texts)
	o.values = o.node.eval(alone)
	o.bad = alone.bad
	return true
}

// withNull returns a column of texts with a null behind them.
func withNull(texts arrow.Array) arrow.Array {
	n := texts.Len()
	b := array.NewInt32Builder(memory.DefaultAllocator)
	defer b.Release()
	for i := range n {
		b.Append(int32(i))
	}
	b.AppendNull()
	all := b.NewArray()
	defer all.Release()
	return array.NewDictionaryArray(&arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int32, ValueType: texts.DataType()}, all, texts)
}

// at returns the values at the given places, one for each row.
func (v *vec) at(f *frame, rows []int32) *vec {
	out := &vec{}
	if v.null != nil {
		out.null = pick(f.newBools(), v.null, rows)
	}
	switch {
	case v.ints != nil:
		out.ints = pick(f.newInts(), v.ints, rows)
	case v.floats != nil:
		out.floats = pick(f.newFloats(), v.floats, rows)
	case v.bools != nil:
		out.bools = pick(f.newBools(), v.bools, rows)
	case v.decs != nil:
		out.decs = pick(f.newDecs(), v.decs, rows)
	case v.text != nil:
		out.text = func(i int) string { return v.text(int(rows[i])) }
	}
	return out
}

func pick[T any](out, from []T, rows []int32) []T {
	for i, x := range rows {
		out[i] = from[x]
	}
	return out
}

// dictionary returns the value of each row as a dictionary that shares the indexes of column c. It returns nil unless the
// operation has a text for each text of the column, and null for null.
func (o *ofText) dictionary(c arrow.Array) arrow.Array {
	d, ok := c.(*array.Dictionary)
	if !ok || !isText(o.typ) || !o.know(d, d.Len()) || len(o.bad) > 0 {
		return nil
	}
	n := d.Dictionary().Len()
	for i, null := range o.values.null {
		if null != (i == n) {
			return nil
		}
	}
	if o.values.null == nil && d.NullN() > 0 { // null has a value
		return nil
	}
	if o.texts == nil {
		o.texts = toArray(&vec{text: o.values.text}, o.typ, n)
	}
	from := d.Data()
	typ := &arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int32, ValueType: o.typ}
	data := array.NewDataWithDictionary(typ, d.Len(), from.Buffers(), from.NullN(), from.Offset(), o.texts.Data().(*array.Data))
	defer data.Release()
	return array.MakeFromData(data)
}
