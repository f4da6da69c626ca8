package edit

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/planner"
)

// stager gives the keyed stages of a merged plan their partitions.
type stager struct {
	*reporter
	kept      map[string]*pb.Table   // the stored tables whose rows are kept, by name
	tablesOf  map[uint32][]*pb.Table // the tables of the merged plan that keep them, by stage
	sourcesOf map[string]*pb.Source  // of the change, by name
}

// stages returns the keyed stages of the next manifest.
//
// A stage that keeps a table continues with the partitions of the table's old stage, including
// their watermarks. Otherwise windows would fire twice. Any other stage starts at the committed
// watermark of its inputs. Whether a row is late then does not depend on whether it arrives before
// the first watermark does.
func (r *reporter) stages(kept map[string]*pb.Table) (all []*pb.Stage) {
	d := stager{r, kept, map[uint32][]*pb.Table{}, sourcesByName(r.change.Sources)}
	for _, t := range r.change.Tables {
		if kept[t.Name] != nil {
			d.tablesOf[t.Stage] = append(d.tablesOf[t.Stage], t)
		}
	}
	watermarks := map[uint32]base.Time{} // by stage of the merged plan
	for _, bound := range r.plan.bound.Stages {
		if !bound.Keyed() {
			continue
		}
		st := d.inputsOfStage(bound)
		out := &pb.Stage{Id: st.ID, Imports: bound.Imports}
		from := d.oldStages(st.ID)
		if len(from) == 0 {
			out.Count, out.Partitions = d.emptyPartitions(d.inputWatermark(st, watermarks))
		} else {
			out.Count, out.Partitions = from[0].Count, d.keptPartitions(st, from)
		}
		watermarks[st.ID] = checkpoint.StageWatermark(out)
		all = append(all, out)
	}
	return all
}

// stage is a keyed stage with its inputs.
type stage struct {
	ID      uint32
	Sources []string // sources that reach the stage without passing another keyed stage
	From    []uint32 // keyed stages that send rows to it; their ids are lower
	Inputs  int      // number of shuffles that feed it
	// Backfills names the operators of the stages in From that hold back its watermark; see checkpoint.Feed.
	Backfills []string
}

func (d stager) inputsOfStage(st *planner.Stage) stage {
	out := stage{ID: uint32(st.ID), Inputs: len(st.Inputs)}
	for _, in := range st.Inputs {
		if in.From.Stage > 0 {
			out.From = append(out.From, uint32(in.From.Stage))
			out.Backfills = append(out.Backfills, d.plan.bound.BackfillsBefore(in.From)...)
			continue
		}
		for _, source := range d.plan.upstream(in.From.Spec, isSource) { // all sources share stage 0
			out.Sources = append(out.Sources, source.Name)
		}
	}
	return out
}

// oldStages returns the stages that held the tables which a new stage keeps.
func (d stager) oldStages(id uint32) (from []*pb.Stage) {
	for _, t := range d.tablesOf[id] {
		was := d.kept[t.Name]
		if slices.ContainsFunc(from, func(s *pb.Stage) bool { return s.Id == was.Stage }) {
			continue
		}
		if s := checkpoint.StageOf(d.manifest, was.Stage); s != nil {
			from = append(from, s)
		}
	}
	return from
}

// inputWatermark returns the lowest committed watermark of a stage's inputs.
func (d stager) inputWatermark(st stage, watermarks map[uint32]base.Time) base.Time {
	for _, b := range d.change.Build.GetBackfills() {
		if slices.Contains(st.Backfills, b.Operator) {
			return base.NoTime
		}
	}
	w := base.EndOfTime
	for _, name := range st.Sources {
		w = min(w, checkpoint.SourceWatermark(d.sourcesOf[name]))
	}
	for _, id := range st.From {
		w = min(w, watermarks[id])
	}
	return w
}

// emptyPartitions returns the partitions of a stage without kept state, and the count that the
// stage stores. It copies ranges and owners from the job's other stages.
func (d stager) emptyPartitions(w base.Time) (count uint32, out []*pb.Partition) {
	if len(d.manifest.Stages) > 0 {
		count = d.manifest.Stages[0].Count
		for _, p := range d.manifest.Stages[0].Partitions {
			out = append(out, &pb.Partition{Lo: p.Lo, Hi: p.Hi, Group: p.Group})
		}
	} else {
		st := checkpoint.NewStage(0, d.facts.Partitions, checkpoint.TargetEntries(1))
		count, out = st.Count, st.Partitions
		for _, p := range out {
			p.Group = checkpoint.FirstGroup(d.manifest)
		}
	}
	for _, p := range out {
		p.WatermarkUs, p.HasWatermark = checkpoint.StoredWatermark(w)
	}
	return count, out
}

