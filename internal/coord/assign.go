package coord

import (
	"cmp"
	"slices"
	"sort"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// assign is a sticky assignor: it balances the splits and partitions of the next manifest over its
// groups while moving as few as possible, which keeps the workers' disk caches valid. It balances by
// load if that is known, and otherwise by count. Each stage needs a group that may run it.
//
// By count alone, the owner of a hot partition would get as many others as every other group.
func assign(manifest *pb.Manifest, loads loads, d demands) {
	candidates := func(stage uint32) (ids []uint32) {
		for _, g := range manifest.Groups {
			if checkpoint.RunsStage(g, stage) {
				ids = append(ids, g.Id)
			}
		}
		return ids
	}
	assignSplits(manifest, d, candidates(0))
	for _, stages := range checkpoint.Colocated(manifest) {
		assignPartitions(stages, loads, candidates(stages[0].Id))
	}
	// A job-wide output may end inside a source transaction, so it stays open. No other group would
	// add to the other outputs of a lost group. Their new owner may never learn of them, so they
	// are closed here.
	first := checkpoint.FirstGroup(manifest)
	for _, o := range manifest.Outputs {
		if o.JobWide || checkpoint.GroupOf(manifest, o.Group) == nil {
			o.Group, o.Closed = first, o.Closed || !o.JobWide
		}
	}
	for _, d := range manifest.DeadSections {
		if checkpoint.GroupOf(manifest, d.Group) == nil {
			d.Group = first
		}
	}
}

// assignPartitions balances the partitions of some stages, and gives the same hashes of all of them to one group.
func assignPartitions(stages []*pb.Stage, loads loads, live []uint32) {
	first := stages[0].Partitions
	// indexOf returns the partition of the first stage that has the hashes of another.
	indexOf := func(p *pb.Partition) int {
		return sort.Search(len(first), func(i int) bool { return p.Lo < first[i].Hi })
	}
	var total []float64 // by partition of the first stage; nil if no load is known
	for _, st := range stages {
		for i, load := range loads.of(st) {
			if total == nil {
				total = make([]float64, len(first))
			}
			total[indexOf(st.Partitions[i])] += load
		}
	}
	all := make([]owned, len(first))
	for i, p := range first {
		all[i] = &p.Group
	}
	if total != nil {
		divideByLoad(all, total, live)
	} else {
		divide(all, live)
	}
	for _, st := range stages[1:] {
		for _, p := range st.Partitions {
			p.Group = first[indexOf(p)].Group
		}
	}
}

// owned points to the owner of a partition.
type owned = *uint32

// divide balances items over the live groups by count. It keeps adjacent items together where
// possible, so that they can share a lane.
func divide(items []owned, live []uint32) {
	n := len(items)
	quota := map[uint32]int{}
	have := map[uint32]int{}
	for _, g := range items {
		have[*g]++
	}
	// The remainder goes to the groups that have the most items, which minimizes moves.
	order := slices.Clone(live)
	slices.SortStableFunc(order, func(a, b uint32) int { return cmp.Compare(have[b], have[a]) })
	for i, g := range order {
		quota[g] = n / len(live)
		if i < n%len(live) {
			quota[g]++
		}
	}
	// Let owners keep their items before moving any. A group
	// that is not live has no quota and loses all of its items.
	var left []owned
	for _, g := range items {
		if quota[*g] > 0 {
			quota[*g]--
		} else {
			left = append(left, g)
		}
	}
	// Fill one group at a time. Round-robin would scatter adjacent items.
	takers := slices.DeleteFunc(slices.Clone(live), func(g uint32) bool { return quota[g] == 0 })
	for _, g := range left {
		for quota[takers[0]] == 0 {
			takers = takers[1:]
		}
		*g = takers[0]
		quota[takers[0]]--
	}
}
