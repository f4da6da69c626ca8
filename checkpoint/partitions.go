package checkpoint

import (
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// MaxPartitions is the maximum number of partitions of a stage.
const MaxPartitions = 1 << 16

// Several entries per lane let the coordinator rebalance without splitting entries. Each entry has
// its own references, so from manyEntries on, lanes get only as many as the balance needs.
const (
	entriesPerLane = 4
	minEntries     = 8
	manyEntries    = 32
)

// TargetEntries returns the desired number of partition entries for a stage with this many lanes in
// total. One entry can cover adjacent partitions, so the manifest's size depends on the lanes only.
//
// The result is a power of two, so that a change of the lanes can split entries, but never shifts their
// bounds. It is large enough that no lane gets more than 1.2 times an even share.
func TargetEntries(lanes int) int {
	lanes = max(1, lanes)
	for n := minEntries; ; n *= 2 {
		busiest := (n + lanes - 1) / lanes
		if n >= min(entriesPerLane*lanes, manyEntries) && 5*busiest*lanes <= 6*n {
			return n
		}
	}
}

// NewStage returns an empty stage of group 0, with count partitions in at most listed entries.
func NewStage(id uint32, count, listed int) *pb.Stage {
	st := &pb.Stage{Id: id}
	bounds := boundsOf(count, listed)
	for i, lo := range bounds[:len(bounds)-1] {
		st.Partitions = append(st.Partitions, &pb.Partition{Lo: lo, Hi: bounds[i+1]})
	}
	setCount(st, count)
	return st
}

// EvenPartitions returns n empty partitions, owned by group 0, that divide the hash space evenly. n
// must be between 1 and 2^32.
func EvenPartitions(n int) []*pb.Partition { return NewStage(0, n, n).Partitions }

// CountOf returns the number of partitions of a stage.
func CountOf(st *pb.Stage) int { return max(int(st.Count), len(st.Partitions)) }

// setCount stores the partition count if it exceeds the number of entries.
func setCount(st *pb.Stage, n int) {
	st.Count = 0
	if n > len(st.Partitions) {
		st.Count = uint32(n)
	}
}

// IndexOf returns the index of the first partition that entry p covers, and how many it covers.
func IndexOf(st *pb.Stage, p *pb.Partition) (first, n int) {
	if st.Count == 0 {
		return slices.Index(st.Partitions, p), 1
	}
	at := func(hash uint64) int { return int((hash*uint64(st.Count) + HashSpace - 1) / HashSpace) }
	first = at(p.Lo)
	return first, at(p.Hi) - first
}

// boundsOf returns the hash boundaries that group count partitions into at most listed entries.
func boundsOf(count, listed int) []uint64 {
	n := min(count, listed)
	bounds := make([]uint64, n+1)
	for i := range bounds {
		bounds[i] = HashSpace * uint64(count*i/n) / uint64(count)
	}
	return bounds
}
