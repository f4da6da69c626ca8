package rewrite

import (
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// failureCounts has a counter for each operator of a backfill, by name.
type failureCounts map[string]*failureCounter

// failureCounter is the Collector of an operator that runs over all current rows of its input.
type failureCounter struct {
	collector
	rows   int64
	causes []*pb.FailureCause
}

// Dead implements operator.Collector.
func (c *failureCounter) Dead(_ *batch.Batch, _ int, reason error) error {
	hash := checkpoint.CauseHash(reason.Error())
	i := slices.IndexFunc(c.causes, func(x *pb.FailureCause) bool { return x.Hash == hash })
	if i < 0 {
		i = len(c.causes)
		c.causes = append(c.causes, &pb.FailureCause{Hash: hash, Reason: checkpoint.Excerpt(reason.Error()), Example: "a stored row"})
	}
	c.causes[i].Rows++
	return nil
}

// record replaces the counts in a manifest, so that readers learn of the rows that a new result omits.
func (f failureCounts) record(manifest *pb.Manifest) {
	for _, name := range slices.Sorted(maps.Keys(f)) {
		checkpoint.Recount(manifest, name, f[name].rows, f[name].causes)
	}
}
