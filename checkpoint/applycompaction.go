package checkpoint

import (
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// LargeCompactionBytes is the input size from which a compaction is large. Large compactions have
// their own budget and queue, to avoid head-of-line blocking.
const LargeCompactionBytes = 4 << 20

// applyCompaction replaces a compaction's inputs with its outputs. Compactions run optimistically,
// so a stale or invalid result is dropped without refusing the report.
func (f *applier) applyCompaction(k *pb.Compaction) {
	if k.Term != f.manifest.Term || k.Snapshot < f.manifest.Floor || len(k.Inputs) == 0 {
		return
	}
	if k.Stage == 0 {
		f.compactReaderState(k)
		return
	}
	position, ok := f.partitions.find(f.group.Id, k.Stage, k.Lo, k.Hi)
	if !ok {
		return
	}
	if refs, ok := f.afterCompaction(f.partitions.get(position), k); ok {
		f.partitions.edit(position).Refs = refs
	}
}

// afterCompaction returns the references of a partition after a compaction, or false if that does not apply.
func (f *applier) afterCompaction(p *pb.Partition, k *pb.Compaction) ([]*pb.Reference, bool) {
	before, at := f.isolate(p, k.Inputs)
	if at == nil || !Mergeable(before, at) || (k.Bottom && !AtBottom(before, at)) {
		return nil, false
	}
	outs := f.compacted(p, k, hull(before, at))
	if len(outs) != len(k.Outputs) {
		return nil, false
	}
	// The outputs take the place of the oldest input. If they were appended as the newest, they
	// would hide rows that were written while the compaction ran.
	input := make(map[int]bool, len(at))
	for _, i := range at {
		input[i] = true
	}
	refs := make([]*pb.Reference, 0, len(before)+len(outs))
	for i, r := range before {
		if i == at[0] {
			refs = append(refs, outs...)
		}
		if !input[i] {
			refs = append(refs, r)
		}
	}
	return refs, true
}

// compacted converts the outputs of a compaction to manifest references with the table and period
// of like. It returns nil unless they exactly tile the hash range of like.
func (f *applier) compacted(p *pb.Partition, k *pb.Compaction, like *pb.Reference) []*pb.Reference {
	at := like.Lo
	var outs []*pb.Reference
	for _, o := range k.Outputs {
		out := CopyReference(o)
		out.Table, out.PeriodLo, out.PeriodHi = like.Table, like.PeriodLo, like.PeriodHi
		if StartOf(out) != at || out.Lo < like.Lo || checkReference(f.r.Objects, p.Lo, p.Hi, out) != nil {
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

// isolate returns the references of p, split at the bounds of the inputs, and the positions of the
// inputs among them. It returns nil if any part of an input is gone. Applying a compaction that
// raced with a rescale or another compaction would revive rows.
func (f *applier) isolate(p *pb.Partition, inputs []*pb.Reference) (refs []*pb.Reference, at []int) {
	refs, at = make([]*pb.Reference, 0, len(p.Refs)), make([]int, 0, len(inputs))
	for _, r := range p.Refs {
		if len(at) == len(inputs) || !HasInput(r, f.manifest.Objects, inputs[len(at)], f.r.Objects) {
			refs = append(refs, r)
			continue
		}
		in := inputs[len(at)]
		if r.Lo < in.Lo {
			refs = append(refs, remainder(r, r.Lo, in.Lo))
		}
		at = append(at, len(refs))
		refs = append(refs, in)
		if in.Hi < r.Hi {
			refs = append(refs, remainder(r, in.Hi, r.Hi))
		}
	}
	if len(at) < len(inputs) {
		return nil, nil
	}
	return refs, at
}

// remainder returns a part of r that a compaction has not read.
func remainder(r *pb.Reference, lo, hi uint64) *pb.Reference {
	rest := Narrow(r, lo, hi)
	rest.Span = max(r.Span, r.Hi-r.Lo) // or else the last part would seem as large as the segment
	return rest
}

// HasInput reports whether r exposes all rows of in, an input of a compaction. Each reference is
// followed by the objects that it indexes.
func HasInput(r *pb.Reference, objects []*pb.Object, in *pb.Reference, inObjects []*pb.Object) bool {
	isWithin := r.Lo <= in.Lo && in.Lo < in.Hi && in.Hi <= r.Hi
	return isWithin && r.Offset == in.Offset && r.Length == in.Length && samePeriod(r, in) &&
		uint64(in.Object) < uint64(len(inObjects)) && objects[r.Object].Key == inObjects[in.Object].Key
}

func samePeriod(a, b *pb.Reference) bool {
	return a.Table == b.Table && a.PeriodLo == b.PeriodLo && a.PeriodHi == b.PeriodHi
}

// hull returns the smallest reference that covers the given positions of refs. Its table is empty
// if they span several tables, or if no period contains all others.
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

// AtBottom reports whether the references at the given positions form a bottommost compaction,
// which may drop tombstones because no older segment overlaps it. They must be mergeable.
func AtBottom(refs []*pb.Reference, run []int) bool {
	like := hull(refs, run)
	return !OlderOverlaps(refs[:run[0]], like, like.Lo, like.Hi)
}

// OlderOverlaps reports whether any of older overlaps the table and period of like within the hash
// range [lo,hi). After partitions are merged, a key can appear in several overlapping periods.
func OlderOverlaps(older []*pb.Reference, like *pb.Reference, lo, hi uint64) bool {
	return slices.ContainsFunc(older, func(r *pb.Reference) bool { return overlap(r, like) && r.Lo < hi && r.Hi > lo })
}

// overlap reports whether two references have the same table and overlapping periods.
func overlap(a, b *pb.Reference) bool {
	intersect := a.PeriodLo < b.PeriodHi && b.PeriodLo < a.PeriodHi
	return samePeriod(a, b) || (a.Table == b.Table && intersect)
}

// Mergeable reports whether the references at the given ascending positions may be compacted into
// the first position. They must belong to one table, and one period must contain the others. No
// input may skip over an overlapping reference, whose older values would then shadow the input's
// values.
func Mergeable(refs []*pb.Reference, run []int) bool {
	for n := range run {
		if reorders(refs, run[:n+1]) {
			return false
		}
	}
	return hull(refs, run).Table != ""
}

// Extends reports whether run is Mergeable, given that it is without its last element.
func Extends(refs []*pb.Reference, run []int) bool {
	return !reorders(refs, run) && hull(refs, run).Table != ""
}

// reorders reports whether the last reference of run would skip over an overlapping reference.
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
