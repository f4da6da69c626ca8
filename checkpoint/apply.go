package checkpoint

import (
	"fmt"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Reason is the result of applying a checkpoint: Applied, or the first check that failed.
type Reason uint8

// The reasons, in the order in which Apply checks them.
const (
	Applied         Reason = iota // the checkpoint is part of the manifest
	Incomplete                    // the reports are not exactly one for each group, of one checkpoint
	WrongTerm                     // from the term of another coordinator
	WrongRun                      // from another run of the job
	WrongGeneration               // the groups have been restarted since
	Superseded                    // this checkpoint or a later one is already committed
	BelowFloor                    // the checkpoint was open for too long
	BadName                       // a new object is named for another term or below the floor
	BadLayout                     // a report covers the wrong splits or partitions
	BadContent                    // a report contradicts the manifest or itself
)

var reasons = [...]string{
	Applied:         "applied",
	Incomplete:      "not one report for each group",
	WrongTerm:       "another term",
	WrongRun:        "another run",
	WrongGeneration: "another generation",
	Superseded:      "committed already",
	BelowFloor:      "checkpoint is below the floor",
	BadName:         "object name has a wrong term or checkpoint",
	BadLayout:       "wrong splits or partitions",
	BadContent:      "inconsistent content",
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

// Apply validates the reports of a checkpoint and merges them into the next manifest, much as an LSM
// tree applies a version edit. It needs one report from each group, and it is atomic: a refusal
// leaves the manifest unchanged. Every manifest thus holds the job's result over a prefix of each
// split.
//
// The manifest must be a Draft of the committed one. Apply does not modify the reports.
func Apply(manifest *pb.Manifest, reports ...*pb.Report) ApplyOutcome {
	return ApplyHolding(manifest, nil, reports...)
}

// ApplyHolding is like Apply, but does not end the builds of some operators.
func ApplyHolding(manifest *pb.Manifest, held []string, reports ...*pb.Report) ApplyOutcome {
	if !complete(manifest, reports) {
		return ApplyOutcome{Reason: Incomplete}
	}
	all := make([]*applier, len(reports))
	partitions := newPartitionEditor(manifest)
	for i, r := range reports {
		all[i] = &applier{
			manifest:   manifest,
			r:          r,
			paths:      NewPaths(manifest.Job),
			group:      GroupOf(manifest, r.Group),
			partitions: partitions,
		}
		if why, err := all[i].check(); why != Applied {
			return ApplyOutcome{Reason: why, Detail: fmt.Sprintf("group %d: %v", r.Group, err)}
		}
	}
	if err := checkTogether(manifest, reports); err != nil {
		return ApplyOutcome{Reason: BadContent, Detail: err.Error()}
	}
	applyAll(manifest, all, held)
	return ApplyOutcome{Dropped: dropped(manifest, reports)}
}

// complete reports whether there is exactly one report for each group, all of the same checkpoint.
func complete(manifest *pb.Manifest, reports []*pb.Report) bool {
	seen := map[uint32]bool{}
	for _, r := range reports {
		if seen[r.Group] || GroupOf(manifest, r.Group) == nil || r.Snapshot != reports[0].Snapshot {
			return false
		}
		seen[r.Group] = true
	}
	return len(seen) == len(manifest.Groups) && len(seen) > 0
}

// applier checks and applies one report.
type applier struct {
	manifest   *pb.Manifest
	r          *pb.Report
	paths      Paths
	group      *pb.Group
	partitions *partitionEditor // shared by the appliers of a checkpoint

	splits   map[splitID]*pb.Split    // the group's splits
	past     map[*pb.ReportSplit]bool // splits of the report that the manifest no longer lists
	reported []partitionAt            // the positions of the report's partitions
	index    objectIndex              // set by applyAll
}

type splitID struct{ source, id string }

func (f *applier) check() (Reason, error) {
	if why := f.checkFence(); why != Applied {
		r, m := f.r, f.manifest
		return why, fmt.Errorf("the report is of checkpoint %d, term %d, generation %d; the manifest is at checkpoint "+
			"%d, term %d, generation %d, with floor %d", r.Snapshot, r.Term, r.Generation, m.Epoch, m.Term, m.Generation,
			m.Floor)
	}
	if err := f.checkNames(); err != nil {
		return BadName, err
	}
	if err := f.checkLayout(); err != nil {
		return BadLayout, err
	}
	if err := f.checkContent(); err != nil {
		return BadContent, err
	}
	return Applied, nil
}

// checkFence rejects duplicates and reports from zombies. Checkpoints are incremental, but need no
// check for gaps: a checkpoint that is not committed ends its generation.
func (f *applier) checkFence() Reason {
	switch r := f.r; {
	case r.Term != f.manifest.Term:
		return WrongTerm
	case r.Run != f.manifest.Run:
		return WrongRun
	case r.Generation != f.manifest.Generation:
		return WrongGeneration
	case r.Snapshot <= f.manifest.Epoch:
		return Superseded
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
	for _, s := range r.Splits {
		if s.State != nil {
			set[s.State.Object] = true
		}
	}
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
	for _, c := range r.SectionCompactions {
		if c.Result != nil {
			set[c.Result.Object] = true
		}
	}
	for _, s := range logSections(r) {
		set[s.GetObject()] = true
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
	f.splits = map[splitID]*pb.Split{}
	for src, s := range SplitsOf(f.manifest, f.group.Id) {
		f.splits[splitID{src.Name, s.Id}] = s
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
	seen := make([]bool, f.partitions.count)
	f.reported = make([]partitionAt, len(f.r.Partitions))
	for i, p := range f.r.Partitions {
		at, ok := f.partitions.find(f.group.Id, p.Stage, p.Lo, p.Hi)
		if !ok || seen[f.partitions.number(at)] {
			return fmt.Errorf(
				"partition [%d,%d) of stage %d does not belong to the group or is listed twice", p.Lo, p.Hi, p.Stage)
		}
		seen[f.partitions.number(at)] = true
		f.reported[i] = at
	}
	owned := 0
	for range PartitionsOf(f.manifest, f.group.Id) {
		owned++
	}
	if len(splits) != len(f.splits) || len(f.reported) != owned {
		return fmt.Errorf(
			"it covers %d of %d splits and %d of %d partitions", len(splits), len(f.splits), len(f.reported), owned)
	}
	return nil
}
