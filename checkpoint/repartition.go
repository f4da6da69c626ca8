package checkpoint

import (
	"errors"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Repartition divides every keyed stage of the next manifest into n partitions in at most listed
// entries. It changes only metadata. All groups must restart afterwards.
func Repartition(manifest *pb.Manifest, n, listed int) error {
	if n < 1 || n > MaxPartitions {
		return fmt.Errorf("invalid number of partitions %d: it must be between 1 and %d", n, MaxPartitions)
	}
	// Aligned barriers give all partitions the same watermarks. If they differed, merged entries would
	// fire windows twice.
	for st, p := range Partitions(manifest) {
		if !SameWatermarks(p, st.Partitions[0]) {
			return errors.New("the partitions have different watermarks: try again after the job has read more input")
		}
	}
	for _, st := range manifest.Stages {
		redivide(st, boundsOf(n, listed))
		setCount(st, n)
	}
	dropUnreferenced(manifest)
	return nil
}

// Fits reports whether Fit would leave every stage alone.
func Fits(manifest *pb.Manifest, listed int) bool {
	return !slices.ContainsFunc(manifest.Stages, func(st *pb.Stage) bool {
		return fittingEntries(manifest, st, listed) != len(st.Partitions)
	})
}

// fittingEntries returns how many entries a stage should have, if its lanes need listed entries.
func fittingEntries(manifest *pb.Manifest, st *pb.Stage, listed int) int {
	most := 4 * listed
	if len(manifest.Groups) > 1 { // Merging two entries moves one of them, if they have different owners.
		most = 16 * listed
	}
	return min(max(len(st.Partitions), listed), most, CountOf(st))
}

// Fit splits the entries of a stage if it has fewer than listed, and merges them if it has far more.
// All groups must restart afterwards.
func Fit(manifest *pb.Manifest, listed int) (changed bool) {
	for _, st := range manifest.Stages {
		count, have, want := CountOf(st), len(st.Partitions), fittingEntries(manifest, st, listed)
		if want == have {
			continue
		}
		redivide(st, boundsOf(count, want))
		setCount(st, count)
		changed = changed || len(st.Partitions) != have
	}
	return changed
}

// redivide aligns the entries of a stage with bounds. An entry that crosses a boundary is split by
// narrowing its references. Entries in one range are merged if their watermarks are equal.
func redivide(st *pb.Stage, bounds []uint64) {
	var parts []*pb.Partition
	var refs [][][]*pb.Reference // by new entry: the references of each old entry in it
	old := st.Partitions
	// Both lists are sorted by hash, so one merge pass intersects them.
	for i, lo := range bounds[:len(bounds)-1] {
		hi, begins := bounds[i+1], true
		for len(old) > 0 && old[0].Lo < hi {
			p := old[0]
			from, to := max(p.Lo, lo), min(p.Hi, hi)
			if begins || !SameWatermarks(p, parts[len(parts)-1]) {
				parts = append(parts, &pb.Partition{
					Lo:                from,
					Group:             p.Group,
					WatermarkUs:       p.WatermarkUs,
					HasWatermark:      p.HasWatermark,
					InputWatermarksUs: p.InputWatermarksUs,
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

// narrowed returns copies of the references that overlap [lo,hi), with their bounds clamped to it.
func narrowed(refs []*pb.Reference, lo, hi uint64) (out []*pb.Reference) {
	for _, r := range refs {
		if r.Hi <= lo || hi <= r.Lo {
			continue
		}
		out = append(out, Narrow(r, lo, hi))
	}
	return out
}

// mergeReferences merges the reference lists of consecutive hash ranges pairwise.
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

// referenceEdge identifies a reference by its segment, its period and one of its hash bounds.
type referenceEdge struct {
	table              string
	object             uint32
	offset             int64
	periodLo, periodHi int64
	hash               uint64
}

// mergeAdjacent interleaves the references of two adjacent ranges, preserving the order of each.
// Two halves of the same segment are coalesced unless that would reorder a list.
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
