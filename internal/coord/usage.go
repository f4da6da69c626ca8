package coord

import (
	"cmp"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// usage describes how much of each object is live, and how references share a segment.
type usage struct {
	hashes map[segmentAt]uint64 // total width of the references to a segment
	live   []int64              // by object: bytes that are in use
	state  int64                // total size of all segments in use
	pinned []bool               // by object: it contains something that compaction cannot rewrite
	sparse []bool               // by object: it should be rewritten
}

// segmentAt identifies a segment.
type segmentAt struct {
	object uint32
	offset int64
}

// measure returns the usage of the objects of manifest.
func measure(manifest *pb.Manifest) usage {
	n := len(manifest.Objects)
	u := usage{
		hashes: map[segmentAt]uint64{},
		live:   make([]int64, n),
		pinned: make([]bool, n),
		sparse: make([]bool, n),
	}
	for _, r := range checkpoint.References(manifest) {
		at := segmentAt{r.Object, r.Offset}
		before := u.hashes[at]
		after := before + r.Hi - r.Lo
		u.hashes[at] = after
		u.live[r.Object] += exposedBytes(r, after) - exposedBytes(r, before)
	}
	// Take the sum before sections and pins are added. markSparse scales its limit by state alone.
	u.state = sum(u.live)
	// Compaction moves only state. Rewriting an object's segments frees nothing while a section or a
	// pin still references the object.
	for s := range checkpoint.Sections(manifest) {
		if at := (segmentAt{s.Object, s.Offset}); u.hashes[at] == 0 {
			u.hashes[at] = checkpoint.HashSpace
			u.live[s.Object] += s.Length
		}
		u.pinned[s.Object] = true
	}
	for _, p := range manifest.Pins {
		for _, o := range p.Objects {
			u.live[o], u.pinned[o] = manifest.Objects[o].Size, true
		}
	}
	return u
}

// exposedBytes estimates how much of the segment of r is in use, if its references cover this many
// hashes. Compactions have replaced the rest.
func exposedBytes(r *pb.Reference, hashes uint64) int64 {
	return fractionOf(r.Length, hashes, max(r.Span, hashes))
}

func fractionOf(n int64, part, whole uint64) int64 {
	return int64(float64(n) * (float64(part) / float64(max(1, whole))))
}

// apportioned estimates the size and the rows of a segment that lie within the bounds of r.
func (u usage) apportioned(r *pb.Reference) (bytes, rows int64) {
	whole := max(r.Span, u.hashes[segmentAt{r.Object, r.Offset}])
	return max(1, fractionOf(r.Length, r.Hi-r.Lo, whole)), fractionOf(r.Rows, r.Hi-r.Lo, whole)
}

// stateOf returns the size of a group's state.
func (u usage) stateOf(manifest *pb.Manifest, group uint32) (total int64) {
	if len(manifest.Groups) == 1 {
		return u.state
	}
	for _, part := range checkpoint.StatePartitions(manifest) {
		if part.Group != group {
			continue
		}
		for _, r := range part.Refs {
			bytes, _ := u.apportioned(r)
			total += bytes
		}
	}
	return total
}

// markSparse selects objects to rewrite, like the greedy cleaner of a log-structured file system.
// Once dead bytes exceed max(state/slack, least), it takes the emptiest objects until half of that
// limit remains.
func (u usage) markSparse(manifest *pb.Manifest, slack, least int64) {
	var dead int64
	var order []int
	for i, o := range manifest.Objects {
		if d := o.Size - u.live[i]; d > 0 && !u.pinned[i] {
			dead += d
			order = append(order, i)
		}
	}
	may := max(u.state/slack, least)
	if dead <= may {
		return
	}
	fraction := func(i int) float64 { return float64(u.live[i]) / float64(manifest.Objects[i].Size) }
	slices.SortFunc(order, func(a, b int) int {
		return cmp.Or(cmp.Compare(fraction(a), fraction(b)), cmp.Compare(a, b))
	})
	for _, i := range order {
		if dead <= may/2 {
			return
		}
		u.sparse[i] = true
		dead -= manifest.Objects[i].Size - u.live[i]
	}
}

func sum(a []int64) (n int64) {
	for _, x := range a {
		n += x
	}
	return n
}
