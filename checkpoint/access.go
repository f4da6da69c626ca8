package checkpoint

import (
	"iter"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"google.golang.org/protobuf/proto"
)

// Splits iterates over the splits of a manifest, each with its source.
func Splits(manifest *pb.Manifest) iter.Seq2[*pb.Source, *pb.Split] {
	return func(yield func(*pb.Source, *pb.Split) bool) {
		for _, src := range manifest.GetSources() {
			for _, s := range src.Splits {
				if !yield(src, s) {
					return
				}
			}
		}
	}
}

// SplitsOf iterates over the splits that a group owns, each with its source.
func SplitsOf(manifest *pb.Manifest, group uint32) iter.Seq2[*pb.Source, *pb.Split] {
	return func(yield func(*pb.Source, *pb.Split) bool) {
		for src, s := range Splits(manifest) {
			if s.Group == group && !yield(src, s) {
				return
			}
		}
	}
}

// Partitions iterates over the partitions of all keyed stages of a manifest, each with its stage.
func Partitions(manifest *pb.Manifest) iter.Seq2[*pb.Stage, *pb.Partition] {
	return func(yield func(*pb.Stage, *pb.Partition) bool) {
		for _, st := range manifest.GetStages() {
			for _, p := range st.Partitions {
				if !yield(st, p) {
					return
				}
			}
		}
	}
}

// PartitionsOf iterates over the partitions that a group owns, each with its stage.
func PartitionsOf(manifest *pb.Manifest, group uint32) iter.Seq2[*pb.Stage, *pb.Partition] {
	return func(yield func(*pb.Stage, *pb.Partition) bool) {
		for st, p := range Partitions(manifest) {
			if p.Group == group && !yield(st, p) {
				return
			}
		}
	}
}

// References iterates over all references to segments of state, each with its partition.
func References(manifest *pb.Manifest) iter.Seq2[*pb.Partition, *pb.Reference] {
	return func(yield func(*pb.Partition, *pb.Reference) bool) {
		for _, p := range StatePartitions(manifest) {
			for _, r := range p.Refs {
				if !yield(p, r) {
					return
				}
			}
		}
	}
}

// segments iterates over the references of all partitions, readers, outputs, suspended sources, and held,
// replaced or failed views.
func segments(manifest *pb.Manifest) iter.Seq[*pb.Reference] {
	return func(yield func(*pb.Reference) bool) {
		for _, r := range References(manifest) {
			if !yield(r) {
				return
			}
		}
		retainedSegments(manifest)(yield)
	}
}

// retainedSegments is like segments, but skips those of References.
func retainedSegments(manifest *pb.Manifest) iter.Seq[*pb.Reference] {
	return func(yield func(*pb.Reference) bool) {
		for _, o := range manifest.Outputs {
			for _, r := range o.Result {
				if !yield(r) {
					return
				}
			}
		}
		frozen := &pb.Manifest{Stages: heldStages(manifest)}
		for _, s := range manifest.Suspended {
			if s.Source != nil {
				frozen.Sources = append(frozen.Sources, s.Source)
			}
		}
		for _, r := range References(frozen) {
			if !yield(r) {
				return
			}
		}
	}
}

// Sections iterates over the sections of all outputs, dead letters, archives and logs of views.
func Sections(manifest *pb.Manifest) iter.Seq[*pb.Section] {
	return func(yield func(*pb.Section) bool) {
		outputs, sources := slices.Clip(manifest.Outputs), slices.Clip(manifest.Sources)
		for _, s := range manifest.Suspended {
			outputs, sources = append(outputs, s.Outputs...), append(sources, s.Source)
		}
		for _, o := range outputs {
			for _, s := range o.Sections {
				if !yield(s) {
					return
				}
			}
		}
		for _, d := range manifest.DeadSections {
			if !yield(d.Section) {
				return
			}
		}
		for _, src := range sources {
			if src.GetArchive() != nil && !yield(src.Archive.Ids) {
				return
			}
		}
		for _, l := range manifest.ViewLogs {
			for _, p := range l.Pieces {
				if !yield(p.Section) {
					return
				}
			}
		}
	}
}

