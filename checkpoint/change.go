package checkpoint

import (
	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Change holds the parts of a manifest that a changed plan replaces. Its references name objects, and
// its splits groups, of the manifest that is being changed.
type Change struct {
	Plan        []byte // JSON
	Fingerprint string
	Sources     []*pb.Source
	Stages      []*pb.Stage
	Tables      []*pb.Table
	Operators   []*pb.OperatorCounts
	Outputs     []*pb.Output
}

// Changed returns the manifest with which a job continues from old under a changed plan. It takes the
// next term and restarts every group. All exchanges of old must have been read. Objects that only
// the replaced parts of old named become garbage.
func Changed(old *pb.Manifest, c Change) *pb.Manifest {
	manifest := proto.Clone(old).(*pb.Manifest)
	manifest.Term++
	manifest.Nonce, manifest.Cloned = "", false
	manifest.Plan, manifest.Fingerprint = c.Plan, c.Fingerprint
	manifest.Sources, manifest.Stages, manifest.Tables, manifest.Operators, manifest.Outputs =
		c.Sources, c.Stages, c.Tables, c.Operators, c.Outputs
	forgetOperators(manifest.History)
	for _, g := range manifest.Groups {
		BumpGeneration(manifest, g.Id)
		g.Ended = false
	}
	DropPins(manifest, func(p *pb.Pin) bool { return !p.Written })
	dropUnreferenced(manifest)
	return manifest
}
