package lane

import (
	"slices"

	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/worker/compaction"
	"github.com/sabot-stream/sabot/objstate"
)

// snapshot returns the committed references of the partitions in the ranges.
func snapshot(root *pb.Root, stage int, ranges []rowkey.Range) objstate.Snapshot {
	return objstate.Snapshot{Version: root, Of: func(table string) []objstate.Ref {
		var out []objstate.Ref
		for _, p := range partitionsIn(root, stage, ranges) {
			for _, r := range p.Refs {
				if r.Table == table {
					out = append(out, compaction.Ref(r, root.Objects))
				}
			}
		}
		return out
	}}
}

// partitionsIn returns the partitions of a stage that lie in one of the ranges.
func partitionsIn(root *pb.Root, stage int, ranges []rowkey.Range) (out []*pb.Partition) {
	for _, p := range checkpoint.StageOf(root, uint32(stage)).GetPartitions() {
		if slices.ContainsFunc(ranges, func(r rowkey.Range) bool { return p.Lo >= r.Lo && p.Hi <= r.Hi }) {
			out = append(out, p)
		}
	}
	return out
}
