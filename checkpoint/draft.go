package checkpoint

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Draft returns the manifest that follows a committed one, for the caller to edit. It has no nonce.
//
// The two manifests share the messages whose number grows with the job, as two versions of a
// persistent data structure do: the definition, the stages with their partitions and references, the
// objects, the counts of operators, and the samples of the history. These must be replaced instead of
// modified, as Apply, Record, MoveInline and the functions for splits and pins do. Any other edit of
// the stages must follow a call of UnshareStages.
func Draft(committed *pb.Manifest) *pb.Manifest {
	rest := shallow(committed)
	rest.Nonce = ""
	rest.Plan, rest.Tables, rest.Described = nil, nil, nil
	rest.Stages, rest.Objects, rest.Operators, rest.History = nil, nil, nil, nil

	next := proto.CloneOf(rest)
	next.Plan = committed.Plan
	next.Tables = slices.Clip(committed.Tables)
	next.Described = slices.Clip(committed.Described)
	next.Stages = slices.Clone(committed.Stages)
	next.Objects = slices.Clone(committed.Objects)
	next.Operators = slices.Clone(committed.Operators)
	if h := committed.History; h != nil {
		next.History = shallow(h)
		next.History.Samples = slices.Clone(h.Samples)
	}
	return next
}

// UnshareStages replaces the stages of a draft with deep copies, which the caller may modify.
func UnshareStages(manifest *pb.Manifest) {
	for i, st := range manifest.Stages {
		manifest.Stages[i] = proto.CloneOf(st)
	}
}

// copyStage returns a copy of a stage whose partitions may be replaced.
func copyStage(st *pb.Stage) *pb.Stage {
	return &pb.Stage{Id: st.Id, Partitions: slices.Clone(st.Partitions), Count: st.Count, Imports: st.Imports}
}

// copyPartition returns a copy of a partition whose references may be replaced.
func copyPartition(p *pb.Partition) *pb.Partition {
	return &pb.Partition{
		Lo:                p.Lo,
		Hi:                p.Hi,
		Group:             p.Group,
		WatermarkUs:       p.WatermarkUs,
		HasWatermark:      p.HasWatermark,
		Refs:              slices.Clone(p.Refs),
		InputWatermarksUs: p.InputWatermarksUs,
	}
}

// partitionEditor finds the partitions of a draft, and copies each one before its first change.
type partitionEditor struct {
	manifest *pb.Manifest
	shared   []*pb.Stage    // the stages before any change
	byID     map[uint32]int // positions of the stages
	first    []int          // by position of a stage: the number of its first partition
	count    int            // partitions of all stages
}

// partitionAt is the position of a partition in a manifest.
type partitionAt struct{ stage, entry int }

func newPartitionEditor(manifest *pb.Manifest) *partitionEditor {
	e := &partitionEditor{
		manifest: manifest,
		shared:   slices.Clone(manifest.Stages),
		byID:     make(map[uint32]int, len(manifest.Stages)),
		first:    make([]int, len(manifest.Stages)),
	}
	for i, st := range manifest.Stages {
		e.byID[st.Id] = i
		e.first[i] = e.count
		e.count += len(st.Partitions)
	}
	return e
}

// find returns the position of the partition [lo,hi) of a stage, or false unless the group owns one.
func (e *partitionEditor) find(group, stage uint32, lo, hi uint64) (at partitionAt, ok bool) {
	if at.stage, ok = e.byID[stage]; !ok {
		return at, false
	}
	all := e.shared[at.stage].Partitions
	at.entry, ok = slices.BinarySearchFunc(all, lo, func(p *pb.Partition, lo uint64) int { return cmp.Compare(p.Lo, lo) })
	return at, ok && all[at.entry].Hi == hi && all[at.entry].Group == group
}

// number numbers the partitions of all stages from 0.
func (e *partitionEditor) number(at partitionAt) int { return e.first[at.stage] + at.entry }

// get returns a partition, which must not be modified.
func (e *partitionEditor) get(at partitionAt) *pb.Partition {
	return e.manifest.Stages[at.stage].Partitions[at.entry]
}

// edit returns a partition that may be modified, apart from the references that it already has.
func (e *partitionEditor) edit(at partitionAt) *pb.Partition {
	shared := e.shared[at.stage]
	if e.manifest.Stages[at.stage] == shared {
		e.manifest.Stages[at.stage] = copyStage(shared)
	}
	all := e.manifest.Stages[at.stage].Partitions
	if all[at.entry] == shared.Partitions[at.entry] {
		all[at.entry] = copyPartition(all[at.entry])
	}
	return all[at.entry]
}

// unshareOperators replaces with copies the counts that a checkpoint may modify: those that its reports
// name, and those with failures or omissions, which any checkpoint may settle.
func unshareOperators(manifest *pb.Manifest, all []*applier) {
	named := map[string]bool{}
	for _, f := range all {
		for _, o := range f.r.Operators {
			named[o.Name] = true
		}
		for _, k := range f.r.Published {
			named[k.Sink] = true
		}
	}
	for i, o := range manifest.Operators {
		if named[o.Name] || o.Failures != nil || o.NextInherited != nil {
			manifest.Operators[i] = proto.CloneOf(o)
		}
	}
}

// move is the new place of an object's bytes.
type move struct {
	object uint32
	shift  int64 // added to each offset
}

// redirect updates all references and sections of the next manifest. moves has an element for each
// object. Stages that no move affects remain shared.
func redirect(manifest *pb.Manifest, moves []move) {
	apply := func(object *uint32, offset *int64) {
		to := moves[*object]
		*object, *offset = to.object, *offset+to.shift
	}
	partitions := newPartitionEditor(manifest)
	for stage, st := range partitions.shared {
		for entry, p := range st.Partitions {
			for i, r := range p.Refs {
				if moves[r.Object] == (move{object: r.Object}) {
					continue
				}
				r = CopyReference(r)
				apply(&r.Object, &r.Offset)
				partitions.edit(partitionAt{stage, entry}).Refs[i] = r
			}
		}
	}
	for _, s := range Splits(manifest) {
		for _, r := range s.State {
			apply(&r.Object, &r.Offset)
		}
	}
	for r := range retainedSegments(manifest) {
		apply(&r.Object, &r.Offset)
	}
	for s := range Sections(manifest) {
		apply(&s.Object, &s.Offset)
	}
}
