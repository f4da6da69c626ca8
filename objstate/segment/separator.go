package segment

import "bytes"

// The key of an ordered table may contain a whole row. Like LevelDB's, the index therefore keeps
// only as much of a key as separates its block from the neighboring one.
const (
	// minBoundBytes keeps the hash32, and leaves most keys whole.
	minBoundBytes = 32
	// boundMargin is the number of bytes that a bound keeps beyond those that it shares with its
	// neighbor. If a suffix starts with a time, a bound within one stream key has that whole time.
	boundMargin = 8
)

// addBlock adds a block with the given first and last keys to the index. Its upper bound stays
// whole until the next key is known.
func (w *Writer) addBlock(b BlockInfo, first, last []byte) {
	n := w.shortenLast(first)
	b.First, b.Last = bytes.Clone(first[:min(n, len(first))]), bytes.Clone(last)
	w.blocks = append(w.blocks, b)
	w.rows += b.Rows
}

// shortenLast shortens the upper bound of the last block, if there is one. next is the following
// key, or nil at the end. It returns the length to which that key may be cut.
func (w *Writer) shortenLast(next []byte) (length int) {
	if len(w.blocks) == 0 {
		return minBoundBytes
	}
	b := &w.blocks[len(w.blocks)-1]
	shared := 0
	for shared < min(len(b.Last), len(next)) && b.Last[shared] == next[shared] {
		shared++
	}
	length = max(minBoundBytes, shared+boundMargin)
	// A prefix sorts before its key, so the bound must end in a byte that can be incremented.
	for i := length; i+1 < len(b.Last); i++ {
		if b.Last[i] < 0xff {
			b.Last = bytes.Clone(b.Last[:i+1])
			b.Last[i]++
			break
		}
	}
	return length
}
