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

// FreshManifest returns the first manifest of a new run, which has a single group. old is the manifest that
// CURRENT holds, or nil if there is none. If there is one, the new manifest takes the next term and
// continues old's epoch and floor, so that no snapshot number is used twice. It lists old's run as one
// whose outputs must be removed, and keeps old's savepoints and clones.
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
	// No committed snapshot has this number with an empty id, so the first snapshot can build on this manifest
	// only.
	g.Snapshot, g.Since = old.Epoch, old.Epoch
	for _, o := range old.Groups {
		g.Generation = max(g.Generation, o.Generation+1)
	}
	takePins(manifest, old, func(p *pb.Pin) bool { return p.Written && p.Kind != pb.PinKind_RETAINED })
	return manifest
}

// TakeOver returns the manifest with which a new coordinator continues the job. It has the next term,
// and every group has a new generation, so no report made under the previous coordinator can be
// folded any more. Previous records the old generation: the worker that has run a group until now
// may continue it, see CanResume.
func TakeOver(old *pb.Manifest) *pb.Manifest {
	manifest := proto.Clone(old).(*pb.Manifest)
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

// BumpGeneration gives a group of manifest, which is being prepared, the next generation. Its worker must
// restart from this manifest, and only snapshots above the manifest's epoch can follow. Its splits are no longer
// idle, because they are not asked for rows until the group has started.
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

// Floor returns the lowest number of a snapshot or compaction that may still be folded after manifest: the
// lowest of the open ones, or next, the lowest number that has not been assigned yet. It never
// decreases. A group without an open snapshot does not hold it back, however old its last snapshot is,
// because its next snapshot will get a number that is still to be assigned.
func Floor(manifest *pb.Manifest, next uint64, open ...uint64) uint64 {
	floor := next
	for _, n := range open {
		floor = min(floor, n)
	}
	return max(manifest.Floor, floor)
}

// Finish marks manifest, which is being prepared, as finished if nothing is left to do: the input has
// ended, all outputs are published, all dead letters are written out and no outputs of earlier runs
// remain. It then drops the retained checkpoints, since a finished run never goes back. It
// reports whether manifest is finished.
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

// Begun reports whether the run of manifest has committed any snapshot or read any rows, or began as a
// clone.
func Begun(manifest *pb.Manifest) bool {
	return manifest.Cloned || RowsRead(manifest) > 0 || slices.ContainsFunc(manifest.Groups, func(g *pb.Group) bool {
		return g.SnapshotId != ""
	})
}
