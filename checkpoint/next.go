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
	Run         string // unique to this run, unless a recovery starts it over
	Plan        []byte // JSON
	Fingerprint string
	Sources     []*pb.Source // splits unread, owned by group 0
	Stages      []*pb.Stage  // keyed stages with empty partitions, owned by group 0
	Tables      []*pb.Table  // keyed state
	Now         time.Time
}

// FreshManifest returns the first manifest of a new run, with a single group. If the job already
// has a manifest, old, its term and snapshot numbers continue, its savepoints and clones are kept,
// and its outputs are scheduled for removal. If s continues the run of old, as after Emptied, the
// outputs stay.
func FreshManifest(old *pb.Manifest, s Start) *pb.Manifest {
	manifest := &pb.Manifest{
		Format:      Format,
		Job:         s.Job,
		Run:         s.Run,
		Term:        1,
		Floor:       1,
		Generation:  1,
		StartedUs:   s.Now.UnixMicro(),
		Plan:        s.Plan,
		Fingerprint: s.Fingerprint,
		Sources:     s.Sources,
		Stages:      s.Stages,
		Tables:      s.Tables,
		Groups:      []*pb.Group{{}},
	}
	for _, src := range manifest.Sources {
		inheritWatermarks(src)
	}
	if old == nil {
		return manifest
	}
	manifest.Term, manifest.Epoch, manifest.Floor = old.Term+1, old.Epoch, old.Floor
	manifest.Generation, manifest.OldRuns = old.Generation+1, oldRuns(old)
	manifest.Instance = proto.CloneOf(old.Instance)
	manifest.Advice = proto.CloneOf(old.Advice)
	if s.Run == old.Run {
		manifest.OldRuns, manifest.Swept = slices.Clone(old.OldRuns), old.Swept
		manifest.Undone, manifest.Destinations = slices.Clone(old.Undone), slices.Clone(old.Destinations)
		manifest.Checkpointed = true // a run that has not begun may be replaced, along with its outputs
	}
	takePins(manifest, old, func(p *pb.Pin) bool { return p.Written && p.Kind != pb.PinKind_RETAINED })
	return manifest
}

// TakeOver returns a new coordinator's first manifest. Its term and generation fence off all
// processes that ran the job before.
func TakeOver(old *pb.Manifest) *pb.Manifest {
	manifest := cloneSharingPlan(old)
	manifest.Term++
	manifest.Generation++
	nextLayout(manifest)
	manifest.Nonce = ""
	DropPins(manifest, func(p *pb.Pin) bool { return !p.Written })
	return manifest
}

// BumpGeneration fences off all running groups in the next manifest, from which they must restart.
// Splits stop being idle, because they are not polled during the restart.
func BumpGeneration(manifest *pb.Manifest) {
	manifest.Generation++
	nextLayout(manifest)
	for _, s := range Splits(manifest) {
		s.Idle = false
	}
}

// Floor returns the lowest number that may still be applied, given the next unassigned number and
// the numbers of the open checkpoint and the running compactions. It never decreases.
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
	if !manifest.Ended || len(manifest.Outputs) > 0 || len(manifest.DeadSections) > 0 || len(manifest.OldRuns) > 0 {
		return false
	}
	manifest.FinishedUs = max(1, now.UnixMicro())
	DropPins(manifest, func(p *pb.Pin) bool { return p.Kind == pb.PinKind_RETAINED })
	return true
}

// Begun reports whether the run has committed any progress or is a clone.
func Begun(manifest *pb.Manifest) bool { return manifest.Checkpointed || manifest.Cloned }
