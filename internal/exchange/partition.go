package exchange

import (
	"sync"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/rowkey"
)

// newScatter returns a range partitioner on the key hash, given the start of each range.
func newScatter(starts []uint64) *batch.Scatter {
	var bounds []uint32
	for i := 1; i < len(starts); i++ {
		bounds = append(bounds, uint32(starts[i]))
	}
	return batch.NewScatter(bounds)
}

// keyer encodes and hashes the keys of rows. Only one goroutine may use it.
type keyer struct {
	columns    []int
	encoder    *rowkey.Encoder
	dictionary rowkey.DictionaryEncoder // for a key that is a single dictionary column
	buffers    sync.Pool                // of *keyBuffer; the receiving lane returns them
}

type keyBuffer struct {
	keys   rowkey.Column
	hashes []uint64
}

func newKeyer(in Input) (*keyer, error) {
	encoder, err := rowkey.NewEncoder(in.Key)
	k := &keyer{encoder: encoder, buffers: sync.Pool{New: func() any { return new(keyBuffer) }}}
	for _, f := range in.Key {
		k.columns = append(k.columns, in.Schema.FieldIndices(f.Name)[0])
	}
	return k, err
}

// keyed attaches keys and hashes to a batch without a selection. It takes ownership of b.
func (k *keyer) keyed(b *batch.Batch) *batch.Batch {
	buf := k.buffers.Get().(*keyBuffer)
	cols := make([]arrow.Array, len(k.columns))
	for i, c := range k.columns {
		cols[i] = b.Cols[c]
	}
	if len(cols) == 1 && cols[0].DataType().ID() == arrow.DICTIONARY {
		buf.hashes = k.dictionary.Encode(k.encoder, cols[0].(*array.Dictionary), &buf.keys, buf.hashes)
	} else {
		k.encoder.Encode(cols, b.N, &buf.keys)
		buf.hashes = rowkey.Hash(buf.keys, buf.hashes[:0])
	}
	return batch.Keyed(b, buf.keys, buf.hashes, func() { k.buffers.Put(buf) })
}
