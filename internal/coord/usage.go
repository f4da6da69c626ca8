package coord

import (
	"cmp"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// usage describes how much of each object is live, and how many references share a segment.
type usage struct {
	refCount map[segmentAt]int64
	live     []int64 // by object: bytes that are in use
	state    int64   // total size of all segments in use
	pinned   []bool  // by object: it contains something that compaction cannot rewrite
	sparse   []bool  // by object: it should be rewritten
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
		refCount: map[segmentAt]int64{},
		live:     make([]int64, n),
		pinned:   make([]bool, n),
		sparse:   make([]bool, n),
	}
	add := func(object uint32, offset, length int64) {
		at := segmentAt{object, offset}
		if u.refCount[at] == 0 {
			u.live[object] += length
		}
		u.refCount[at]++
	}
	for _, r := range checkpoint.References(manifest) {
		add(r.Object, r.Offset, r.Length)
	}
	// Take the sum before sections and pins are added. markSparse scales its limit by state alone.
	u.state = sum(u.live)
	// Compaction moves only state. Rewriting an object's segments frees nothing while a section or a
	// pin still references the object.
	section := func(object uint32, offset, length int64) {
		add(object, offset, length)
		u.pinned[object] = true
	}
	for s := range checkpoint.Sections(manifest) {
		section(s.Object, s.Offset, s.Length)
	}
	for _, p := range manifest.Pins {
		for _, o := range p.Objects {
			u.live[o], u.pinned[o] = manifest.Objects[o].Size, true
		}
	}
	return u
}

// apportioned divides a segment's size and rows evenly among its references.
func (u usage) apportioned(r *pb.Reference) (bytes, rows int64) {
	refs := u.refCount[segmentAt{r.Object, r.Offset}]
	return max(1, r.Length/refs), r.Rows / refs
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
