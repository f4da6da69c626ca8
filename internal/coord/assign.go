package coord

import (
	"cmp"

	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// assign is a sticky assignor: it balances the splits and partitions of the next manifest over the
// live groups while moving as few as possible. It balances by load if that is known, and otherwise
// by count. It returns the groups that must restart. live must not be empty.
func assign(manifest *pb.Manifest, live []uint32, loads loads) (changed []uint32) {
	before, distributed := assignments(manifest), checkpoint.Distributed(manifest)
	slices.Sort(live)
	if manifest.SingleGroup {
		live = singleOwner(live, checkpoint.Owners(manifest))
	}
	for _, src := range manifest.Sources {
		// Balance waiting splits separately. Otherwise one group could get all the files and
		// another all the topic partitions that follow them, and each would be idle half of the
		// time.
		var open, waiting []owned
		for _, sp := range src.Splits {
			switch {
			case !sp.Ended && len(sp.After) > 0:
				waiting = append(waiting, &sp.Group)
			case !sp.Ended:
				open = append(open, &sp.Group)
			case !slices.Contains(live, sp.Group):
				// An ended split causes no load, but reports must still cover it, so it needs a
				// live owner.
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
			// An output may end inside a source transaction, so it stays open if the new owner
			// restarts with all of the old owner's work. Any other owner would never close it.
			open := !o.Closed && len(before[o.Group]) > 0 && checkpoint.CanHandOver(manifest, o)
			o.Group, o.Closed = live[0], !open
		}
	}
	for _, d := range manifest.DeadSections {
		if !slices.Contains(live, d.Group) {
			d.Group = live[0]
		}
	}
	// Restart the groups whose assignment changed. A change between one owner and several switches
	// the exchange transport, so then all owners restart.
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

// singleOwner picks one live group, preferring a current owner.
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

// divide balances items over the live groups by count. It keeps adjacent items together where
// possible, so that a group can fetch its exchange blocks with a short range request.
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
	// Let owners keep their items before moving any, because a move restarts both groups. A group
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

// newGroup adds an empty group. Its base has no id, so no running group can match it.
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
