package operator

import "github.com/sabot-stream/sabot/arrow/batch"

// EmitRows is the number of output rows that make a full batch.
const EmitRows = 8192

// BatchFull reports whether emitted rows fill a batch, by their number or by their bytes of text.
func BatchFull(rows, text int) bool { return rows >= EmitRows || text >= batch.MaxBytes }

// emitTogether is the largest number of results that are built together, column by column.
const emitTogether = 256

// ChunkSizer is how many results are built together. Only then is their text compared with the limit of a batch, so
// their number follows from the text of the last ones: a list of values may take a megabyte for each key.
type ChunkSizer int

// Next returns the number for the next results.
func (n ChunkSizer) Next() int { return max(1, int(n)) }

// Built notes how much text the last results have.
func (n *ChunkSizer) Built(results, text int) {
	*n = ChunkSizer(min(2*n.Next(), emitTogether, batch.MaxBytes*max(1, results)/max(1, text)))
}

// WidthEvery is how often a join or lookup estimates the size of the pairs that it has collected.
const WidthEvery = 64

// FullOfPairs reports whether n pairs fill a batch. Each joins a row of b to a row of the given bytes.
func FullOfPairs(n int, b *batch.Batch, other int64) bool {
	return n >= EmitRows || int64(n)*(b.Bytes()/int64(b.N)+other) >= 4*batch.MaxBytes
}
