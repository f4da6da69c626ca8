package checkpoint

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

const mid = HashSpace / 2

// sampleReport returns a report of snapshot 5 that can be applied into sampleManifest.
func sampleReport() *pb.Report {
	p := NewPaths("job")
	return &pb.Report{Group: 0, Term: 2, Generation: 5, Run: "run1", Snapshot: 5,
		Objects: []*pb.Object{{Key: p.Pack(2, 5, "e"), Size: 40}},
		Splits: []*pb.ReportSplit{
			{Source: "src", Id: "a", Position: "20", Rows: 20, WatermarkUs: 200, HasWatermark: true, Done: 0.5},
			{Source: "src", Id: "b", Position: "5", Rows: 5, Ended: true, Done: 1},
		},
		Partitions: []*pb.ReportPartition{
			{Stage: 1, Lo: 0, Hi: mid, WatermarkUs: 150, HasWatermark: true,
				Refs: []*pb.Reference{{Table: "t", Length: 10, Crc: 1, Lo: 0, Hi: mid, Rows: 2, Snapshot: 5}}},
			{Stage: 1, Lo: mid, Hi: HashSpace}},
		Outputs: []*pb.ReportOutput{{
			Key:      &pb.OutputKey{Sink: "out", Range: "r0", Number: 3},
			Sections: []*pb.Section{{Offset: 10, Length: 10, Rows: 2}},
		}},
		Late: 2, Dead: 1, TimersDropped: 3,
		Operators:    []*pb.OperatorCounts{{Name: "op", RowsIn: 15, RowsOut: 1, Late: 2}, {Name: "new", RowsIn: 1}},
		DeadSections: []*pb.DeadSection{{Section: &pb.Section{Offset: 20, Length: 20, Rows: 1}, Snapshot: 5, Index: 0}},
	}
}

