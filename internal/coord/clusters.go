package coord

import (
	"cmp"
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// cluster is a set of overlapping periods of one table in a hash range. It has more than one
// period only after a merge of partitions that divided time differently.
type cluster struct {
	keySpace
	refs    []*pb.Reference // of the hash range; the positions index them
	periods []periodRefs
	at      []int // positions of all its references, ascending
	busy    bool  // older references of the cluster are being compacted
}

// periodRefs is a period and the ascending positions of its references.
type periodRefs struct {
	lo, hi int64
	at     []int
}

// clusters groups the references of a partition by table and time.
func clusters(stage uint32, part *pb.Partition) (out []cluster) {
	type period struct {
		table  string
		lo, hi int64
	}
	positions := map[period][]int{}
	for i, r := range part.Refs {
		p := period{r.Table, r.PeriodLo, r.PeriodHi}
		positions[p] = append(positions[p], i)
	}
	// Sort the periods by start, then merge overlapping intervals in one sweep.
	byStart := func(a, b period) int {
		return cmp.Or(cmp.Compare(a.table, b.table), cmp.Compare(a.lo, b.lo), cmp.Compare(b.hi, a.hi))
	}
	for _, p := range slices.SortedFunc(maps.Keys(positions), byStart) {
		b := periodRefs{p.lo, p.hi, positions[p]}
		n := len(out) - 1
		if n < 0 || out[n].table != p.table || b.lo >= out[n].periodHi {
			out = append(out, cluster{keySpace: keySpace{stage, part.Lo, part.Hi, p.table, b.lo, b.hi}, refs: part.Refs})
			n++
		}
		c := &out[n]
		c.periodHi = max(c.periodHi, b.hi)
		c.periods = append(c.periods, b)
		c.at = append(c.at, b.at...)
	}
	for i := range out {
		slices.Sort(out[i].at)
	}
	return out
}

// bisected replaces each cluster of more than limit bytes with the halves of its hash range,
// recursively. The boundaries do not depend on the data, so the outputs of earlier compactions
// rarely cross them.
func bisected(all []cluster, u usage, limit int64) []cluster {
	if u.state <= limit {
		return all
	}
	var out []cluster
	for _, c := range all {
		if c.hi-c.lo == 1 || c.divisibleBytes(u) <= limit {
			out = append(out, c)
			continue
		}
		middle := (c.lo + c.hi) / 2
		out = append(out, bisected(c.within(c.lo, middle), u, limit)...)
		out = append(out, bisected(c.within(middle, c.hi), u, limit)...)
	}
	return out
}

// divisibleBytes returns the size of a cluster without its largest key, which no bounds can divide.
func (c cluster) divisibleBytes(u usage) int64 {
	var total, largest int64
	byHash := map[uint64]int64{}
	for _, i := range c.at {
		r := c.refs[i]
		bytes, _ := u.apportioned(r)
		total += bytes
		if r.Hi-r.Lo == 1 {
			byHash[r.Lo] += bytes
			largest = max(largest, byHash[r.Lo])
		}
	}
	return total - largest
}

// within returns the clusters of the part of c that lies in [lo,hi).
func (c cluster) within(lo, hi uint64) []cluster {
	part := &pb.Partition{Lo: lo, Hi: hi}
	for _, i := range c.at {
		switch r := c.refs[i]; {
		case lo <= r.Lo && r.Hi <= hi:
			part.Refs = append(part.Refs, r)
		case lo < r.Hi && r.Lo < hi:
			part.Refs = append(part.Refs, checkpoint.Narrow(r, lo, hi))
		}
	}
	return clusters(c.stage, part)
}

// exclude removes the inputs of running compactions and all older references, since a new
// compaction must not skip over them.
func (c *cluster) exclude(objects []*pb.Object, busy []task) {
	last := -1
	for _, t := range busy {
		if !t.at.overlaps(c.keySpace) {
			continue
		}
		c.busy = true
		for _, i := range c.at {
			if slices.ContainsFunc(t.inputs, idOf(c.refs[i], objects).overlaps) {
				last = max(last, i)
			}
		}
	}
	for k := range c.periods {
		b := &c.periods[k]
		b.at = slices.DeleteFunc(b.at, func(i int) bool { return i <= last })
	}
	c.at = slices.DeleteFunc(c.at, func(i int) bool { return i <= last })
}

// depth returns the read amplification of a period, including the periods that contain it.
func (c cluster) depth(in periodRefs, u usage) (n int) {
	for _, b := range c.periods {
		if b.lo <= in.lo && in.hi <= b.hi {
			n += len(sortedRuns(c.refs, b.at, u))
		}
	}
	return n
}

// mergeable splits references into runs that may be merged. The references of one period form
// a single run, unless overlapping periods lie between them.
func mergeable(refs []*pb.Reference, all []int) (runs [][]int) {
	if len(all) == 0 {
		return nil
	}
	from := 0
	for to := range all {
		if !checkpoint.Extends(refs, all[from:to+1]) {
			runs = append(runs, all[from:to])
			from = to
		}
	}
	return append(runs, all[from:])
}

// sortedRun is a sequence of adjacent references with ascending hash ranges, such as the outputs of
// one compaction. A lookup reads only one of them.
type sortedRun struct {
	at          []int
	size        int64 // see usage.apportioned
	rows        int64 // likewise
	retractions int64 // among these rows
	sparse      bool  // a reference lies in an object that should be rewritten
}

// sortedRuns divides the references at the given positions into sorted runs.
func sortedRuns(refs []*pb.Reference, at []int, u usage) (out []sortedRun) {
	end := uint64(0)
	for _, i := range at {
		r := refs[i]
		n := len(out) - 1
		if n < 0 || checkpoint.StartOf(r) < end {
			out = append(out, sortedRun{})
			n++
		}
		out[n].at = append(out[n].at, i)
		bytes, rows := u.apportioned(r)
		out[n].size += bytes
		out[n].rows += rows
		out[n].retractions += fractionOf(rows, uint64(r.Retractions), uint64(r.Rows))
		out[n].sparse = out[n].sparse || u.sparse[r.Object]
		end = r.Hi
	}
	return out
}
