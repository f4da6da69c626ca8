package lane

import (
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/worker/compaction"
	"github.com/sabot-stream/sabot/objstate"
)

// version returns the committed references of the partitions in the ranges.
func version(manifest *pb.Manifest, stage int, ranges []rowkey.Range) objstate.Version {
	return objstate.Version{ID: manifest, Of: func(table string) []objstate.Ref {
		var out []objstate.Ref
		for _, p := range partitionsIn(manifest, stage, ranges) {
			for _, r := range p.Refs {
				if r.Table == table {
					out = append(out, compaction.Ref(r, manifest.Objects))
				}
			}
		}
		return out
	}}
}

// partitionsIn returns the partitions of a stage that lie in one of the ranges.
func partitionsIn(manifest *pb.Manifest, stage int, ranges []rowkey.Range) (out []*pb.Partition) {
	for _, p := range checkpoint.StageOf(manifest, uint32(stage)).GetPartitions() {
		if slices.ContainsFunc(ranges, func(r rowkey.Range) bool { return p.Lo < r.Hi && r.Lo < p.Hi }) {
			out = append(out, p)
		}
	}
	return out
}
