package lane

import (
	"slices"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
)

// sameTypes reports whether two batches of a stream have dictionaries in the same columns.
func sameTypes(a, b *batch.Batch) bool {
	for i, c := range a.Cols {
		if (c.DataType().ID() == arrow.DICTIONARY) != (b.Cols[i].DataType().ID() == arrow.DICTIONARY) {
			return false
		}
	}
	return true
}

// unifyDictionaries prepares the batches of a section, which have the same types. If the dictionary of a batch is the
// beginning of that of the next one, it gets the latter, so that the section has it only once. Columns whose dictionary
// takes more than their texts become plain.
func unifyDictionaries(schema *arrow.Schema, batches []*batch.Batch) error {
	for i := range batches[0].Cols {
		if batches[0].Cols[i].DataType().ID() != arrow.DICTIONARY {
			continue
		}
		var last *array.Dictionary
		plainBytes, dictionaries := int64(0), int64(0)
		for k := len(batches) - 1; k >= 0; k-- {
			c := batches[k].Cols[i].(*array.Dictionary)
			plainBytes += batch.Bytes(batches[k].Cols[i : i+1])
			if last != nil && isPrefix(c.Dictionary(), last.Dictionary()) {
				setColumn(schema, &batches[k], i, withDictionary(c, last))
				continue
			}
			last, dictionaries = c, dictionaries+batch.Bytes([]arrow.Array{c.Dictionary()})
		}
		if dictionaries <= plainBytes {
			continue
		}
		for k := range batches {
			plain, err := batch.DecodeDictionary(batches[k].Cols[i])
			if err != nil {
				return err
			}
			setColumn(schema, &batches[k], i, plain)
		}
	}
	return nil
}

// isPrefix reports whether the texts of a are in the same memory as the first ones of b.
func isPrefix(a, b arrow.Array) bool {
	if a.Data() == b.Data() {
		return true
	}
	if a.Len() == 0 || a.Len() > b.Len() || a.Data().Offset() != b.Data().Offset() {
		return false
	}
	for i, x := range a.Data().Buffers()[1:] {
		y := b.Data().Buffers()[1+i]
		if x == nil || y == nil || unsafe.SliceData(x.Bytes()) != unsafe.SliceData(y.Bytes()) {
			return false
		}
	}
	return true
}

// withDictionary returns a column with the dictionary of another one.
func withDictionary(c, from *array.Dictionary) arrow.Array {
	d := c.Data()
	data := array.NewDataWithDictionary(c.DataType(), d.Len(), d.Buffers(), d.NullN(), d.Offset(),
		from.Dictionary().Data().(*array.Data))
	defer data.Release()
	return array.MakeFromData(data)
}

// setColumn replaces a column of a batch by another one, which it takes over. Schema is that of the stream.
func setColumn(schema *arrow.Schema, to **batch.Batch, i int, c arrow.Array) {
	b := *to
	cols := slices.Clone(b.Cols)
	for _, x := range cols {
		x.Retain()
	}
	cols[i].Release()
	cols[i] = c
	*to = batch.Derive(b, batch.SchemaOf(schema, cols), cols)
}
