package operators

import "github.com/sabot-stream/sabot/arrow/batch"

// emitRows is the number of output rows that make a full batch.
const emitRows = 8192

// full reports whether emitted rows fill a batch, by their number or by their bytes of text.
func full(rows, text int) bool { return rows >= emitRows || text >= batch.MaxBytes }

// emitTogether is the largest number of results that are built together, column by column.
const emitTogether = 256

// together is how many results are built together. Only then is their text compared with the limit of a batch, so
// their number follows from the text of the last ones: a list of values may take a megabyte for each key.
type together int

// most returns the number for the next results.
func (n together) most() int { return max(1, int(n)) }

// built notes how much text the last results have.
func (n *together) built(results, text int) {
	*n = together(min(2*n.most(), emitTogether, batch.MaxBytes*max(1, results)/max(1, text)))
}

// widthEvery is how often a join or lookup estimates the size of the pairs that it has collected.
const widthEvery = 64

// fullOfPairs reports whether n pairs fill a batch. Each joins a row of b to a row of the given bytes.
func fullOfPairs(n int, b *batch.Batch, other int64) bool {
	return n >= emitRows || int64(n)*(b.Bytes()/int64(b.N)+other) >= 4*batch.MaxBytes
}
