package objstate

import (
	"encoding/binary"
	"slices"
	"sort"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// run is an immutable sorted run in memory: rows with distinct keys in ascending order, as in a
// segment. It is divided into blocks, so that a merge can free its inputs as it goes.
type run struct {
	blocks []block
	rows   int
	bytes  int64
	latest base.Time // an upper bound on the times of the rows, if the table has periods
}

// block is a piece of a run. Its rows have the columns of blockSchema, and never change.
type block struct {
	rows   *segment.Rows
	hashes []uint32 // the hash32 of each row, which lets a search skip the keys
	// The rows before this index have moved to the output of a merge.
	from int
	// start is the number that the row at index 0 has within its run.
	start       int
	first, last uint32 // the hashes at both ends
	density     int64  // rows for each 2^32 hashes
	keyWidth    int    // see segment.Rows.KeyWidth
	bytes       int64
	// The range of the times, if the table has periods.
	earliest, latest base.Time
}

// A block has at most blockRows rows, and fewer if they exceed blockBytes.
const blockRows, blockBytes = 4096, 256 << 10

// rowIndexBytes is the memory for the hash and the key offset of a row.
const rowIndexBytes = 8

// end returns the number that follows the last row of the block.
func (b *block) end() int { return b.start + len(b.hashes) }

// newBlock takes ownership of some rows. If they are timed, their last column has the times.
func newBlock(rows *segment.Rows, isTimed bool) block {
	n := rows.Len()
	b := block{rows: rows, hashes: make([]uint32, n), keyWidth: rows.KeyWidth()}
	for i, at := range rows.KeyOffsets[:n] {
		b.hashes[i] = binary.BigEndian.Uint32(rows.KeyBytes[at:])
	}
	b.first, b.last = b.hashes[0], b.hashes[n-1]
	b.density = int64(n-1) << 32 / int64(max(1, b.last-b.first))
	if isTimed {
		times := rows.Cols[len(rows.Cols)-1].Ints
		b.earliest, b.latest = base.Time(slices.Min(times)), base.Time(slices.Max(times))
	}
	const blockOverhead, columnOverhead = 256, 320
	b.bytes = rows.Bytes() + int64(rowIndexBytes*n+blockOverhead+columnOverhead*len(rows.Cols))
	for i := range rows.Cols {
		b.bytes += int64(len(rows.Cols[i].Valid)) - shareIfConstant(&rows.Cols[i], n)
	}
	return b
}

// Blocks share these read-only values. Most counts are 1, and many columns are unused or all null.
var (
	sharedInts    = [2][]int64{make([]int64, blockRows), slices.Repeat([]int64{1}, blockRows)}
	sharedOffsets = make([]uint32, blockRows+1)
)

// shareIfConstant replaces the n values of a column by a shared slice if they are all 0, all 1 or all
// empty. It returns the number of bytes that this frees.
func shareIfConstant(c *Column, n int) (freed int64) {
	if c.Offsets != nil && len(c.Bytes) == 0 {
		c.Offsets = sharedOffsets[: n+1 : n+1]
		return 4 * int64(n)
	}
	for _, shared := range sharedInts {
		if slices.Equal(c.Ints, shared[:n]) {
			c.Ints = shared[:n:n]
			return 8 * int64(n)
		}
	}
	return 0
}

// append adds a block whose keys follow the run's keys.
func (r *run) append(b block) {
	if n := len(r.blocks); n > 0 {
		b.start, r.latest = r.blocks[n-1].end(), max(r.latest, b.latest)
	} else {
		r.latest = b.latest
	}
	r.blocks = append(r.blocks, b)
	r.rows += len(b.hashes)
	r.bytes += b.bytes
}

// clone returns a run with the same rows, which a merge can consume without affecting r.
func (r run) clone() run {
	r.blocks = slices.Clone(r.blocks)
	return r
}

// moveUpTo removes the rows up to a key, or all rows if that is nil, and adds them to the current
// input of a merge.
func (r *run) moveUpTo(last []byte, m *segment.Merger) {
	for len(r.blocks) > 0 {
		b := &r.blocks[0]
		to := len(b.hashes)
		if last != nil && string(b.rows.Key(to-1)) > string(last) {
			to = b.from + sort.Search(to-b.from, func(i int) bool { return string(b.rows.Key(b.from+i)) > string(last) })
		}
		m.AddHashed(b.rows, b.from, b.hashes[b.from:to])
		r.rows -= to - b.from
		if to < len(b.hashes) {
			b.from, b.first = to, b.hashes[to]
			return
		}
		r.bytes -= b.bytes
		*b = block{} // so that its memory can be collected
		r.blocks = r.blocks[1:]
	}
}

// blockFor returns the index of the first block, from a given one on, that has a hash of at least
// the given one. That may be len(r.blocks).
func (r *run) blockFor(hash uint32, from int) int {
	// The keys of a step are sorted, so the answer is usually near.
	to := from
	for step := 1; to < len(r.blocks) && r.blocks[to].last < hash; step *= 2 {
		from, to = to+1, min(to+step, len(r.blocks))
	}
	for from < to {
		if middle := (from + to) / 2; r.blocks[middle].last < hash {
			from = middle + 1
		} else {
			to = middle
		}
	}
	return from
}

// guess returns the index at which a hash would be if the hashes of the block were evenly spaced, given the
// hash at another index. They are random, so each such step of an interpolation search leaves about the square
// root of the error. Both hashes must be within the block's range.
func (b *block) guess(hash uint32, index int, hashThere uint32) int {
	return max(b.from, min(len(b.hashes)-1, index+int((int64(hash)-int64(hashThere))*b.density>>32)))
}

// firstGuess is guess from the start of the block. The hash must be at most b.last.
func (b *block) firstGuess(hash uint32) int { return b.guess(max(hash, b.first), b.from, b.first) }

// betterGuess improves on the result of firstGuess.
func (b *block) betterGuess(hash uint32, index int) int {
	return b.guess(max(hash, b.first), index, b.hashes[index])
}

// find is search without a guess.
func (b *block) find(hash uint32) int { return b.search(hash, b.betterGuess(hash, b.firstGuess(hash))) }

// search returns the index of the first row whose hash is at least the given one, starting from a
// guess. The block must have such a row.
func (b *block) search(hash uint32, guess int) int {
	// The guess is far off if one key has many rows, so the steps double.
	from, to := guess, guess
	for step := 4; from > b.from && b.hashes[from] >= hash; step *= 2 {
		from, to = max(b.from, from-step), from
	}
	for step := 4; b.hashes[to] < hash; step *= 2 {
		from, to = to+1, min(len(b.hashes)-1, to+step)
	}
	for to-from > 4 {
		if middle := (from + to) / 2; b.hashes[middle] < hash {
			from = middle + 1
		} else {
			to = middle
		}
	}
	for b.hashes[from] < hash {
		from++
	}
	return from
}

// stretch is the rows of a run with the numbers [from,to). All of them lie in its blocks.
type stretch struct {
	blocks   []block
	from, to int
}

func (s *stretch) len() int { return s.to - s.from }

// withHash returns the rows of a run that have a hash.
func (r *run) withHash(hash uint32) stretch {
	at := r.blockFor(hash, 0)
	if at == len(r.blocks) {
		return stretch{}
	}
	b := &r.blocks[at]
	return r.stretchFrom(at, b.find(hash), hash)
}

// stretchFrom returns the rows with a hash, given the block and the index at which they would begin.
func (r *run) stretchFrom(at, index int, hash uint32) stretch {
	b, last := &r.blocks[at], at
	if b.hashes[index] != hash {
		return stretch{}
	}
	from := b.start + index
	if b.last == hash {
		next := r.blocks[at+1:]
		last += sort.Search(len(next), func(i int) bool { return next[i].first != hash })
		if last > at {
			b, index = &r.blocks[last], 0
		}
	}
	switch {
	case b.last == hash:
		index = len(b.hashes)
	case b.hashes[index+1] != hash: // most keys have one row in a run
		index++
	default:
		index = b.search(hash+1, index+1)
	}
	return stretch{r.blocks[at : last+1], from, b.start + index}
}

// within returns the rows of a run whose hashes are in [lo,hi).
func (r *run) within(lo, hi uint64) stretch {
	number := func(hash uint64) int {
		at := len(r.blocks)
		if hash < 1<<32 {
			at = r.blockFor(uint32(hash), 0)
		}
		if at == len(r.blocks) {
			return r.blocks[at-1].end()
		}
		b := &r.blocks[at]
		return b.start + b.find(uint32(hash))
	}
	if len(r.blocks) == 0 {
		return stretch{}
	}
	return stretch{r.blocks, number(lo), number(hi)}
}

// blockOf returns the index of the block that has the row with a number.
func (s *stretch) blockOf(number int) int {
	if len(s.blocks) == 1 {
		return 0
	}
	return sort.Search(len(s.blocks), func(i int) bool { return s.blocks[i].end() > number })
}

// key returns the key of the row with a number.
func (s *stretch) key(number int) []byte {
	b := &s.blocks[s.blockOf(number)]
	return b.rows.Key(number - b.start)
}

// search returns the number of the first row whose key, without its hash32, has reached some point.
// It returns s.to if there is none.
func (s *stretch) search(reached func(rest []byte) bool) int {
	return s.from + sort.Search(s.len(), func(i int) bool { return reached(s.key(s.from + i)[4:]) })
}

// pieces yields each block with the indices of its rows that are in the stretch.
func (s *stretch) pieces(yield func(b *block, from, to int)) {
	for at, from := s.blockOf(s.from), s.from; from < s.to; at++ {
		b := &s.blocks[at]
		to := min(s.to, b.end())
		yield(b, from-b.start, to-b.start)
		from = to
	}
}

// addTo adds the rows to the current input of a merge.
func (s *stretch) addTo(m *segment.Merger) {
	s.pieces(func(b *block, from, to int) { m.AddHashed(b.rows, from, b.hashes[from:to]) })
}
