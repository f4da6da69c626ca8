package batch

import (
	"sync"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/arrow/uncleared"
)

// Scatter divides batches by lane: it counts the rows of each lane, and sorts the row numbers by lane. Only one goroutine may
// use a Scatter; any goroutine may release the batches that it returns.
type Scatter struct {
	bounds []uint32   // first hash32 of lanes 1, 2 and so on
	first  [256]uint8 // by the upper byte of a hash32: the lowest lane it can belong to
	pool   sync.Pool
	lane   []uint8 // of each row
	perm   []int32 // row numbers, sorted by lane
	second []int32 // rows of the second of two lanes
	starts []int32 // start of each lane in perm
}

// NewScatter returns a Scatter for at most 256 lanes. Their ranges of hash32 start at 0 and at each
// of bounds, which must ascend.
func NewScatter(bounds []uint32) *Scatter {
	s := &Scatter{
		bounds: bounds,
		pool:   sync.Pool{New: func() any { return &arena{} }},
		starts: make([]int32, len(bounds)+2),
	}
	for top := range s.first {
		s.first[top] = s.laneFrom(0, uint32(top)<<24)
	}
	return s
}

// laneFrom returns the lane of hash32 h, which must be l or a later one.
func (s *Scatter) laneFrom(l uint8, h uint32) uint8 {
	for int(l) < len(s.bounds) && h >= s.bounds[l] {
		l++
	}
	return l
}

// Split returns one compact batch for each lane, or nil for a lane without rows. It consumes b,
// which must be compact and have keys, but no origin.
func (s *Scatter) Split(b *Batch) []*Batch {
	return s.divide(b, func(idx []int32) *Batch { return s.gather(b, idx) })
}

// mostSharing is the largest number of lanes that share columns. Each of them reads most of the memory, so copies are
// better for more lanes.
const mostSharing = 4

// SplitZeroCopy is Split for batches that are soon processed: a few lanes select their rows of the same columns, without a copy.
func (s *Scatter) SplitZeroCopy(b *Batch) []*Batch {
	for _, c := range b.Cols {
		c.NullN() // Arrow caches the count at its first use, which the lanes must not race for
	}
	if n := len(s.bounds); n == 0 || n >= mostSharing {
		return s.Split(b)
	}
	s.perm = uncleared.WithCap[int32](b.N) // the batches keep it
	return s.divide(b, func(idx []int32) *Batch {
		b.Retain()
		return Select(b, idx)
	})
}

// divide calls part with the rows of each lane that has any.
func (s *Scatter) divide(b *Batch, part func(idx []int32) *Batch) []*Batch {
	out := make([]*Batch, len(s.bounds)+1)
	if len(s.bounds) == 0 {
		out[0] = b
		return out
	}
	defer b.Release()
	s.order(b.Hashes)
	for l := range out {
		if from, to := s.starts[l], s.starts[l+1]; from < to {
			out[l] = part(s.perm[from:to:to])
		}
	}
	return out
}

// order sets perm and starts for the given hashes.
func (s *Scatter) order(hashes []uint64) {
	n := len(hashes)
	if cap(s.perm) < n {
		s.perm = make([]int32, n)
	}
	s.perm = s.perm[:n]
	if len(s.bounds) == 1 {
		s.halve(hashes)
		return
	}
	if cap(s.lane) < n {
		s.lane = make([]uint8, n)
	}
	s.lane = s.lane[:n]
	clear(s.starts)
	for i, h := range hashes {
		x := rowkey.Hash32(h)
		s.lane[i] = s.laneFrom(s.first[x>>24], x)
	}
	// A counting sort keeps the rows of a lane in order.
	var count [257]int32
	for _, l := range s.lane {
		count[l]++
	}
	sum := int32(0)
	for l := range len(s.bounds) + 1 {
		s.starts[l] = sum
		sum += count[l]
		count[l] = s.starts[l]
	}
	s.starts[len(s.bounds)+1] = sum
	for i, l := range s.lane {
		s.perm[count[l]] = int32(i)
		count[l]++
	}
}

// halve is order for two lanes. Every row is written to the end of both, and only one of them moves on: a
// branch would be mispredicted for every other row.
func (s *Scatter) halve(hashes []uint64) {
	if cap(s.second) < len(hashes) {
		s.second = make([]int32, len(hashes))
	}
	first, second := s.perm, s.second[:len(hashes)]
	bound, n := uint64(s.bounds[0]), 0
	for i, h := range hashes {
		first[n], second[i-n] = int32(i), int32(i)
		n += int((uint64(rowkey.Hash32(h)) - bound) >> 63) // 1 if it is below the bound
	}
	copy(first[n:], second[:len(hashes)-n])
	s.starts[0], s.starts[1], s.starts[2] = 0, int32(n), int32(len(hashes))
}

func (s *Scatter) gather(b *Batch, idx []int32) *Batch {
	m := s.pool.Get().(*arena)
	cols := make([]arrow.Array, len(b.Cols))
	for i, c := range b.Cols {
		cols[i] = gather(c, idx, m)
	}
	d := New(b.Schema, cols, len(idx), func() {
		m.reset()
		s.pool.Put(m)
	})
	d.Rows, d.shared = b.Rows.take(idx, m), true
	return d
}
