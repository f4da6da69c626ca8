package checkpoint

import (
	"fmt"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Publishable returns the closed outputs that a group may publish now. done identifies outputs that
// are published but still listed.
//
// An output of an ordered sink waits for its predecessors in the same range. It also waits for all
// outputs of earlier layouts, in which its keys may have belonged to another range.
func Publishable(
	manifest *pb.Manifest, group uint32, ordered map[string]bool, done func(*pb.Output) bool,
) []*pb.Output {
	type rangeOf struct {
		sink, rng string
		layout    uint64
	}
	layout := map[string]uint64{} // earliest layout with an unpublished output, by ordered sink
	first := map[rangeOf]uint64{} // number of the first unpublished output
	left := map[*pb.Output]bool{} // unpublished
	for _, o := range manifest.Outputs {
		if done(o) {
			continue
		}
		left[o] = true
		if !ordered[o.Sink] {
			continue
		}
		if l, ok := layout[o.Sink]; !ok || o.Layout < l {
			layout[o.Sink] = o.Layout
		}
		at := rangeOf{o.Sink, o.Range, o.Layout}
		if n, ok := first[at]; !ok || o.Number < n {
			first[at] = o.Number
		}
	}
	var now []*pb.Output
	for _, o := range manifest.Outputs {
		next := !ordered[o.Sink] ||
			(o.Layout == layout[o.Sink] && o.Number == first[rangeOf{o.Sink, o.Range, o.Layout}])
		if left[o] && o.Closed && o.Group == group && next {
			now = append(now, o)
		}
	}
	return now
}

// GroupRange returns the range of the outputs that all lanes of a group share.
func GroupRange(group uint32) string { return fmt.Sprintf("g%d", group) }

// IsGroupRange reports whether an output's range is the GroupRange of any group.
func IsGroupRange(rng string) bool { return strings.HasPrefix(rng, "g") }

// JobRange is the range of job-wide outputs.
const JobRange = "g0"
