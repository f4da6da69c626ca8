package checkpoint

import (
	"fmt"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"google.golang.org/protobuf/proto"
)

// Reason is the result of applying a report: Applied, or the first check that failed.
type Reason uint8

// The reasons, in the order in which Apply checks them.
const (
	Applied          Reason = iota // the report is part of the manifest
	Duplicate                      // the same snapshot is already committed
	WrongGroup                     // the manifest has no such group
	WrongTerm                      // from the term of another coordinator
	WrongRun                       // from another run of the job
	WrongGeneration                // the group has been restarted or reassigned since
	WrongBase                      // not built on the group's committed snapshot
	BeforeGeneration               // the snapshot predates the group's generation
	BelowFloor                     // the snapshot was open for too long
	BadName                        // a new object is named for another term or below the floor
	BadLayout                      // the report covers the wrong splits or partitions
	BadContent                     // the report contradicts the manifest or itself
)

var reasons = [...]string{
	Applied:          "applied",
	Duplicate:        "committed already",
	WrongGroup:       "unknown group",
	WrongTerm:        "another term",
	WrongRun:         "another run",
	WrongGeneration:  "another generation",
	WrongBase:        "another base snapshot",
	BeforeGeneration: "snapshot is older than its generation",
	BelowFloor:       "snapshot is below the floor",
	BadName:          "object name has a wrong term or snapshot",
	BadLayout:        "wrong splits or partitions",
	BadContent:       "inconsistent content",
}

func (r Reason) String() string { return reasons[r] }

// ApplyOutcome is the result of Apply.
type ApplyOutcome struct {
	Reason Reason
	Detail string // explains a refusal, for logs and error messages
	// Dropped lists new objects that the manifest does not reference, such as the outputs of a
	// rejected compaction. They may be deleted once Collectable allows it.
	Dropped []string
}

func (o ApplyOutcome) String() string {
	if o.Detail == "" {
		return o.Reason.String()
	}
	return o.Reason.String() + ": " + o.Detail
}

// Apply validates a worker's report and merges it into the next manifest, much as an LSM tree
// applies a version edit. It is atomic: a refused report leaves the manifest unchanged, so
// positions never advance without their state.
//
// The manifest must be a valid copy of the committed one. Apply does not modify the report.
func Apply(manifest *pb.Manifest, r *pb.Report) ApplyOutcome {
	f := &applier{manifest: manifest, r: r, paths: NewPaths(manifest.Job), group: GroupOf(manifest, r.Group)}
	if why := f.checkFence(); why != Applied {
		return f.refuse(why, "")
	}
	// If a replay moves to another group, both may have read the same dead letters.
	if r.ReplayTo != nil && !proto.Equal(r.ReplayFrom, manifest.Replay) {
		return f.refuse(WrongBase, "another group has continued the replay of dead letters")
	}
	if err := f.checkNames(); err != nil {
		return f.refuse(BadName, err.Error())
	}
	if err := f.checkLayout(); err != nil {
		return f.refuse(BadLayout, err.Error())
	}
	if err := f.checkContent(); err != nil {
		return f.refuse(BadContent, err.Error())
	}
	f.apply()
	return ApplyOutcome{Dropped: f.dropped()}
}

// applier holds the state of one call of Apply.
type applier struct {
	manifest *pb.Manifest
	r        *pb.Report
	paths    Paths
	group    *pb.Group

	splits map[splitID]*pb.Split         // the group's splits
	past   map[*pb.ReportSplit]bool      // splits of the report that the manifest no longer lists
	parts  map[partitionID]*pb.Partition // the group's partitions
	index  objectIndex                   // set by apply
}

type splitID struct{ source, id string }

type partitionID struct {
	stage  uint32
	lo, hi uint64
}

// refuse builds a refusal. Without a detail, it lists the numbers that checkFence compared.
func (f *applier) refuse(why Reason, detail string) ApplyOutcome {
	if g := f.group; g != nil && detail == "" && why != Duplicate {
		detail = fmt.Sprintf(
			"the report is snapshot %d of term %d, generation %d, base %d; the manifest is at term %d, "+
				"generation %d, snapshot %d, with floor %d",
			f.r.Snapshot, f.r.Term, f.r.Generation, f.r.Base, f.manifest.Term, g.Generation,
			g.Snapshot, f.manifest.Floor)
	}
	return ApplyOutcome{Reason: why, Detail: detail}
}

