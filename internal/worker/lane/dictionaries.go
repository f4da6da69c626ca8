package lane

import (
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/worker/pack"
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

// unifyDictionaries minimizes the dictionaries in a section whose batches have the same types. A
// dictionary that is a prefix of a later one is replaced by it, so that it is stored once. A column
// is decoded if its dictionaries are larger than its plain strings.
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

// isPrefix reports whether a aliases the start of b.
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

// withDictionary returns the indices of c over the dictionary of from.
func withDictionary(c, from *array.Dictionary) arrow.Array {
	d := c.Data()
	data := array.NewDataWithDictionary(c.DataType(), d.Len(), d.Buffers(), d.NullN(), d.Offset(),
		from.Dictionary().Data().(*array.Data))
	defer data.Release()
	return array.MakeFromData(data)
}

// setColumn replaces column i of a batch with c, and takes ownership of c.
func setColumn(schema *arrow.Schema, to **batch.Batch, i int, c arrow.Array) {
	b := *to
	cols := pack.Retain(b.Cols)
	cols[i].Release()
	cols[i] = c
	*to = batch.Derive(b, batch.SchemaOf(schema, cols), cols)
}
