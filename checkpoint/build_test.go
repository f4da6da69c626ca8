package checkpoint

import (
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

func TestABuildEndsWhenItsResultsAreComplete(t *testing.T) {
	manifest := twoGroups()
	table := &pb.Table{Name: "t", Kind: ViewKind, Stage: 1}
	commit := func(edit func(a, b *pb.Report)) {
		t.Helper()
		a, b := nextReports(manifest)
		edit(a, b)
		mustApply(t, manifest, a, b)
	}
	commit(func(_, _ *pb.Report) {})
	earlier := ReplaceView(manifest, "v", nil, table)
	pack := manifest.Objects[earlier.Stage.Partitions[0].Refs[0].Object].Key
	manifest.Stages[0].Partitions[0].Refs, manifest.Stages[0].Partitions[1].Refs = nil, nil
	manifest.Build = &pb.Build{Results: []string{"v.view", "keyed"}, Sources: []string{"src"},
		Backfills: []*pb.Backfill{NewBackfill("replay")}, Replaced: []*pb.ReplacedView{earlier}}
	Replace(manifest, "keyed", []byte("schema"), true)
	output := manifest.Outputs[len(manifest.Outputs)-1]
	replays := func(lo, hi uint64) []*pb.Backfill {
		return []*pb.Backfill{{Operator: "replay", Ranges: []*pb.HashRange{{Lo: lo, Hi: hi}}}}
	}
	for _, step := range []struct {
		why  string
		edit func(a, b *pb.Report)
	}{
		{"a hash is left", func(a, b *pb.Report) { a.Backfills, b.Backfills = replays(0, mid-1), replays(mid, HashSpace) }},
		{"a source is behind", func(a, b *pb.Report) { a.Backfills, b.Behind = replays(0, mid), true }},
		{"a transaction is open", func(_, b *pb.Report) { b.Partial = true }},
		{"", func(_, _ *pb.Report) {}},
	} {
		commit(func(a, b *pb.Report) {
			step.edit(a, b)
			key := &pb.OutputKey{Sink: output.Sink, Range: output.Range, Number: output.Number}
			a.Outputs = append(a.Outputs, &pb.ReportOutput{Key: key, JobWide: true, Close: true})
		})
		building := step.why != ""
		if Building(manifest, "v.view") != building || output.Closed == building {
			t.Fatalf("%q: the build is %v, and the output %v", step.why, manifest.Build, output)
		}
		if building && !objectSet(manifest)[pack] {
			t.Fatalf("%q: the earlier rows of the view are garbage", step.why)
		}
	}
}