// checkFence rejects reports from zombies, duplicates, and snapshots that do not directly follow
// the group's committed one. Snapshots are incremental, so a gap would lose state changes.
func (f *applier) checkFence() Reason {
	r, g := f.r, f.group
	switch {
	case g == nil:
		return WrongGroup
	case r.Term != f.manifest.Term:
		return WrongTerm
	case r.Run != f.manifest.Run:
		return WrongRun
	case r.Generation != g.Generation:
		return WrongGeneration
	case r.Snapshot == g.Snapshot && r.SnapshotId == g.SnapshotId && r.SnapshotId != "":
		return Duplicate
	case r.Base != g.Snapshot || r.BaseId != g.SnapshotId || r.Snapshot <= g.Snapshot || r.SnapshotId == "":
		return WrongBase
	case r.Snapshot <= g.Since:
		return BeforeGeneration
	case r.Snapshot < f.manifest.Floor:
		return BelowFloor
	}
	return Applied
}

// checkNames verifies that garbage collection cannot have deleted a new object: its key must have
// the current term and a number at or above the floor. Compaction outputs are checked in compacted,
// because a stale compaction does not invalidate the report.
func (f *applier) checkNames() error {
	for i := range newObjects(f.r) {
		if uint64(i) >= uint64(len(f.r.Objects)) {
			return fmt.Errorf("it names object %d, but lists only %d", i, len(f.r.Objects))
		}
		key := f.r.Objects[i].Key
		if term, n, ok := f.paths.ParsePack(key); !ok || term != f.manifest.Term || n < f.manifest.Floor {
			return fmt.Errorf("%s, but the term is %d and the floor is %d", key, f.manifest.Term, f.manifest.Floor)
		}
	}
	return nil
}

// newObjects returns the indexes of the objects written by the snapshot itself.
func newObjects(r *pb.Report) map[uint32]bool {
	set := map[uint32]bool{}
	for _, p := range r.Partitions {
		for _, ref := range p.Refs {
			set[ref.Object] = true
		}
	}
	for _, o := range r.Outputs {
		for _, s := range o.Sections {
			set[s.Object] = true
		}
	}
	for _, e := range r.Exchanges {
		set[e.Object] = true
	}
	for _, d := range r.DeadSections {
		if d.Section != nil {
			set[d.Section.Object] = true
		}
	}
	return set
}

// checkLayout verifies that the report covers each split and partition of the group exactly once.
func (f *applier) checkLayout() error {
	f.splits, f.parts = map[splitID]*pb.Split{}, map[partitionID]*pb.Partition{}
	for src, s := range SplitsOf(f.manifest, f.group.Id) {
		f.splits[splitID{src.Name, s.Id}] = s
	}
	for st, p := range PartitionsOf(f.manifest, f.group.Id) {
		f.parts[partitionID{st.Id, p.Lo, p.Hi}] = p
	}
	// A snapshot can race with a discovery, so it may include ended splits that have been removed.
	splits := map[splitID]bool{}
	f.past = map[*pb.ReportSplit]bool{}
	for _, s := range f.r.Splits {
		id := splitID{s.Source, s.Id}
		if sp := f.splits[id]; s.Ended && (sp == nil || sp.Added != s.Added) {
			f.past[s] = true
			continue
		}
		if f.splits[id] == nil || f.splits[id].Added != s.Added || splits[id] {
			return fmt.Errorf("split %q of source %q does not belong to the group or is listed twice", s.Id, s.Source)
		}
		splits[id] = true
	}
	// It may also omit a new split, but only until a report has put that split's rows into the
	// state.
	for id, sp := range f.splits {
		if sp.Added != 0 && !sp.Joined && !splits[id] {
			delete(f.splits, id)
		}
	}
	parts := map[partitionID]bool{}
	for _, p := range f.r.Partitions {
		id := partitionID{p.Stage, p.Lo, p.Hi}
		if f.parts[id] == nil || parts[id] {
			return fmt.Errorf(
				"partition [%d,%d) of stage %d does not belong to the group or is listed twice", p.Lo, p.Hi, p.Stage)
		}
		parts[id] = true
	}
	if len(splits) != len(f.splits) || len(parts) != len(f.parts) {
		return fmt.Errorf(
			"it covers %d of %d splits and %d of %d partitions", len(splits), len(f.splits), len(parts), len(f.parts))
	}
	return nil
}
