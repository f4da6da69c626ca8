package checkpoint

import (
	"fmt"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Publishable returns the outputs of manifest that a group may publish now. done reports whether it has
// published one already, which the manifest lists until the next snapshot.
//
// If a sink is ordered, the next one of a range has to wait until the one before is
// published, and also for all outputs of earlier layouts: before the keys were divided anew, the
// rows of a key may have been in another range.
func Publishable(manifest *pb.Manifest, group uint32, ordered map[string]bool, done func(*pb.Output) bool) []*pb.Output {
	type rangeOf struct {
		sink, rng string
		layout    uint64
	}
	layout := map[string]uint64{} // by ordered sink: the earliest one with an unpublished output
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
		next := !ordered[o.Sink] || o.Layout == layout[o.Sink] && o.Number == first[rangeOf{o.Sink, o.Range, o.Layout}]
		if left[o] && o.Closed && o.Group == group && next {
			now = append(now, o)
		}
	}
	return now
}

// GroupRange returns the range of the outputs that all lanes of a group share.
func GroupRange(group uint32) string { return fmt.Sprintf("g%d", group) }
