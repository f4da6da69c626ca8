package checkpoint

import (
	"errors"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Quiescent reports whether no rows are on their way between the stages of manifest: every exchange is
// read, and all partitions of a stage have the same watermark.
func Quiescent(manifest *pb.Manifest) bool {
	if len(manifest.Exchanges) > 0 {
		return false
	}
	for st, p := range Partitions(manifest) {
		if !sameProgress(p, st.Partitions[0]) {
			return false
		}
	}
	return true
}

// Repartition divides the hash space of every keyed stage of manifest into n partitions, stored in at
// most listed entries. manifest is being prepared and must be quiet. No state is copied, see redivide.
// Every group must restart from this manifest.
func Repartition(manifest *pb.Manifest, n, listed int) error {
	if n < 1 || n > MaxPartitions {
		return fmt.Errorf("invalid number of partitions %d: it must be between 1 and %d", n, MaxPartitions)
	}
	if !Quiescent(manifest) {
		return errors.New("rows are on their way between stages, or partitions have different watermarks")
	}
	for _, st := range manifest.Stages {
		redivide(st, boundsOf(n, listed))
		setCount(st, n)
	}
	dropUnreferenced(manifest)
	return nil
}

// Fits reports whether the number of entries of every stage is close enough to listed. A stage with
// fewer partitions than that can only have one entry for each.
func Fits(manifest *pb.Manifest, listed int) bool {
	return !slices.ContainsFunc(manifest.Stages, func(st *pb.Stage) bool { return !fits(st, listed) })
}

func fits(st *pb.Stage, listed int) bool {
	have := len(st.Partitions)
	return 2*have >= min(CountOf(st), listed) && have <= 4*listed
}

// Fit changes the number of entries of those stages of manifest, which is being prepared, that have far
// fewer or far more than listed. If it returns true, every group must restart from this manifest. The
// number of partitions stays the same, and rows may be on their way between stages.
func Fit(manifest *pb.Manifest, listed int) (changed bool) {
	for _, st := range manifest.Stages {
		if fits(st, listed) {
			continue
		}
		count, have := CountOf(st), len(st.Partitions)
		redivide(st, boundsOf(count, listed))
		setCount(st, count)
		changed = changed || len(st.Partitions) != have
	}
	return changed
}

// redivide gives a stage one entry for each range between two bounds. An old entry that crosses a
// bound is split: each part gets its positions and its references, with clips narrowed to the part.
// Old entries within one range are united, unless their watermarks or read positions differ.
func redivide(st *pb.Stage, bounds []uint64) {
	var parts []*pb.Partition
	var refs [][][]*pb.Reference // for each part: the references of the old entries that it consists of
	old := st.Partitions
	for i, lo := range bounds[:len(bounds)-1] {
		hi, begins := bounds[i+1], true
		for len(old) > 0 && old[0].Lo < hi {
			p := old[0]
			from, to := max(p.Lo, lo), min(p.Hi, hi)
			if begins || !sameProgress(p, parts[len(parts)-1]) {
				parts = append(parts, &pb.Partition{
					Lo:                from,
					Group:             p.Group,
					WatermarkUs:       p.WatermarkUs,
					HasWatermark:      p.HasWatermark,
					InputWatermarksUs: p.InputWatermarksUs,
					Inputs:            copyInputs(p.Inputs),
				})
				refs = append(refs, nil)
				begins = false
			}
			last := len(parts) - 1
			parts[last].Hi, refs[last] = to, append(refs[last], narrowed(p.Refs, from, to))
			if p.Hi > hi {
				break
			}
			old = old[1:]
		}
	}
	for i, p := range parts {
		p.Refs = mergeReferences(refs[i])
	}
	st.Partitions = parts
}

// sameProgress reports whether two partitions have the same watermark and have read the same
// exchanges.
func sameProgress(a, b *pb.Partition) bool {
	if !SameWatermarks(a, b) || len(a.Inputs) != len(b.Inputs) {
		return false
	}
	for _, x := range a.Inputs {
		if !slices.ContainsFunc(b.Inputs, func(y *pb.Input) bool { return x.Group == y.Group && x.Snapshot == y.Snapshot }) {
			return false
		}
	}
	return true
}

func copyInputs(inputs []*pb.Input) (out []*pb.Input) {
	for _, in := range inputs {
		out = append(out, &pb.Input{Group: in.Group, Snapshot: in.Snapshot})
	}
	return out
}

// narrowed returns copies of the references that overlap [lo,hi), with their clips narrowed to it.
func narrowed(refs []*pb.Reference, lo, hi uint64) (out []*pb.Reference) {
	for _, r := range refs {
		if r.Hi <= lo || hi <= r.Lo {
			continue
		}
		c := CopyReference(r)
		c.Lo, c.Hi = max(r.Lo, lo), min(r.Hi, hi)
		out = append(out, c)
	}
	return out
}

// mergeReferences merges the reference lists of neighbouring ranges, in ascending order, into one list.
func mergeReferences(lists [][]*pb.Reference) []*pb.Reference {
	switch n := len(lists); n {
	case 0:
		return nil
	case 1:
		return lists[0]
	default:
		return mergeAdjacent(mergeReferences(lists[:n/2]), mergeReferences(lists[n/2:]))
	}
}

// referenceEdge identifies a reference by its segment, its period and one end of its clip.
type referenceEdge struct {
	table              string
	object             uint32
	offset             int64
	periodLo, periodHi int64
	hash               uint64
}

// mergeAdjacent merges the references of two neighbouring ranges. Each list keeps its order. The order
// between them does not matter, since they have no keys in common. Where both show the same segment
// with adjacent clips, a single reference remains, as long as neither list has to be reordered for
// that.
func mergeAdjacent(below, above []*pb.Reference) []*pb.Reference {
	at := make(map[referenceEdge]int, len(below))
	for i, r := range below {
		at[referenceEdge{r.Table, r.Object, r.Offset, r.PeriodLo, r.PeriodHi, r.Hi}] = i
	}
	out := make([]*pb.Reference, 0, len(below)+len(above))
	i, k := 0, 0 // positions in below and above up to which out is complete
	for j, r := range above {
		same, ok := at[referenceEdge{r.Table, r.Object, r.Offset, r.PeriodLo, r.PeriodHi, r.Lo}]
		if !ok || same < i {
			continue
		}
		out = append(append(out, below[i:same]...), above[k:j]...)
		below[same].Hi = r.Hi
		out = append(out, below[same])
		i, k = same+1, j+1
	}
	return append(append(out, below[i:]...), above[k:]...)
}
