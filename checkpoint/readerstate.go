package checkpoint

import (
	"iter"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// The state of a split's reader is not partitioned by key, so it moves between groups with its split. For
// compaction and accounting, it counts as a partition of stage 0 that has all hashes. The name of its table
// distinguishes it from the state of other splits.

// readerStage is the stage of all such partitions.
var readerStage = &pb.Stage{}

// readerPartition returns the state of a split as a partition, which shares its references.
func readerPartition(s *pb.Split) *pb.Partition {
	return &pb.Partition{Hi: HashSpace, Group: s.Group, Refs: s.State}
}

// StatePartitions is like Partitions, but also has a partition for each split whose reader has state. These
// additional partitions must not be modified.
func StatePartitions(manifest *pb.Manifest) iter.Seq2[*pb.Stage, *pb.Partition] {
	return func(yield func(*pb.Stage, *pb.Partition) bool) {
		for st, p := range Partitions(manifest) {
			if !yield(st, p) {
				return
			}
		}
		for _, s := range Splits(manifest) {
			if len(s.State) > 0 && !yield(readerStage, readerPartition(s)) {
				return
			}
		}
	}
}

// applyReaderState adds the segment of a report to the state of a split.
func (f *applier) applyReaderState(split *pb.Split, reported *pb.ReportSplit) {
	if reported.ClearsState {
		split.State = nil
	}
	if reported.State == nil {
		return
	}
	r := f.reference(reported.State)
	if len(split.State) > 0 { // an edit may have renamed the source
		r.Table = split.State[0].Table
	}
	split.State = append(split.State, r)
}

// compactReaderState is applyCompaction for stage 0.
func (f *applier) compactReaderState(k *pb.Compaction) {
	for _, s := range f.splits {
		if refs, ok := f.afterCompaction(readerPartition(s), k); ok {
			s.State = refs
			return
		}
	}
}