func TestApplyRefusals(t *testing.T) {
	p := NewPaths("job")
	for _, c := range []struct {
		name  string
		want  Reason
		spoil func(*pb.Manifest, *pb.Report)
	}{
		{"unknown group", Incomplete, func(_ *pb.Manifest, r *pb.Report) { r.Group = 1 }},
		{"earlier term", WrongTerm, func(_ *pb.Manifest, r *pb.Report) { r.Term = 1 }},
		{"later term", WrongTerm, func(_ *pb.Manifest, r *pb.Report) { r.Term = 3 }},
		{"another run", WrongRun, func(_ *pb.Manifest, r *pb.Report) { r.Run = "run0" }},
		{"earlier generation", WrongGeneration, func(_ *pb.Manifest, r *pb.Report) { r.Generation = 4 }},
		{"later generation", WrongGeneration, func(_ *pb.Manifest, r *pb.Report) { r.Generation = 6 }},
		{"duplicate", Superseded, func(_ *pb.Manifest, r *pb.Report) { r.Snapshot = 4 }},
		{"earlier checkpoint", Superseded, func(_ *pb.Manifest, r *pb.Report) { r.Snapshot = 3 }},
		{"below the floor", BelowFloor, func(o *pb.Manifest, _ *pb.Report) { o.Floor = 6 }},
		{"object of an earlier term", BadName, func(_ *pb.Manifest, r *pb.Report) { r.Objects[0].Key = p.Pack(1, 5, "e") }},
		{"object of a later term", BadName, func(_ *pb.Manifest, r *pb.Report) { r.Objects[0].Key = p.Pack(3, 5, "e") }},
		{"object below the floor", BadName, func(_ *pb.Manifest, r *pb.Report) { r.Objects[0].Key = p.Pack(2, 2, "e") }},
		{"object that is no pack", BadName, func(_ *pb.Manifest, r *pb.Report) { r.Objects[0].Key = "job/CURRENT" }},
		{"object of another job", BadName, func(_ *pb.Manifest, r *pb.Report) {
			r.Objects[0].Key = NewPaths("x").Pack(2, 5, "e")
		}},
		{"object out of range", BadName, func(_ *pb.Manifest, r *pb.Report) { r.Partitions[0].Refs[0].Object = 1 }},
		{"split missing", BadLayout, func(_ *pb.Manifest, r *pb.Report) { r.Splits = r.Splits[:1] }},
		{"split twice", BadLayout, func(_ *pb.Manifest, r *pb.Report) { r.Splits = append(r.Splits, r.Splits[0]) }},
		{"split unknown", BadLayout, func(_ *pb.Manifest, r *pb.Report) { r.Splits[0].Id = "c" }},
		{"split of another group", BadLayout, func(o *pb.Manifest, _ *pb.Report) {
			o.Sources[0].Splits[0].Group = 1
		}},
		{"partition missing", BadLayout, func(_ *pb.Manifest, r *pb.Report) { r.Partitions = r.Partitions[:1] }},
		{"partition twice", BadLayout, func(_ *pb.Manifest, r *pb.Report) { r.Partitions[1] = r.Partitions[0] }},
		{"partition of other bounds", BadLayout, func(_ *pb.Manifest, r *pb.Report) { r.Partitions[0].Hi-- }},
		{"partition of another stage", BadLayout, func(_ *pb.Manifest, r *pb.Report) { r.Partitions[0].Stage = 2 }},
		{"split watermark falls", BadContent, func(_ *pb.Manifest, r *pb.Report) { r.Splits[0].WatermarkUs = 99 }},
		{"split watermark vanishes", BadContent, func(_ *pb.Manifest, r *pb.Report) { r.Splits[0].HasWatermark = false }},
		{"partition watermark falls", BadContent, func(_ *pb.Manifest, r *pb.Report) { r.Partitions[0].WatermarkUs = 89 }},
		{"partition watermark vanishes", BadContent, func(_ *pb.Manifest, r *pb.Report) {
			r.Partitions[0].HasWatermark = false
		}},
		{"rows fall", BadContent, func(_ *pb.Manifest, r *pb.Report) { r.Splits[0].Rows = 9 }},
		{"ended split goes on", BadContent, func(o *pb.Manifest, _ *pb.Report) { o.Sources[0].Splits[0].Ended = true }},
		{"hash range outside of the partition", BadContent, func(_ *pb.Manifest, r *pb.Report) { r.Partitions[0].Refs[0].Hi++ }},
		{"bytes beyond the object", BadContent, func(_ *pb.Manifest, r *pb.Report) { r.Partitions[0].Refs[0].Length = 41 }},
		{"output opens without schema", BadContent, func(_ *pb.Manifest, r *pb.Report) { r.Outputs[0].Key.Number = 5 }},
		{"output opens under the number of another snapshot", BadContent, func(_ *pb.Manifest, r *pb.Report) {
			r.Outputs[0].Key.Number, r.Outputs[0].Schema = 4, []byte("s")
		}},
		{"output is closed", BadContent, func(_ *pb.Manifest, r *pb.Report) {
			r.Outputs[0].Key = &pb.OutputKey{Sink: "out", Range: "r1", Number: 2}
		}},
		{"output twice", BadContent, func(_ *pb.Manifest, r *pb.Report) { r.Outputs = append(r.Outputs, r.Outputs[0]) }},
		{"output without key", BadContent, func(_ *pb.Manifest, r *pb.Report) { r.Outputs[0].Key = nil }},
		{"published while open", BadContent, func(_ *pb.Manifest, r *pb.Report) {
			r.Published = []*pb.OutputKey{{Sink: "out", Range: "r0", Number: 3}}
		}},
		{"section beyond the object", BadContent, func(_ *pb.Manifest, r *pb.Report) {
			r.Outputs[0].Sections[0].Offset = 31
		}},
		{"dead letters of another snapshot", BadContent, func(_ *pb.Manifest, r *pb.Report) { r.DeadSections[0].Snapshot = 4 }},
		{"dead letters without section", BadContent, func(_ *pb.Manifest, r *pb.Report) {
			r.DeadSections[0].Section = nil
		}},
		{"negative count", BadContent, func(_ *pb.Manifest, r *pb.Report) { r.Late = -1 }},
		{"object of another size", BadContent, func(o *pb.Manifest, r *pb.Report) {
			r.Objects = append(r.Objects, &pb.Object{Key: o.Objects[0].Key, Size: 1})
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			manifest, r := sampleManifest(), sampleReport()
			c.spoil(manifest, r)
			before := proto.Clone(manifest)
			out := Apply(manifest, r)
			if out.Reason != c.want {
				t.Errorf("%v, want %v", out, c.want)
			}
			if d := cmp.Diff(before, manifest, protocmp.Transform()); d != "" {
				t.Errorf("a refused report changed the manifest: %s", d)
			}
		})
	}
}

// mustApply applies reports, and checks that the manifest stays valid and no report is modified.
func mustApply(t *testing.T, manifest *pb.Manifest, reports ...*pb.Report) ApplyOutcome {
	t.Helper()
	var before []*pb.Report
	for _, r := range reports {
		before = append(before, proto.CloneOf(r))
	}
	out := Apply(manifest, reports...)
	if out.Reason != Applied {
		t.Fatalf("refused: %v", out)
	}
	if err := Validate(manifest); err != nil {
		t.Fatalf("the manifest is broken: %v", err)
	}
	if d := cmp.Diff(before, reports, protocmp.Transform()); d != "" {
		t.Fatalf("the report was changed: %s", d)
	}
	return out
}

// refNames returns a partition's references as table@object+offset.
func refNames(manifest *pb.Manifest, part int) (names []string) {
	for _, r := range manifest.Stages[0].Partitions[part].Refs {
		k := manifest.Objects[r.Object].Key
		names = append(names, fmt.Sprintf("%s@%s+%d", r.Table, k[strings.LastIndexByte(k, '-')+1:], r.Offset))
	}
	return names
}

