package checkpoint

import (
	"errors"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Owners returns the sorted ids of the groups that own a split or partition.
func Owners(manifest *pb.Manifest) []uint32 {
	owns := map[uint32]bool{}
	for _, s := range Splits(manifest) {
		owns[s.Group] = true
	}
	for _, p := range Partitions(manifest) {
		owns[p.Group] = true
	}
	var ids []uint32
	for _, g := range manifest.Groups {
		if owns[g.Id] {
			ids = append(ids, g.Id)
		}
	}
	slices.Sort(ids)
	return ids
}

// Distributed reports whether several groups own parts of the job, and so shuffle via the bucket.
func Distributed(manifest *pb.Manifest) bool { return len(Owners(manifest)) > 1 }

// SoleOwner reports whether no other group owns a split or partition. It is false for a standby
// group, even if the job is not distributed.
func SoleOwner(manifest *pb.Manifest, group uint32) bool {
	return !slices.ContainsFunc(Owners(manifest), func(owner uint32) bool { return owner != group })
}

// HasRead reports whether a partition has read an exchange of the manifest.
func HasRead(p *pb.Partition, e *pb.Exchange) bool {
	for _, in := range p.Inputs {
		if in.Group == e.Group {
			return in.Snapshot >= e.Snapshot
		}
	}
	return false
}

// dropRead removes the exchanges that every partition of their stage has read, and the read
// positions that no remaining exchange needs.
func dropRead(manifest *pb.Manifest) {
	manifest.Exchanges = slices.DeleteFunc(manifest.Exchanges, func(e *pb.Exchange) bool {
		parts := StageOf(manifest, e.Stage).GetPartitions()
		return !slices.ContainsFunc(parts, func(p *pb.Partition) bool { return !HasRead(p, e) })
	})
	for st, p := range Partitions(manifest) {
		p.Inputs = slices.DeleteFunc(p.Inputs, func(in *pb.Input) bool {
			return !slices.ContainsFunc(manifest.Exchanges, func(e *pb.Exchange) bool {
				return e.Stage == st.Id && e.Group == in.Group && e.Snapshot <= in.Snapshot
			})
		})
	}
}

func (f *applier) applyExchanges() {
	for _, e := range f.r.Exchanges {
		c := shallow(e)
		c.Group, c.Snapshot, c.Object = f.group.Id, f.r.Snapshot, f.intern(e.Object)
		f.manifest.Exchanges = append(f.manifest.Exchanges, c)
	}
	dropRead(f.manifest)
}

// allEnded reports whether all groups have finished their input and all exchanges have been read. A
// live source never ends, even while it has no splits.
func allEnded(manifest *pb.Manifest) bool {
	if slices.ContainsFunc(manifest.Sources, func(s *pb.Source) bool { return s.Live }) {
		return false
	}
	for _, id := range Owners(manifest) {
		if !GroupOf(manifest, id).Ended {
			return false
		}
	}
	return len(manifest.Exchanges) == 0
}

// checkExchanges allows one exchange of rows and one of partial aggregates per input and pack.
func (f *applier) checkExchanges() error {
	type place struct {
		stage, input, object uint32
		partial              bool
	}
	seen := map[place]bool{}
	for _, e := range f.r.Exchanges {
		at := place{e.Stage, e.Input, e.Object, e.PartialAggregates}
		if e.Group != f.group.Id || e.Snapshot != f.r.Snapshot || StageOf(f.manifest, e.Stage) == nil || seen[at] {
			return fmt.Errorf(
				"exchange for input %d of stage %d, from group %d at snapshot %d, does not belong to this report or "+
					"is listed twice",
				e.Input, e.Stage, e.Group, e.Snapshot)
		}
		seen[at] = true
		if err := checkExchange(f.r.Objects, e); err != nil {
			return fmt.Errorf("exchange for input %d of stage %d: %w", e.Input, e.Stage, err)
		}
	}
	return nil
}

// checkInputs checks that the read positions of a partition do not decrease and are not ahead of
// any committed snapshot. Otherwise rows that are never committed would count as read.
func (f *applier) checkInputs(old *pb.Partition, now []*pb.Input) error {
	at := map[uint32]uint64{}
	for _, in := range now {
		g := GroupOf(f.manifest, in.Group)
		if _, twice := at[in.Group]; twice || g == nil || in.Snapshot > g.Snapshot {
			return fmt.Errorf(
				"it has read the exchanges of group %d up to snapshot %d, which is not committed",
				in.Group, in.Snapshot)
		}
		at[in.Group] = in.Snapshot
	}
	for _, in := range old.Inputs {
		if at[in.Group] < in.Snapshot {
			return fmt.Errorf(
				"its read position for group %d falls from snapshot %d to snapshot %d",
				in.Group, in.Snapshot, at[in.Group])
		}
	}
	return nil
}

// checkExchange checks the blocks of an exchange, and that they lie within its object.
func checkExchange(objects []*pb.Object, e *pb.Exchange) error {
	if len(e.Blocks) == 0 {
		return errors.New("it has no blocks")
	}
	total, at := int64(0), uint64(0)
	for _, b := range e.Blocks {
		if b.Lo < at || b.Hi <= b.Lo || b.Hi > HashSpace || b.Length <= 0 || b.Rows <= 0 || b.Length > 1<<40 {
			return fmt.Errorf("invalid block: hashes [%d,%d), %d bytes, %d rows", b.Lo, b.Hi, b.Length, b.Rows)
		}
		at = b.Hi
		total += b.Length
	}
	return checkBytes(objects, e.Object, e.Offset, total)
}

func (v *validator) exchanges() error {
	for i, e := range v.manifest.Exchanges {
		if !v.groups[e.Group] || e.Snapshot > v.manifest.Epoch {
			return fmt.Errorf(
				"exchange %d is from group %d at snapshot %d, which the manifest does not have", i, e.Group, e.Snapshot)
		}
		if err := checkExchange(v.manifest.Objects, e); err != nil {
			return fmt.Errorf("exchange %d: %w", i, err)
		}
	}
	return nil
}
