package checkpoint

import (
	"errors"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// checkContent checks that the report can be applied: the manifest stays valid, and no
// count or watermark decreases.
func (f *applier) checkContent() error {
	for _, check := range []func() error{
		f.checkNewObjects, f.checkSplits, f.checkPartitions, f.checkOutputs, f.checkSectionCompactions,
		f.checkDead, f.checkCounts, f.checkLogs,
	} {
		if err := check(); err != nil {
			return err
		}
	}
	return nil
}

// checkTogether checks the invariants that span reports: groups share only job-wide outputs, and
// at most one group continues the replay of dead letters.
func checkTogether(manifest *pb.Manifest, reports []*pb.Report) error {
	jobWide, replay := map[outputID]bool{}, manifest.Replay
	for _, r := range reports {
		for _, o := range r.Outputs {
			id := outputID{o.Key.Sink, o.Key.Range, o.Key.Number}
			if shared, seen := jobWide[id]; seen && !(shared && o.JobWide) {
				return fmt.Errorf("several groups write output %v", id)
			}
			jobWide[id] = o.JobWide
		}
		if r.ReplayTo == nil {
			continue
		}
		from := r.ReplayFrom
		if from.GetRequest() != replay.GetRequest() || from.GetFile() != replay.GetFile() ||
			from.GetLine() != replay.GetLine() {
			return errors.New("another group has continued the replay of dead letters")
		}
		replay = r.ReplayTo
	}
	return nil
}

func (f *applier) checkNewObjects() error {
	sizes := make(map[string]int64, len(f.manifest.Objects)+len(f.r.Objects))
	for _, o := range f.manifest.Objects {
		sizes[o.Key] = o.Size
	}
	for _, o := range f.r.Objects {
		if err := checkObject(o); err != nil {
			return err
		}
		if size, ok := sizes[o.Key]; ok && size != o.Size {
			return fmt.Errorf("object %s is listed with %d bytes, and elsewhere with %d", o.Key, o.Size, size)
		}
		sizes[o.Key] = o.Size
	}
	return nil
}

func (f *applier) checkSplits() error {
	for _, s := range f.r.Splits {
		if f.past[s] {
			continue
		}
		old := f.splits[splitID{s.Source, s.Id}]
		switch {
		case len(old.After) > 0 && s.Rows > 0:
			return fmt.Errorf("split %q of source %q was read before split %q had ended", s.Id, s.Source, old.After[0])
		case s.Rows > 0 && old.HasWatermark && (!s.HasWatermark || s.WatermarkUs < old.WatermarkUs):
			return fmt.Errorf("the watermark of split %q of source %q decreases", s.Id, s.Source)
		case s.Rows < old.Rows || s.Dead < old.Dead:
			return fmt.Errorf(
				"the row count of split %q of source %q decreases from %d to %d", s.Id, s.Source, old.Rows, s.Rows)
		case old.Ended && !s.Ended:
			return fmt.Errorf("split %q of source %q has already ended and cannot continue", s.Id, s.Source)
		}
		if s.State == nil {
			continue
		}
		if err := checkReference(f.r.Objects, 0, HashSpace, s.State); err != nil {
			return fmt.Errorf("new state of split %q of source %q: %w", s.Id, s.Source, err)
		}
	}
	return nil
}

func (f *applier) checkPartitions() error {
	for n, p := range f.r.Partitions {
		if watermarkFalls(f.partitions.get(f.reported[n]), p) {
			return fmt.Errorf("the watermark of partition [%d,%d) of stage %d decreases", p.Lo, p.Hi, p.Stage)
		}
		for i, ref := range p.Refs {
			if err := checkReference(f.r.Objects, p.Lo, p.Hi, ref); err != nil {
				return fmt.Errorf("partition [%d,%d) of stage %d: new reference %d: %w", p.Lo, p.Hi, p.Stage, i, err)
			}
		}
	}
	return nil
}

// checkOutputs checks that only closed outputs are published, that closed outputs are not extended,
// and that a new output has the number of this snapshot. No two checkpoints share a number, so the
// outputs of a run have unique names.
func (f *applier) checkOutputs() error {
	closed := map[outputID]bool{} // for each output of the manifest, whether it is closed
	for _, o := range f.manifest.Outputs {
		closed[outputID{o.Sink, o.Range, o.Number}] = o.Closed
	}
	// applyOutputs removes published outputs. Removing an open output would lose its rows, whereas
	// acknowledging an output that is already gone is harmless.
	for _, k := range f.r.Published {
		if isClosed, ok := closed[outputID{k.Sink, k.Range, k.Number}]; ok && !isClosed {
			return fmt.Errorf("output %s/%s/%d was published while open", k.Sink, k.Range, k.Number)
		}
	}
	// A closed output may be in the sink already, so rows appended to it could be lost. A new
	// output that is listed twice would be added twice by applyOutputs.
	seen := map[outputID]bool{}
	for _, o := range f.r.Outputs {
		if o.Key == nil {
			return errors.New("an output has no key")
		}
		id := outputID{o.Key.Sink, o.Key.Range, o.Key.Number}
		switch isClosed, ok := closed[id]; {
		case seen[id]:
			return fmt.Errorf("output %v is listed twice", id)
		case isClosed:
			return fmt.Errorf("output %v is already closed", id)
		case !ok && len(o.Schema) == 0:
			return fmt.Errorf("output %v is new but has no schema", id)
		case !ok && o.Key.Number != f.r.Snapshot:
			return fmt.Errorf("output %v is new but does not have the number of its snapshot, %d", id, f.r.Snapshot)
		}
		seen[id] = true
		for i, s := range o.Sections {
			if err := checkSection(f.r.Objects, s); err != nil {
				return fmt.Errorf("output %v: section %d: %w", id, i, err)
			}
		}
	}
	return nil
}

// checkSectionCompactions checks that only the owner of an open output replaces its sections. A
// closed output may be in the sink already, and every attempt must publish the same rows.
func (f *applier) checkSectionCompactions() error {
	seen := map[*pb.Output]bool{}
	for _, c := range f.r.SectionCompactions {
		o := outputOf(f.manifest, c.Output)
		if o == nil || o.Closed || o.Group != f.group.Id || seen[o] {
			return fmt.Errorf("it compacts output %v twice, or that is not an open output of the group", c.Output)
		}
		seen[o] = true
		if c.Count == 0 || uint64(c.First)+uint64(c.Count) > uint64(len(o.Sections)) {
			return fmt.Errorf("output %v has no %d sections from section %d", c.Output, c.Count, c.First)
		}
		if err := checkSection(f.r.Objects, c.Result); err != nil {
			return fmt.Errorf("output %v: compacted section: %w", c.Output, err)
		}
	}
	return nil
}

func (f *applier) checkDead() error {
	seen := map[deadID]bool{}
	for _, d := range f.manifest.DeadSections {
		seen[deadID{d.Snapshot, d.Index}] = true
	}
	for _, d := range f.r.DeadSections {
		id := deadID{d.Snapshot, d.Index}
		if d.Snapshot != f.r.Snapshot || seen[id] {
			return fmt.Errorf("dead letters %v do not belong to this snapshot or are listed twice", id)
		}
		seen[id] = true
		if err := checkSection(f.r.Objects, d.Section); err != nil {
			return fmt.Errorf("dead letters %v: %w", id, err)
		}
	}
	return nil
}

func (f *applier) checkCounts() error {
	if f.r.Late < 0 || f.r.Dead < 0 || f.r.Lost < 0 || f.r.TimersDropped < 0 {
		return errors.New("a count is negative")
	}
	for _, o := range f.r.Operators {
		if o.RowsIn < 0 || o.RowsOut < 0 || o.Late < 0 || o.Dead < 0 || o.RowsGone < 0 || o.Replayed < 0 ||
			slices.ContainsFunc(o.Unknown, func(u *pb.UnknownField) bool { return u.Records < 0 }) {
			return fmt.Errorf("a count of operator %q is negative", o.Name)
		}
	}
	return nil
}
