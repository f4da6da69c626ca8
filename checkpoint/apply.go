package checkpoint

import (
	"fmt"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Reason is the result of folding a report: Folded, or the first check that failed.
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
	BeforeGeneration               // the snapshot is not above the epoch at which the generation began
	BelowFloor                     // the snapshot was open for too long
	BadName                        // the name of a new object has another term, or a snapshot below the floor
	BadLayout                      // the report does not cover exactly the group's splits and partitions
	BadContent                     // the report contradicts the manifest or itself
)

var reasons = [...]string{
	Applied:          "folded",
	Duplicate:        "committed already",
	WrongGroup:       "unknown group",
	WrongTerm:        "another term",
	WrongRun:         "another run",
	WrongGeneration:  "another generation",
	WrongBase:        "another base cut",
	BeforeGeneration: "cut is older than its generation",
	BelowFloor:       "cut is below the floor",
	BadName:          "object name has a wrong term or cut",
	BadLayout:        "wrong splits or partitions",
	BadContent:       "inconsistent content",
}

func (r Reason) String() string { return reasons[r] }

// ApplyOutcome is the result of Apply.
type ApplyOutcome struct {
	Reason Reason
	Detail string // explains a refusal, for logs and error messages
	// Dropped lists objects that the report brought but the manifest does not name, such as the outputs
	// of a compaction that was rejected. They may be deleted once Collectable allows it.
	Dropped []string
}

func (o ApplyOutcome) String() string {
	if o.Detail == "" {
		return o.Reason.String()
	}
	return o.Reason.String() + ": " + o.Detail
}

// Apply applies a report to manifest, or leaves manifest unchanged and returns the reason. A report is
// applied as a whole or not at all: with half a report, positions could advance without their
// state.
//
// manifest must be valid, and is modified in place, so the caller passes a copy of the committed manifest.
// Apply does not modify the report, nor does manifest share memory with it afterwards.
func Apply(manifest *pb.Manifest, r *pb.Report) ApplyOutcome {
	f := &applier{manifest: manifest, r: r, paths: NewPaths(manifest.Job), group: GroupOf(manifest, r.Group)}
	if why := f.checkFence(); why != Applied {
		return f.refuse(why, "")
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
	index  map[string]uint32             // indexes of the manifest's objects by key, set by apply
}

type splitID struct{ source, id string }

type partitionID struct {
	stage  uint32
	lo, hi uint64
}

// refuse returns the outcome of a report that is not folded. A refusal by checkFence is explained
// by the numbers that it compared.
func (f *applier) refuse(why Reason, detail string) ApplyOutcome {
	if g := f.group; g != nil && detail == "" && why != Duplicate {
		detail = fmt.Sprintf(
			"the report is cut %d of term %d and generation %d, built on cut %d; the root is at term %d, "+
				"generation %d, cut %d, with floor %d",
			f.r.Snapshot, f.r.Term, f.r.Generation, f.r.Base, f.manifest.Term, g.Generation, g.Snapshot, f.manifest.Floor)
	}
	return ApplyOutcome{Reason: why, Detail: detail}
}

// checkFence checks everything that does not depend on the content of the report: who sent it, and
// which cut it builds on.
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

// checkNames checks that garbage collection cannot have deleted any object that the report adds:
// each must be named with the current term, and a snapshot that is not below the floor. Objects that
// only compactions use are checked in compacted, because a late compaction is dropped without
// refusing the report.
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

// newObjects returns the indexes of the objects that the report's references, sections and
// exchanges name.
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

// checkLayout checks that the report covers each split and partition of the group exactly once, and
// no others. If it left one out, positions would advance without that partition's state.
//
// Splits that a discovery has added or removed are an exception, because the worker may have taken
// the snapshot before it learned of them. A split that no report has covered yet can be left out: its
// rows are in no state. One that the manifest no longer lists can still be there, as it has ended.
func (f *applier) checkLayout() error {
	f.splits, f.parts = map[splitID]*pb.Split{}, map[partitionID]*pb.Partition{}
	for src, s := range SplitsOf(f.manifest, f.group.Id) {
		f.splits[splitID{src.Name, s.Id}] = s
	}
	for st, p := range PartitionsOf(f.manifest, f.group.Id) {
		f.parts[partitionID{st.Id, p.Lo, p.Hi}] = p
	}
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
