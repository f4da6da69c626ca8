package operator

import "github.com/sabot-stream/sabot/arrow/batch"

// EmitRows is the number of output rows that make a full batch.
const EmitRows = 8192

// BatchFull reports whether a batch has reached the limit on rows or on string bytes.
func BatchFull(rows, stringBytes int) bool { return rows >= EmitRows || stringBytes >= batch.MaxBytes }

// maxChunk is the largest number of results that are built at once, column by column.
const maxChunk = 256

// ChunkSizer chooses how many results to build between two checks of BatchFull. It doubles the
// chunk while results are small, because a single collected list may take megabytes.
type ChunkSizer int

// Next returns the size of the next chunk.
func (n ChunkSizer) Next() int { return max(1, int(n)) }

// Built records the number of results and string bytes in the last chunk.
func (n *ChunkSizer) Built(results, stringBytes int) {
	*n = ChunkSizer(min(2*n.Next(), maxChunk, batch.MaxBytes*max(1, results)/max(1, stringBytes)))
}

// EstimatesWidth reports whether a join or lookup that has collected n pairs should call FullOfPairs.
// It does so more often at first, because a few wide rows may fill a batch.
func EstimatesWidth(n int) bool { return n%64 == 0 || n&(n-1) == 0 }

// FullOfPairs reports whether n pairs fill a batch. Each joins a row of b to a row of the given bytes.
func FullOfPairs(n int, b *batch.Batch, other int64) bool {
	return n >= EmitRows || int64(n)*(b.Bytes()/int64(b.N)+other) >= batch.MaxBytes
}
