package checkpoint

import (
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// LargeCompactionBytes is the size of a compaction's inputs, in bytes, from which it counts as long.
// Coordinators limit long compactions separately, and workers run them in a goroutine of their own,
// so that short ones do not wait for them.
const LargeCompactionBytes = 4 << 20

// applyCompaction replaces the inputs of a compaction by its outputs. It does nothing if the
// compaction is late (another term, a snapshot below the floor, inputs that the manifest no longer has) or
// if its outputs are not equivalent to its inputs. The rest of the report is folded in any case: a
// rejected compaction costs work, but never data.
func (f *applier) applyCompaction(k *pb.Compaction) {
	p := f.parts[partitionID{k.Stage, k.Lo, k.Hi}]
	if p == nil || k.Term != f.manifest.Term || k.Snapshot < f.manifest.Floor || len(k.Inputs) == 0 {
		return
	}
	at := f.locate(p, k.Inputs)
	if at == nil || !Mergeable(p.Refs, at) || k.Bottom && !AtBottom(p.Refs, at) {
		return
	}
	outs := f.compacted(p, k, hull(p.Refs, at))
	if len(outs) != len(k.Outputs) {
		return
	}
	// The outputs take the place of the oldest input. If they were appended as the newest, they
	// would hide rows that were written while the compaction ran.
	input := make(map[int]bool, len(at))
	for _, i := range at {
		input[i] = true
	}
	refs := make([]*pb.Reference, 0, len(p.Refs)+len(outs))
	for i, r := range p.Refs {
		if i == at[0] {
			refs = append(refs, outs...)
		}
		if !input[i] {
			refs = append(refs, r)
		}
	}
	p.Refs = refs
}

// compacted returns the outputs of a compaction as references of the manifest, or nil if they are
// invalid. Together they must cover the hash range of like, in order and without gaps, and they
// take its table and period.
func (f *applier) compacted(p *pb.Partition, k *pb.Compaction, like *pb.Reference) []*pb.Reference {
	at := like.Lo
	var outs []*pb.Reference
	for _, o := range k.Outputs {
		out := CopyReference(o)
		out.Table, out.PeriodLo, out.PeriodHi = like.Table, like.PeriodLo, like.PeriodHi
		if out.Lo != at || out.Hi <= at || checkReference(f.r.Objects, p.Lo, p.Hi, out) != nil {
			return nil
		}
		at = out.Hi
		term, n, ok := f.paths.ParsePack(f.r.Objects[out.Object].Key)
		if !ok || term != f.manifest.Term || n < f.manifest.Floor {
			return nil
		}
		outs = append(outs, out)
	}
	if len(outs) > 0 && at != like.Hi {
		return nil
	}
	for _, out := range outs {
		out.Object = f.intern(out.Object)
	}
	return outs
}

// locate returns the positions of the inputs in p.Refs, in order. It returns nil unless the manifest
// still has every input with the same bytes and the same clip: a compaction that ran while
// partitions were split, or beside another compaction, would otherwise bring rows back.
func (f *applier) locate(p *pb.Partition, inputs []*pb.Reference) []int {
	at := make([]int, 0, len(inputs))
	for i, r := range p.Refs {
		if len(at) < len(inputs) && f.sameReference(r, inputs[len(at)]) {
			at = append(at, i)
		}
	}
	if len(at) < len(inputs) {
		return nil
	}
	return at
}

// sameReference reports whether r, a reference of the manifest, and in, one of the report, show the
// same bytes with the same clip.
func (f *applier) sameReference(r, in *pb.Reference) bool {
	return uint64(in.Object) < uint64(len(f.r.Objects)) && f.manifest.Objects[r.Object].Key == f.r.Objects[in.Object].Key &&
		samePeriod(r, in) && r.Offset == in.Offset && r.Length == in.Length && r.Lo == in.Lo && r.Hi == in.Hi
}

// samePeriod reports whether two references have the same table and the same period.
func samePeriod(a, b *pb.Reference) bool {
	return a.Table == b.Table && a.PeriodLo == b.PeriodLo && a.PeriodHi == b.PeriodHi
}

// hull returns a reference with the table, the widest period and the combined hash range of
// the references at the given positions of refs. Its table is empty if they belong to several
// tables, or if none of their periods contains all others.
func hull(refs []*pb.Reference, run []int) *pb.Reference {
	first := refs[run[0]]
	h := &pb.Reference{
		Table:    first.Table,
		PeriodLo: first.PeriodLo,
		PeriodHi: first.PeriodHi,
		Lo:       first.Lo,
		Hi:       first.Hi,
	}
	for _, at := range run {
		r := refs[at]
		h.Lo, h.Hi = min(h.Lo, r.Lo), max(h.Hi, r.Hi)
		if r.PeriodLo <= h.PeriodLo && h.PeriodHi <= r.PeriodHi {
			h.PeriodLo, h.PeriodHi = r.PeriodLo, r.PeriodHi
		}
	}
	for _, at := range run {
		if r := refs[at]; r.Table != h.Table || r.PeriodLo < h.PeriodLo || r.PeriodHi > h.PeriodHi {
			h.Table = ""
		}
	}
	return h
}

// AtBottom reports whether no reference older than those at the given positions of refs may hold
// rows with the same keys. A compaction of such references may drop deletes, because there is
// nothing left for them to hide. The references must be mergeable.
func AtBottom(refs []*pb.Reference, run []int) bool {
	like := hull(refs, run)
	return !OlderOverlaps(refs[:run[0]], like, like.Lo, like.Hi)
}

// OlderOverlaps reports whether one of the older references may hold rows with the same keys as
// like in the hash range [lo,hi): it has the same table, and overlaps both that range and the
// period of like. Periods of a table may overlap after partitions were united, and then a key
// can have rows in several of them.
func OlderOverlaps(older []*pb.Reference, like *pb.Reference, lo, hi uint64) bool {
	return slices.ContainsFunc(older, func(r *pb.Reference) bool { return overlap(r, like) && r.Lo < hi && r.Hi > lo })
}

// overlap reports whether two references have the same table and overlapping periods.
func overlap(a, b *pb.Reference) bool {
	return samePeriod(a, b) || a.Table == b.Table && a.PeriodLo < b.PeriodHi && b.PeriodLo < a.PeriodHi
}

// Mergeable reports whether the references at the given ascending positions of refs may be merged
// into the place of the first one. They must have one table, and one of their periods must
// contain the others. None of them may move past an older reference, outside of the merge, that may
// hold the same keys: an old value would then hide a newer one.
func Mergeable(refs []*pb.Reference, run []int) bool {
	for n := range run {
		if reorders(refs, run[:n+1]) {
			return false
		}
	}
	return hull(refs, run).Table != ""
}

// Extends reports whether references that may be merged still may with the last one of run, which is new.
func Extends(refs []*pb.Reference, run []int) bool {
	return !reorders(refs, run) && hull(refs, run).Table != ""
}

// reorders reports whether a merge would move the last reference of run past an older one, outside of
// the merge, that may hold the same keys.
func reorders(refs []*pb.Reference, run []int) bool {
	last := run[len(run)-1]
	r, next := refs[last], 0
	for i := run[0]; i < last; i++ {
		if i == run[next] {
			next++
		} else if OlderOverlaps(refs[i:i+1], r, r.Lo, r.Hi) {
			return true
		}
	}
	return false
}
