package coord

import (
	"cmp"

	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// assign distributes the splits and partitions of manifest, which is being prepared, among the groups
// in live, and returns the groups that must restart. live must not be empty, and manifest must list its
// groups. If one group must have the whole job, the others are left without a share, and stand by.
//
// A group keeps its splits and partitions up to its fair share. The rest is distributed by load if
// the load of all partitions of a stage is known. Otherwise the numbers of open splits, of splits
// that wait for others, and of partitions of each stage differ by at most one between groups. Outputs and dead letters of lost
// groups move to a remaining one.
//
// A group whose share changes gets a new generation. If the job changes between one group and
// several, all groups do, because rows then pass between stages in another way: in memory with one
// group, through the bucket with several.
func assign(manifest *pb.Manifest, live []uint32, loads loads) (changed []uint32) {
	before, distributed := assignments(manifest), checkpoint.Distributed(manifest)
	slices.Sort(live)
	if manifest.SingleGroup {
		live = singleOwner(live, checkpoint.Owners(manifest))
	}
	for _, src := range manifest.Sources {
		// Splits that wait for others are divided among all groups, too. Otherwise some groups would get
		// the files and others the partitions that follow them, and each would be idle half of the time.
		var open, waiting []owned
		for _, sp := range src.Splits {
			switch {
			case !sp.Ended && len(sp.After) > 0:
				waiting = append(waiting, &sp.Group)
			case !sp.Ended:
				open = append(open, &sp.Group)
			case !slices.Contains(live, sp.Group):
				// An ended split causes no load, but reports must still cover it, so it needs a live owner.
				sp.Group = live[0]
			}
		}
		if src.Sequential && len(open) > 0 {
			divide(open, singleOwner(live, []uint32{*open[0]}))
		} else {
			divide(open, live)
		}
		divide(waiting, live)
	}
	for _, st := range manifest.Stages {
		all := make([]owned, len(st.Partitions))
		for i, p := range st.Partitions {
			all[i] = &p.Group
		}
		if by := loads.of(st); by != nil {
			divideByLoad(all, by, live)
		} else {
			divide(all, live)
		}
	}
	for _, o := range manifest.Outputs {
		if !slices.Contains(live, o.Group) {
			// The new owner does not restart, and so does not learn that the output is open.
			// Nothing would ever close it.
			o.Group, o.Closed = live[0], true
		}
	}
	for _, d := range manifest.DeadSections {
		if !slices.Contains(live, d.Group) {
			d.Group = live[0]
		}
	}
	after := assignments(manifest)
	all := checkpoint.Distributed(manifest) != distributed
	for _, g := range manifest.Groups {
		own := after[g.Id]
		if slices.Equal(before[g.Id], own) && !(all && len(own) > 0) {
			continue
		}
		checkpoint.BumpGeneration(manifest, g.Id)
		g.Ended = false
		changed = append(changed, g.Id)
	}
	return changed
}

// singleOwner returns the group to which all of a job goes: one that has a share already, if it is live.
func singleOwner(live, owners []uint32) []uint32 {
	for _, g := range owners {
		if slices.Contains(live, g) {
			return []uint32{g}
		}
	}
	return live[:1]
}

// owned points to the owner of a split or partition.
type owned = *uint32

// divide assigns items to the groups in live so that their numbers differ by at most one.
// Neighbouring items stay together where possible: a group can then read the exchanges for its
// partitions with one range request.
func divide(items []owned, live []uint32) {
	n := len(items)
	quota := map[uint32]int{}
	have := map[uint32]int{}
	for _, g := range items {
		have[*g]++
	}
	// If the items cannot be divided evenly, the groups that have most keep one more.
	order := slices.Clone(live)
	slices.SortStableFunc(order, func(a, b uint32) int { return cmp.Compare(have[b], have[a]) })
	for i, g := range order {
		quota[g] = n / len(live)
		if i < n%len(live) {
			quota[g]++
		}
	}
	var left []owned
	for _, g := range items {
		if quota[*g] > 0 {
			quota[*g]--
		} else {
			left = append(left, g)
		}
	}
	takers := slices.DeleteFunc(slices.Clone(live), func(g uint32) bool { return quota[g] == 0 })
	for _, g := range left {
		for quota[takers[0]] == 0 {
			takers = takers[1:]
		}
		*g = takers[0]
		quota[takers[0]]--
	}
}

// workUnit identifies a split or partition.
type workUnit struct {
	name string
	lo   uint64
}

// assignments returns the splits and partitions of each group.
func assignments(manifest *pb.Manifest) map[uint32][]workUnit {
	m := map[uint32][]workUnit{}
	for src, s := range checkpoint.Splits(manifest) {
		m[s.Group] = append(m[s.Group], workUnit{src.Name + "/" + s.Id, 0})
	}
	for st, p := range checkpoint.Partitions(manifest) {
		m[p.Group] = append(m[p.Group], workUnit{"", uint64(st.Id)<<40 | p.Lo})
	}
	return m
}

// newGroup adds a group that owns nothing and returns its id. No committed snapshot has the number of
// its base with an empty id, so the group's first snapshot can build on this manifest only.
func newGroup(manifest *pb.Manifest) uint32 {
	id := uint32(0)
	for checkpoint.GroupOf(manifest, id) != nil {
		id++
	}
	manifest.Groups = append(manifest.Groups, &pb.Group{
		Id:         id,
		Generation: 1,
		Previous:   -1,
		Snapshot:   manifest.Epoch,
		Since:      manifest.Epoch,
	})
	return id
}
