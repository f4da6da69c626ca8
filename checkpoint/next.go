package checkpoint

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Start describes a new run that begins with empty state.
type Start struct {
	Job         string
	Run         string // unique to this run
	Plan        []byte // JSON
	Fingerprint string
	Sources     []*pb.Source // splits unread, owned by group 0
	Stages      []*pb.Stage  // keyed stages with empty partitions, owned by group 0
	Tables      []*pb.Table  // keyed state
	Now         time.Time
}

// FreshManifest returns the first manifest of a new run, with a single group. If the job already
// has a manifest, old, its term and snapshot numbers continue, its savepoints and clones are kept,
// and its outputs are scheduled for removal.
func FreshManifest(old *pb.Manifest, s Start) *pb.Manifest {
	manifest := &pb.Manifest{
		Format:      Format,
		Job:         s.Job,
		Run:         s.Run,
		Term:        1,
		Floor:       1,
		StartedUs:   s.Now.UnixMicro(),
		Plan:        s.Plan,
		Fingerprint: s.Fingerprint,
		Sources:     s.Sources,
		Stages:      s.Stages,
		Tables:      s.Tables,
		Groups:      []*pb.Group{{Generation: 1, Previous: -1}},
	}
	for _, src := range manifest.Sources {
		inheritWatermarks(src)
	}
	if old == nil {
		return manifest
	}
	manifest.Term, manifest.Epoch, manifest.Floor = old.Term+1, old.Epoch, old.Floor
	manifest.OldRuns = oldRuns(old)
	g := manifest.Groups[0]
	// No real snapshot has an empty id, so only a group started from this manifest matches the
	// base.
	g.Snapshot, g.Since = old.Epoch, old.Epoch
	for _, o := range old.Groups {
		g.Generation = max(g.Generation, o.Generation+1)
	}
	takePins(manifest, old, func(p *pb.Pin) bool { return p.Written && p.Kind != pb.PinKind_RETAINED })
	return manifest
}

// TakeOver returns a new coordinator's first manifest. It increments the term and all generations
// to fence off reports in flight. Running workers may still claim their groups; see CanResume.
func TakeOver(old *pb.Manifest) *pb.Manifest {
	manifest := proto.CloneOf(old)
	manifest.Term++
	manifest.Layout++
	manifest.Nonce = ""
	for _, g := range manifest.Groups {
		g.Previous = int64(g.Generation)
		g.Generation++
		g.Since = manifest.Epoch
	}
	DropPins(manifest, func(p *pb.Pin) bool { return !p.Written })
	return manifest
}

// BumpGeneration fences off a group in the next manifest, from which its worker must restart. The
// group's splits stop being idle, because they are not polled during the restart.
func BumpGeneration(manifest *pb.Manifest, group uint32) {
	g := GroupOf(manifest, group)
	if g == nil {
		return
	}
	manifest.Layout++
	g.Generation++
	g.Previous = -1
	g.Since = manifest.Epoch
	for _, s := range SplitsOf(manifest, group) {
		s.Idle = false
	}
}

// Floor returns the lowest number that may still be applied, given the next unassigned number and
// the numbers of the open snapshots and compactions. It never decreases.
func Floor(manifest *pb.Manifest, next uint64, open ...uint64) uint64 {
	floor := next
	for _, n := range open {
		floor = min(floor, n)
	}
	return max(manifest.Floor, floor)
}

// Finish marks the next manifest as finished if the input has ended and no publishing or cleanup is
// pending, and drops its retained checkpoints. It reports whether the run is finished.
func Finish(manifest *pb.Manifest, now time.Time) bool {
	if manifest.FinishedUs != 0 {
		return true
	}
	if !manifest.Ended || len(manifest.Outputs) > 0 || len(manifest.DeadSections) > 0 || len(manifest.OldRuns) > 0 ||
		len(manifest.Exchanges) > 0 {
		return false
	}
	manifest.FinishedUs = max(1, now.UnixMicro())
	DropPins(manifest, func(p *pb.Pin) bool { return p.Kind == pb.PinKind_RETAINED })
	return true
}

// Begun reports whether the run has committed any progress or is a clone.
func Begun(manifest *pb.Manifest) bool {
	return manifest.Cloned || RowsRead(manifest) > 0 || slices.ContainsFunc(manifest.Groups, func(g *pb.Group) bool {
		return g.SnapshotId != ""
	})
}