func wantRefs(t *testing.T, manifest *pb.Manifest, part int, want ...string) {
	t.Helper()
	if got := refNames(manifest, part); !slices.Equal(got, want) {
		t.Errorf("references of partition %d: %q, want %q", part, got, want)
	}
}

func TestApplyAppliesEverything(t *testing.T) {
	manifest := sampleManifest()
	mustApply(t, manifest, sampleReport())
	a, b := manifest.Sources[0].Splits[0], manifest.Sources[0].Splits[1]
	if a.Position != "20" || a.Rows != 20 || a.WatermarkUs != 200 || a.Done != 0.5 || a.Version != "v" || !b.Ended ||
		b.Rows != 5 {
		t.Errorf("splits %v, %v", a, b)
	}
	if w := manifest.Stages[0].Partitions[0].WatermarkUs; w != 150 {
		t.Errorf("partition watermark %d", w)
	}
	wantRefs(t, manifest, 0, "t@a+0", "w@a+10", "t@b+0", "w@b+10", "t@c+0", "t@e+0")
	if manifest.Generation != 5 || manifest.Epoch != 5 || !manifest.Checkpointed {
		t.Errorf("generation %d, epoch %d, checkpointed %t", manifest.Generation, manifest.Epoch, manifest.Checkpointed)
	}
	if manifest.Late != 3 || manifest.Dead != 3 || manifest.TimersDropped != 3 {
		t.Errorf("counts %d %d %d", manifest.Late, manifest.Dead, manifest.TimersDropped)
	}
	if o := manifest.Operators; len(o) != 2 || o[0].RowsIn != 25 || o[0].RowsOut != 6 || o[0].Late != 2 ||
		o[1].Name != "new" {
		t.Errorf("operators %v", o)
	}
	if o := manifest.Outputs[0]; len(o.Sections) != 2 || o.Closed ||
		manifest.Objects[o.Sections[1].Object].Key != NewPaths("job").Pack(2, 5, "e") {
		t.Errorf("output %v", o)
	}
	if len(manifest.DeadSections) != 2 || manifest.Ended {
		t.Errorf("dead sections %v, ended %v", manifest.DeadSections, manifest.Ended)
	}
	if out := Apply(manifest, sampleReport()); out.Reason != Superseded {
		t.Errorf("applied again: %v", out)
	}
}

func TestApplyOutputs(t *testing.T) {
	manifest, r := sampleManifest(), sampleReport()
	manifest.OldRuns = []string{"run0"}
	r.Outputs[0].Close = true
	r.Outputs = append(r.Outputs, &pb.ReportOutput{
		Key:      &pb.OutputKey{Sink: "out", Range: "r1", Number: 5},
		Schema:   []byte("s"),
		OpenedUs: 9,
	})
	r.Published = []*pb.OutputKey{{Sink: "out", Range: "r1", Number: 2}, {Sink: "out", Range: "r9", Number: 1}}
	r.DeadWritten = []*pb.DeadKey{{Snapshot: 4, Index: 0}}
	r.SweptLast, r.Ended = true, true
	mustApply(t, manifest, r)
	if o := manifest.Outputs; len(o) != 2 || o[0].Number != 3 || !o[0].Closed || o[1].Number != 5 || o[1].Closed ||
		o[1].OpenedUs != 9 {
		t.Errorf("outputs %v", o)
	}
	if d := manifest.DeadSections; len(d) != 1 || d[0].Snapshot != 5 {
		t.Errorf("dead sections %v", d)
	}
	if len(manifest.OldRuns) != 0 || !manifest.Ended {
		t.Errorf("old runs %v, ended %v", manifest.OldRuns, manifest.Ended)
	}
	for _, o := range manifest.Objects {
		if strings.HasSuffix(o.Key, "-d") {
			t.Error("the published output's object is still listed")
		}
	}
}

func TestApplyExpiry(t *testing.T) {
	for _, c := range []struct {
		before int64
		want   []string
	}{
		{99, []string{"t@a+0", "w@a+10", "t@b+0", "w@b+10", "t@c+0", "t@e+0"}},
		{100, []string{"t@a+0", "t@b+0", "w@b+10", "t@c+0", "t@e+0"}},
		{1 << 62, []string{"t@a+0", "t@b+0", "t@c+0", "t@e+0"}}, // tables without periods never expire
	} {
		manifest, r := sampleManifest(), sampleReport()
		r.Partitions[0].Expired = []*pb.Expiry{{Table: "w", BeforeUs: c.before}, {Table: "t", BeforeUs: c.before}}
		mustApply(t, manifest, r)
		wantRefs(t, manifest, 0, c.want...)
	}
}
