package checkpoint

import (
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// MaxPartitions is the maximum number of partitions of a stage.
const MaxPartitions = 1 << 16

// A stage has several entries for each lane, so that shares of work can be moved between workers,
// and a minimum number of entries in any case.
const (
	entriesPerLane = 4
	minEntries     = 16
)

// TargetEntries returns how many entries a stage should have if its workers have the given number of lanes
// in total. A stage with more partitions stores neighbours as one entry, so the size of a manifest and
// the cost of a commit depend on the workers and not on the number of partitions.
func TargetEntries(lanes int) int { return max(minEntries, entriesPerLane*lanes) }

// NewStage returns a keyed stage without state, owned by group 0. It has count partitions, stored
// in at most listed entries.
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

// setCount sets the number of partitions of a stage after its entries have been filled in. It is
// stored only if it differs from the number of entries.
func setCount(st *pb.Stage, n int) {
	if st.Count = 0; n > len(st.Partitions) {
		st.Count = uint32(n)
	}
}

// IndexOf returns the index of the first partition that entry p of a stage stands for, and the
// number of partitions that it stands for.
func IndexOf(st *pb.Stage, p *pb.Partition) (first, n int) {
	if st.Count == 0 {
		return slices.Index(st.Partitions, p), 1
	}
	at := func(hash uint64) int { return int((hash*uint64(st.Count) + HashSpace - 1) / HashSpace) }
	first = at(p.Lo)
	return first, at(p.Hi) - first
}

// boundsOf returns the hashes at which the entries begin, followed by the end of the hash space, if
// count partitions are stored in at most listed entries.
func boundsOf(count, listed int) []uint64 {
	n := min(count, listed)
	bounds := make([]uint64, n+1)
	for i := range bounds {
		bounds[i] = HashSpace * uint64(count*i/n) / uint64(count)
	}
	return bounds
}
