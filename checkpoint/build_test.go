package checkpoint

import (
	"fmt"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/plan"
)

func TestABuildEndsWhenItsResultsAreComplete(t *testing.T) {
	manifest := twoGroups()
	manifest.Tables = []*pb.Table{{Name: "t", Operator: "v.view", Kind: ViewKind, Stage: 1}}
	manifest.Results = []*pb.Result{{Operator: "v.view"}}
	commit := func(edit func(a, b *pb.Report)) {
		t.Helper()
		a, b := nextReports(manifest)
		edit(a, b)
		mustApply(t, manifest, a, b)
	}
	commit(func(_, _ *pb.Report) {})
	earlier := currentRows(manifest, manifest.Results[0])
	manifest.Results[0].Rows = earlier
	pack := manifest.Objects[earlier.Stage.Partitions[0].Refs[0].Object].Key
	manifest.Stages[0].Partitions[0].Refs, manifest.Stages[0].Partitions[1].Refs = nil, nil
	manifest.Build = &pb.Build{Results: []string{"v.view", "keyed"}, Sources: []string{"src"},
		Backfills: []*pb.Backfill{NewBackfill("replay")}}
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

func TestEachResultSwapsWithItsReaders(t *testing.T) {
	p := &plan.Plan{}
	add := func(name string, view bool, inputs ...int) int {
		n := &plan.Node{ID: len(p.Nodes), Name: name, Inputs: inputs}
		if view {
			n.View = &plan.ViewSpec{Name: name}
		}
		p.Nodes = append(p.Nodes, n)
		return n.ID
	}
	src, stored := add("src", false), add("stored", false)
	add("quick", true, add("quick.rows", false, src))
	rows := add("changed.rows", false, src)
	add("changed", true, rows)
	add("reader", true, add("reader.rows", false, rows, add("replay", false, stored)))
	add("slow", true, add("slow.rows", false, add("other", false)))

	manifest := twoGroups()
	manifest.Build = &pb.Build{Results: []string{"quick", "changed", "reader", "slow"}, Sources: []string{"src", "other"},
		Whole: []string{"src"}, Backfills: []*pb.Backfill{NewBackfill("replay")}}
	manifest.Tables = []*pb.Table{{Name: "quick", Operator: "quick", Kind: ViewKind, Stage: 1}}
	RecordResults(manifest, p)
	PlanSwaps(manifest, p)
	replayed := []*pb.Backfill{NewBackfill("replay")}
	for _, step := range []struct {
		behind, differing []string
		replayed          []*pb.Backfill
		want              string // the results that are left, the views without rows, and whether a transaction is open
	}{
		{behind: []string{"src", "other"}, want: "[quick changed reader slow] 4 false"},
		{behind: []string{"other"}, differing: []string{"src"}, want: "[quick changed reader slow] 4 false"},
		{behind: []string{"other"}, want: "[changed reader slow] 3 false"},
		// The group has yet to learn that a visible view reads this source.
		{behind: []string{"other"}, differing: []string{"src"}, replayed: replayed, want: "[changed reader slow] 3 true"},
		{behind: []string{"other", "src"}, want: "[slow] 1 false"},
		{want: "[] 0 false"},
	} {
		a, b := nextReports(manifest)
		a.Behind, a.BehindSources, a.DifferingTwins = step.behind != nil, step.behind, step.differing
		b.Backfills = step.replayed
		mustApply(t, manifest, a, b)
		empty := 0
		for _, r := range manifest.Results {
			if LacksRows(r) {
				empty++
			}
		}
		if got := fmt.Sprint(manifest.Build.GetResults(), empty, manifest.Transaction != nil); got != step.want {
			t.Fatalf("got %s, want %s", got, step.want)
		}
	}
	if manifest.Build != nil {
		t.Errorf("the build continues: %v", manifest.Build)
	}
}
