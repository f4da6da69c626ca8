package checkpoint

import (
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// MaxRejectedInARow is the number of consecutive rows that a destination may reject, once it has
// accepted any. A single row says little about its destination, and the outputs of a quiet sink
// have no more.
const MaxRejectedInARow = 9

// RejectedAfter returns pb.OperatorCounts.RejectedInARow after an output has been published. It
// does not modify was, which may be nil.
func RejectedAfter(was *int64, published *pb.OutputKey) *int64 {
	switch {
	case published.Accepted:
		return new(int64(0))
	case was == nil:
		return nil
	}
	return new(*was + published.Rejected)
}

// noteRejections records whether a destination has accepted the rows of a published output.
func noteRejections(manifest *pb.Manifest, published *pb.OutputKey) {
	if c := OperatorOf(manifest, published.Sink); c != nil {
		c.RejectedInARow = RejectedAfter(c.RejectedInARow, published)
	}
}

// resends reports whether a report has dead letters that a replay has passed to a sink.
func resends(r *pb.Report, sink string) bool {
	return slices.ContainsFunc(r.Operators, func(c *pb.OperatorCounts) bool { return c.Name == sink && c.Replayed > 0 })
}