// CopySplits returns a deep copy of a source's splits.
func CopySplits(src *pb.Source) []*pb.Split { return proto.CloneOf(src).Splits }

// GroupOf returns the group with the given id, or nil.
func GroupOf(manifest *pb.Manifest, id uint32) *pb.Group {
	return find(manifest.GetGroups(), func(g *pb.Group) bool { return g.Id == id })
}

// SourceOf returns the source with the given name, or nil.
func SourceOf(manifest *pb.Manifest, name string) *pb.Source {
	return find(manifest.GetSources(), func(s *pb.Source) bool { return s.Name == name })
}

// StageOf returns the keyed stage with the given id, or nil.
func StageOf(manifest *pb.Manifest, id uint32) *pb.Stage {
	return find(manifest.GetStages(), func(st *pb.Stage) bool { return st.Id == id })
}

// HasViews reports whether a manifest, which may be nil, has materialized views.
func HasViews(manifest *pb.Manifest) bool {
	return slices.ContainsFunc(manifest.GetTables(), func(t *pb.Table) bool { return t.Kind == ViewKind })
}

// OperatorOf returns the counts of a plan node, or nil.
func OperatorOf(manifest *pb.Manifest, name string) *pb.OperatorCounts {
	return find(manifest.Operators, func(o *pb.OperatorCounts) bool { return o.Name == name })
}

// ReportedOperators has a key for each operator that the reports name. Its value is the operator's counts
// in the manifest, or nil.
func ReportedOperators(manifest *pb.Manifest, reports ...*pb.Report) map[string]*pb.OperatorCounts {
	counts := map[string]*pb.OperatorCounts{}
	for _, r := range reports {
		for _, o := range r.Operators {
			counts[o.Name] = nil
		}
	}
	for _, o := range manifest.Operators {
		if _, isReported := counts[o.Name]; isReported {
			counts[o.Name] = o
		}
	}
	return counts
}

// outputOf returns the output with the given key, or nil.
func outputOf(manifest *pb.Manifest, k *pb.OutputKey) *pb.Output {
	return find(manifest.Outputs, func(o *pb.Output) bool {
		return o.Number == k.GetNumber() && o.Sink == k.GetSink() && o.Range == k.GetRange()
	})
}

func find[T any](all []*T, match func(*T) bool) *T {
	if i := slices.IndexFunc(all, match); i >= 0 {
		return all[i]
	}
	return nil
}

// RowsRead returns the number of rows that the run has read.
func RowsRead(manifest *pb.Manifest) (n int64) {
	for _, src := range manifest.GetSources() {
		n += src.PastRows
	}
	for _, s := range Splits(manifest) {
		n += s.Rows
	}
	return n
}

// InputRead returns the fraction of the input that has been read.
func InputRead(manifest *pb.Manifest) float64 {
	var total, read float64
	for _, s := range Splits(manifest) {
		size := float64(max(1, s.Bytes))
		total += size
		read += size * s.Done
	}
	return read / max(1, total)
}

// RowsOf returns the number of rows that the run has read from the splits of each group.
func RowsOf(manifest *pb.Manifest) map[uint32]int64 {
	m := map[uint32]int64{}
	for _, g := range manifest.Groups {
		m[g.Id] = g.PastRows
	}
	for _, s := range Splits(manifest) {
		m[s.Group] += s.Rows
	}
	return m
}

// objectIndex adds objects to a manifest without creating duplicates.
type objectIndex struct {
	manifest *pb.Manifest
	byKey    map[string]uint32
}

func newObjectIndex(manifest *pb.Manifest) objectIndex {
	x := objectIndex{manifest, make(map[string]uint32, len(manifest.Objects))}
	for i, o := range manifest.Objects {
		x.byKey[o.Key] = uint32(i)
	}
	return x
}

// intern returns the index of an object, adding a copy of it if necessary.
func (x objectIndex) intern(o *pb.Object) uint32 {
	i, ok := x.byKey[o.Key]
	if !ok {
		i = uint32(len(x.manifest.Objects))
		x.manifest.Objects = append(x.manifest.Objects, &pb.Object{Key: o.Key, Size: o.Size, Inline: o.Inline})
		x.byKey[o.Key] = i
	}
	return i
}