// keptPartitions returns the partitions of a stage that keeps tables, with the references to these
// tables from all old stages.
func (d stager) keptPartitions(st stage, from []*pb.Stage) []*pb.Partition {
	// An old stage may have been split, so a kept table can now belong to another stage.
	mine := map[string]bool{}
	for _, t := range d.tablesOf[st.ID] {
		mine[t.Name] = true
	}
	var out []*pb.Partition
	for _, p := range from[0].Partitions {
		out = append(out, &pb.Partition{
			Lo:           p.Lo,
			Hi:           p.Hi,
			Group:        p.Group,
			WatermarkUs:  p.WatermarkUs,
			HasWatermark: p.HasWatermark,
		})
	}
	// Stages can merge only if their windows have fired up to the same time.
	for _, s := range from {
		if !sameProgress(s.Partitions, out) {
			d.add(subject{}, "", Refused,
				"stages %d and %d are now one stage, but their watermarks differ: rename the operators of one of "+
					"them, which drops its state",
				from[0].Id, s.Id)
			return out
		}
		for i, p := range s.Partitions {
			for _, r := range p.Refs {
				if mine[r.Table] {
					out[i].Refs = append(out[i].Refs, proto.Clone(r).(*pb.Reference))
				}
			}
		}
	}
	// The partition's watermark is not enough: each operator follows only the inputs that it reads.
	for i, p := range out {
		if operator := d.keepWatermarks(st, from, i, p); operator != "" {
			d.note(d.plan.named[operator], "", Refused, "its new inputs are ahead of its state in event time: rename the "+
				"operator, which drops its state")
			break
		}
	}
	d.checkEnd(st, out)
	return out
}

// keepWatermarks sets the input watermarks of p, the i-th partition of a stage, so that every kept
// table continues at its old watermark, although inputs may have been added, removed or reordered.
// If that is impossible for an operator, keepWatermarks returns its name.
func (d stager) keepWatermarks(st stage, from []*pb.Stage, i int, p *pb.Partition) (operator string) {
	inputs := checkpoint.InputWatermarks(p, max(1, st.Inputs))
	old := map[*pb.Table]base.Time{}
	for _, t := range d.tablesOf[st.ID] {
		was := d.kept[t.Name]
		if t.Kind == checkpoint.ResultKind || checkpoint.IsPublished(t) {
			continue
		}
		at := slices.IndexFunc(from, func(s *pb.Stage) bool { return s.Id == was.Stage })
		if at < 0 {
			continue
		}
		old[t] = checkpoint.InputWatermark(from[at].Partitions[i], was.Inputs...)
		for k := range inputs {
			if checkpoint.Reads(t, uint32(k)) {
				inputs[k] = max(inputs[k], old[t])
			}
		}
	}
	checkpoint.SetInputWatermarks(p, inputs)
	for _, t := range d.tablesOf[st.ID] {
		if w, kept := old[t]; kept && checkpoint.InputWatermark(p, t.Inputs...) != w {
			return t.Operator
		}
	}
	return ""
}

// sameProgress reports whether partitions have the same ranges and watermarks.
func sameProgress(a, b []*pb.Partition) bool {
	return slices.EqualFunc(a, b, func(x, y *pb.Partition) bool {
		return sameRange(x, y) && x.HasWatermark == y.HasWatermark && x.WatermarkUs == y.WatermarkUs
	})
}

func sameRange(a, b *pb.Partition) bool { return a.Lo == b.Lo && a.Hi == b.Hi }
func hasEnded(p *pb.Partition) bool     { return checkpoint.WatermarkOf(p) == base.EndOfTime }

// checkEnd refuses to send rows to a stage that has seen the end of its input: all of them would be
// late.
func (d stager) checkEnd(st stage, parts []*pb.Partition) {
	if !slices.ContainsFunc(parts, hasEnded) {
		return
	}
	for _, name := range st.Sources {
		if src := d.sourcesOf[name]; src != nil && slices.ContainsFunc(src.Splits,
			func(s *pb.Split) bool { return !s.Ended }) {
			d.note(d.plan.named[name], "", Refused, "its rows go to stage %d, whose input has already ended", st.ID)
		}
	}
}
