package checkpoint

import (
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Change holds the manifest fields that a new plan replaces. Object indexes and group ids refer to
// the old manifest.
type Change struct {
	Plan         []byte // JSON
	Fingerprint  string
	Sources      []*pb.Source
	Stages       []*pb.Stage
	Tables       []*pb.Table
	Operators    []*pb.OperatorCounts
	Outputs      []*pb.Output
	Suspended    []*pb.Suspended
	Destinations []string
	Build        *pb.Build
	Renamed      []string // the tables of views that keep their rows, but publish other columns
	// Kept has the names of the tables that keep their rows. Any other table starts empty, even
	// under an old name.
	Kept map[string]bool
	// Replaced has the LastRows that readers get from the views of Build, by operator.
	Replaced map[string]*pb.HeldRows
	Damaged  []BadObject // held rows in these objects are dropped
}

// Changed returns the manifest that gives a job a new plan. It starts a new term and restarts
// every group. The caller must complete it with RecordResults.
func Changed(old *pb.Manifest, c Change) *pb.Manifest {
	manifest := shallow(old)
	manifest.Term++
	manifest.Nonce, manifest.Cloned = "", false
	manifest.Plan, manifest.Fingerprint = c.Plan, c.Fingerprint
	manifest.Sources, manifest.Stages, manifest.Tables, manifest.Operators, manifest.Outputs =
		c.Sources, c.Stages, c.Tables, c.Operators, c.Outputs
	manifest.Suspended, manifest.Destinations, manifest.Build = c.Suspended, c.Destinations, c.Build
	manifest = cloneSharingPlan(manifest) // objects are renumbered below
	forgetOperators(manifest.History)
	endResults(old, manifest, c.Kept)
	carryRows(manifest, c)
	endReplacedLogs(manifest, c.Kept)
	for _, t := range manifest.Tables {
		if slices.Contains(c.Renamed, t.Name) { // a subscriber's rows have the old columns
			refuseEarlierCursors(manifest, t.Operator)
		}
	}
	BumpGeneration(manifest)
	DropPins(manifest, func(p *pb.Pin) bool { return !p.Written })
	dropUnreferenced(manifest)
	return manifest
}

// DropUnreferenced removes the objects that an edited manifest no longer uses, and renumbers the rest.
func DropUnreferenced(manifest *pb.Manifest) { dropUnreferenced(manifest) }

// SuspendedOf returns the progress of a removed source or sink, or nil.
func SuspendedOf(all []*pb.Suspended, name, identity string) *pb.Suspended {
	return find(all, func(s *pb.Suspended) bool { return s.Name == name && s.Identity == identity })
}
