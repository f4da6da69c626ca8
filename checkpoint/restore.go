package checkpoint

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Repeated identifies the outputs whose rows will be published again after a restore.
type Repeated struct {
	Run   string
	Above uint64 // every output of the run with a higher number
	// Open lists the outputs that were open at the pin and may have been published since.
	Open []*pb.OutputKey
}

// Restored returns the manifest that rolls a job back from current to copied, the copy for pin.
// Terms, generations and snapshot numbers keep rising, so that reports in flight are fenced off.
// Later retained checkpoints are dropped, and later savepoints are marked as abandoned. For BACKUP,
// pin has only the epoch.
//
// It returns an Invalid error for an abandoned pin or a pin from an earlier run.
func Restored(current, copied *pb.Manifest, pin *pb.Pin) (*pb.Manifest, Repeated, error) {
	if copied.Run != current.Run {
		return nil, Repeated{}, base.WithKind(base.Invalid, fmt.Errorf(
			"it belongs to run %s of job %s, whose outputs were removed when run %s was started afresh; "+
				"start a new job from it with --to",
			copied.Run, current.Job, current.Run))
	}
	if pin.Abandoned {
		return nil, Repeated{}, base.WithKind(base.Invalid, fmt.Errorf(
			"job %s has since gone back to a checkpoint before %d and published the rows in between again; "+
				"start a new job from it with --to",
			current.Job, pin.Epoch))
	}
	manifest := withoutCommit(copied)
	manifest.Term, manifest.Generation = current.Term+1, current.Generation+1
	manifest.Layout = max(current.Layout, copied.Layout) + 1
	manifest.Epoch = current.Epoch + 1
	manifest.Floor = current.Floor
	manifest.Incidents, manifest.FailingSinceUs = slices.Clone(current.Incidents), 0
	manifest.OldRuns, manifest.Swept = slices.Clone(current.OldRuns), current.Swept
	manifest.Instance = proto.CloneOf(current.Instance)
	manifest.Advice = proto.CloneOf(current.Advice)
	manifest.Rewound = rewound(current, copied)
	manifest.VoidOutputs = voidOutputs(current, copied, manifest.Rewound)
	manifest.Destinations = slices.Clone(current.Destinations) // a restore does not empty them
	undone := &pb.SnapshotRange{First: copied.Epoch + 1, Last: current.Epoch}
	manifest.Undone = append(slices.Clone(current.Undone), undone)
	for _, t := range manifest.Tables { // the user may have chosen to keep other rows since
		t.Exclusive = t.Exclusive && ResultOf(current, t.Name).GetExclusive()
	}
	rep := Repeated{Run: current.Run, Above: copied.Epoch}
	for _, o := range manifest.Outputs {
		if o.Closed {
			continue
		}
		// The old id may have been published since, with other rows. Each output needs a distinct
		// new number, because several outputs of the same sink and range can be open.
		if len(rep.Open) > 0 {
			manifest.Epoch++
		}
		rep.Open = append(rep.Open, &pb.OutputKey{Sink: o.Sink, Range: o.Range, Number: o.Number})
		o.Number = manifest.Epoch
	}
	beginViewLogs(manifest, current.Epoch)
	// Pins are in creation order, so the pins after this one are on the abandoned branch.
	later := map[string]bool{}
	at := slices.IndexFunc(current.Pins, func(p *pb.Pin) bool { return p.Id == pin.Id })
	for i, p := range current.Pins {
		later[p.Id] = p.Epoch > pin.Epoch || (at >= 0 && i > at)
	}
	takePins(manifest, current, func(p *pb.Pin) bool {
		return p.Written && !(later[p.Id] && p.Kind == pb.PinKind_RETAINED)
	})
	for _, p := range manifest.Pins {
		p.Abandoned = p.Abandoned || later[p.Id]
	}
	return manifest, rep, nil
}

// Cloned returns the first manifest of a copy-on-write clone. It references the original job's
// objects until compaction has rewritten them; see AddClone.
func Cloned(copied *pb.Manifest, job, run string, now time.Time) (*pb.Manifest, error) {
	var plan plan.Plan
	if err := json.Unmarshal(copied.Plan, &plan); err != nil {
		return nil, base.WithKind(base.Corrupt, fmt.Errorf("decode the plan of job %s: %w", copied.Job, err))
	}
	plan.Job = job
	b, err := json.Marshal(&plan)
	if err != nil {
		return nil, base.WithKind(base.Internal, fmt.Errorf("encode the plan: %w", err))
	}
	manifest := withoutCommit(copied)
	manifest.Job, manifest.Run, manifest.Plan, manifest.Term, manifest.StartedUs = job, run, b, 1, now.UnixMicro()
	manifest.OldRuns, manifest.Swept, manifest.Cloned = nil, false, true
	manifest.Replay, manifest.Undone = nil, nil // dead letters stay with the original run
	manifest.Instance = nil                     // and so do its resources
	disown(manifest)
	return manifest, nil
}

// Moved returns a clone's manifest with a JSON plan that differs only in its sink destinations.
func Moved(manifest *pb.Manifest, plan []byte, fingerprint string) *pb.Manifest {
	c := proto.CloneOf(manifest)
	c.Plan, c.Fingerprint, c.Cloned = plan, fingerprint, false
	return c
}

// withoutCommit returns a copy of manifest without its pins, its nonce and its commit time. Its
// views get new logs, because their followers may have seen later rows.
func withoutCommit(manifest *pb.Manifest) *pb.Manifest {
	c := proto.CloneOf(manifest)
	c.Nonce, c.CommittedUs = "", 0
	c.Pins, c.Damage, c.ViewLogs = nil, nil, nil
	c.Definition = nil // its objects may have been collected, or be about to
	c.ListedUs = 0     // even an invocation must verify the objects and write BACKUP
	for _, src := range c.Sources {
		src.ListedUs = 0 // the notifications since this checkpoint will not come again
	}
	dropUnreferenced(c)
	return c
}

// Foreign returns the keys of the objects that a clone still borrows from other jobs.
func Foreign(manifest *pb.Manifest) []string {
	paths := NewPaths(manifest.Job)
	var keys []string
	for _, o := range StoredObjects(manifest) {
		if _, _, ok := paths.ParsePack(o.Key); !ok {
			keys = append(keys, o.Key)
		}
	}
	return keys
}
