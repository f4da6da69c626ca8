package clientview

import (
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Progress describes the unfinished build of a view or of one of its indexes. It returns "" if there is none, which
// includes a view that has failed or does not exist. p must be the plan of the manifest.
func Progress(manifest *pb.Manifest, p *plan.Plan, view string) string {
	for _, n := range p.Nodes {
		of := n
		if n.Index != nil {
			_, of = p.IndexInputs(n)
		}
		switch {
		case of.View == nil || of.View.Name != view: // another view, or no view at all
		case checkpoint.Building(manifest, n.Name):
			return checkpoint.DescribeBuild(manifest, n.Name)
		case checkpoint.LacksRows(checkpoint.RecordOf(manifest, n.Name)):
			return checkpoint.DescribeWait(manifest, checkpoint.RecordOf(manifest, n.Name))
		}
	}
	return ""
}
