package kernel

import (
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// dictionaryCache wraps a subexpression whose only input is one string column. If the column is
// dictionary-encoded, the subexpression is evaluated once per entry, and the results are cached
// across batches.
type dictionaryCache struct {
	node
	column int
	typ    arrow.DataType

	source  arrow.ArrayData // identifies the cached dictionary
	rows    int             // rows seen with this dictionary
	values  *result         // the result for each entry and then for null; nil until evaluated
	failed  map[int32]error
	entries arrow.Array // values as a string array; built on demand
}

func (o *dictionaryCache) eval(f *frame) *result {
	d, ok := f.cols[o.column].(*array.Dictionary)
	if !ok || !o.prepare(f.meter, d, f.n) {
		return o.node.eval(f)
	}
	rows := rowkey.DictionaryIndices(d)
	for i, x := range rows {
		if len(o.failed) == 0 {
			break
		}
		if why, ok := o.failed[x]; ok {
			f.fail(i, why)
		}
	}
	return o.values.at(rows)
}

// prepare accounts for n more rows of d, and reports whether cached results are available. It fills
// the cache only after seeing as many rows as d has entries, which amortizes the cost.
func (o *dictionaryCache) prepare(m *meter, d *array.Dictionary, n int) bool {
	entries := d.Dictionary()
	if o.source != entries.Data() {
		o.source, o.rows, o.values, o.entries = entries.Data(), 0, nil, nil
	}
	if o.values != nil {
		return true
	}
	if o.rows += n; o.rows < entries.Len() {
		return false
	}
	unmasked := &frame{meter: m, cols: make([]arrow.Array, o.column+1), n: entries.Len() + 1}
	unmasked.cols[o.column] = withNull(entries)
	o.values = o.node.eval(unmasked)
	o.failed = unmasked.failed
	return true
}

// withNull returns the entries of a dictionary, followed by a null.
func withNull(entries arrow.Array) arrow.Array {
	n := entries.Len()
	b := array.NewInt32Builder(memory.DefaultAllocator)
	defer b.Release()
	for i := range n {
		b.Append(int32(i))
	}
	b.AppendNull()
	all := b.NewArray()
	defer all.Release()
	typ := &arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int32, ValueType: entries.DataType()}
	return array.NewDictionaryArray(typ, all, entries)
}

// at gathers the given rows of v.
func (v *result) at(rows []int32) *result {
	out := lazyStrings(pick(v.Nulls, rows), func(i int) string { return v.str(int(rows[i])) })
	out.Layout = v.Layout
	out.Ints, out.Floats = pick(v.Ints, rows), pick(v.Floats, rows)
	out.Bools, out.Decimals = pick(v.Bools, rows), pick(v.Decimals, rows)
	return out
}

func pick[T any](from []T, rows []int32) []T {
	if from == nil {
		return nil
	}
	out := make([]T, len(rows))
	for i, x := range rows {
		out[i] = from[x]
	}
	return out
}

// dictionary returns the result as a dictionary that reuses the indices and validity of c. It
// returns nil unless the expression maps every entry to a string, and null to null.
func (o *dictionaryCache) dictionary(m *meter, c arrow.Array) arrow.Array {
	d, ok := c.(*array.Dictionary)
	if !ok || !types.IsString(o.typ) || !o.prepare(m, d, d.Len()) || len(o.failed) > 0 {
		return nil
	}
	n := d.Dictionary().Len()
	for i, null := range o.values.Nulls {
		if null != (i == n) {
			return nil
		}
	}
	if o.values.Nulls == nil && d.NullN() > 0 { // null maps to a value
		return nil
	}
	if o.entries == nil {
		o.entries = m.toArray(&result{str: o.values.str}, o.typ, n)
	}
	from := d.Data()
	typ := &arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int32, ValueType: o.typ}
	values := o.entries.Data().(*array.Data)
	data := array.NewDataWithDictionary(typ, d.Len(), from.Buffers(), from.NullN(), from.Offset(), values)
	defer data.Release()
	return array.MakeFromData(data)
}
