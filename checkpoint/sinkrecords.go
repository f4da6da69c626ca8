package checkpoint

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// SinkRecordOf returns the run's record of a sink's destination at the given location, or nil. The
// manifest may be nil.
func SinkRecordOf(manifest *pb.Manifest, sink, location string) *pb.SinkRecord {
	i := slices.IndexFunc(manifest.GetSinkRecords(), func(r *pb.SinkRecord) bool {
		return r.Sink == sink && r.Run == manifest.Run && r.Location == location
	})
	if i < 0 {
		return nil
	}
	return manifest.SinkRecords[i]
}

// SetSinkRecords replaces the records of a manifest, and reports whether they have changed.
func SetSinkRecords(manifest *pb.Manifest, records []*pb.SinkRecord) bool {
	same := slices.EqualFunc(records, manifest.SinkRecords, func(a, b *pb.SinkRecord) bool { return proto.Equal(a, b) })
	manifest.SinkRecords = records
	return !same
}

// noteDelivery records that a destination has an output, so that a later start or output notices if it
// loses that.
func noteDelivery(manifest *pb.Manifest, output *pb.OutputKey) {
	for _, r := range manifest.SinkRecords {
		if r.Sink == output.Sink && r.LastOutput != nil && output.Delivered && output.Range == JobRange {
			r.LastOutput = new(max(*r.LastOutput, output.Number))
		}
	}
}

// HighestOutput returns a number that no output of the manifest's history exceeds.
func HighestOutput(manifest *pb.Manifest) uint64 {
	highest := manifest.Epoch
	for _, o := range manifest.Outputs {
		highest = max(highest, o.Number)
	}
	return highest
}
