package batch

import (
	"sync"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/rows/uncleared"
)

// Scatter hash-partitions batches among lanes, with a counting sort of the row indices. It is not
// safe for concurrent use, but any goroutine may release the batches that it returns.
type Scatter struct {
	bounds []uint32   // first hash32 of lanes 1, 2 and so on
	first  [256]uint8 // lowest candidate lane for each top byte of a hash32
	pool   sync.Pool
	lane   []uint8 // each row's lane
	perm   []int32 // row numbers, sorted by lane
	second []int32 // scratch space for halve
	all    []int32 // 0, 1, 2 and so on
	starts []int32 // start of each lane in perm
}

// NewScatter returns a Scatter for at most 256 lanes. The first lane's hash range starts at 0, and
// bounds holds the ascending starts of the other ranges.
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

// laneFrom returns the lane that owns h, searching upward from lane l.
func (s *Scatter) laneFrom(l uint8, h uint32) uint8 {
	for int(l) < len(s.bounds) && h >= s.bounds[l] {
		l++
	}
	return l
}

// Split returns one compact batch for each lane, or nil for a lane without rows. It consumes b,
// which must be compact and have keys, but no origin.
func (s *Scatter) Split(b *Batch) []*Batch {
	return s.partition(b, func(idx []int32) *Batch { return s.Gather(b, idx) })
}

// maxZeroCopyLanes is the maximum number of lanes for SplitZeroCopy. Each lane touches most cache
// lines of shared columns, so copying is cheaper for more lanes.
const maxZeroCopyLanes = 4

// SplitZeroCopy is like Split, but for a few lanes it returns selections over the columns of b.
// Each result pins all of b, so it should be processed promptly.
func (s *Scatter) SplitZeroCopy(b *Batch) []*Batch {
	for _, c := range b.Cols {
		countNulls(c)
	}
	if n := len(s.bounds); n == 0 || n >= maxZeroCopyLanes {
		return s.Split(b)
	}
	s.perm = uncleared.WithCap[int32](b.N) // the results retain this buffer
	return s.partition(b, func(idx []int32) *Batch {
		b.Retain()
		return Select(b, idx)
	})
}

// partition calls part with the row indices of each non-empty lane.
func (s *Scatter) partition(b *Batch, part func(idx []int32) *Batch) []*Batch {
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
		s.orderTwoLanes(hashes)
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
	// A counting sort is stable, so the rows of a key stay in order.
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

// orderTwoLanes is a branch-free version of order for two lanes. It writes each row to both lists
// and advances only one list, because a branch on the hash would be mispredicted half the time.
func (s *Scatter) orderTwoLanes(hashes []uint64) {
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

// Gather copies some rows of b, which must be compact, into a batch of pooled memory. It does not
// consume b.
func (s *Scatter) Gather(b *Batch, idx []int32) *Batch {
	m := s.pool.Get().(*arena)
	cols := make([]arrow.Array, len(b.Cols))
	for i, c := range b.Cols {
		cols[i] = gather(c, idx, m)
	}
	d := New(b.Schema, cols, len(idx), func() {
		m.reset()
		s.pool.Put(m)
	})
	d.Rows, d.pooled = b.Rows.take(idx, m), true
	return d
}

// Copy is Gather for all rows of b.
func (s *Scatter) Copy(b *Batch) *Batch {
	for len(s.all) < b.N {
		s.all = append(s.all, int32(len(s.all)))
	}
	return s.Gather(b, s.all[:b.N])
}
