package lane

import (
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

// decodeLargeDictionaries decodes each column of a section whose dictionaries are larger than its plain
// strings, as after a selective filter. The batches must have the same types.
func decodeLargeDictionaries(schema *arrow.Schema, batches []*batch.Batch) error {
	for i := range batches[0].Cols {
		if batches[0].Cols[i].DataType().ID() != arrow.DICTIONARY {
			continue
		}
		var last arrow.ArrayData
		var plainBytes, dictionaries int64
		for _, b := range batches {
			plainBytes += batch.Bytes(b.Cols[i : i+1])
			// A dictionary that consecutive batches share is stored once.
			if entries := b.Cols[i].(*array.Dictionary).Dictionary(); entries.Data() != last {
				last = entries.Data()
				dictionaries += batch.Bytes([]arrow.Array{entries})
			}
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

// setColumn replaces column i of a batch with c, and takes ownership of c.
func setColumn(schema *arrow.Schema, to **batch.Batch, i int, c arrow.Array) {
	b := *to
	cols := pack.Retain(b.Cols)
	cols[i].Release()
	cols[i] = c
	*to = batch.Derive(b, batch.SchemaOf(schema, cols), cols)
}
