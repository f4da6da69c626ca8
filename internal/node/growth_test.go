package node

import (
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/plan"
)

// withSortedRuns returns a manifest in which the operators "open" and "bounded" each have sorted runs
// of these millions of rows, oldest first. Two partitions share each segment.
func withSortedRuns(millions ...int64) *pb.Manifest {
	partitions := []*pb.Partition{{Lo: 0, Hi: 1 << 31}, {Lo: 1 << 31, Hi: 1 << 32}}
	manifest := &pb.Manifest{Stages: []*pb.Stage{{Partitions: partitions}}}
	for object, name := range []string{"open", "bounded"} {
		manifest.Tables = append(manifest.Tables, &pb.Table{Name: name + "/rows", Operator: name})
		for i, rows := range millions {
			for _, p := range partitions {
				p.Refs = append(p.Refs, &pb.Reference{Table: name + "/rows", Object: uint32(object), Offset: int64(i),
					Lo: p.Lo, Hi: p.Hi, Rows: rows * 1e6})
			}
		}
	}
	return manifest
}

func TestOnlyGrowingStateGetsAWarning(t *testing.T) {
	p := &plan.Plan{Script: plan.Script{{}}, Nodes: []*plan.Node{
		{ID: 0, Name: "open", Kind: plan.KindJoin, Keeps: []plan.Retention{{Rows: "all rows", Bound: plan.Unbounded}}},
		{ID: 1, Name: "bounded", Kind: plan.KindJoin, Keeps: []plan.Retention{{Bound: plan.BoundedByTable}}},
	}}
	const warning = `Warning: the state of the join in "open" can grow forever: it keeps all rows. This state has grown to `
	for _, restarts := range []bool{false, true} {
		var said []string
		notice := func(text string) { said = append(said, strings.TrimPrefix(text, warning)) }
		w := newGrowthWatch(p, withSortedRuns(), notice)
		for _, step := range []struct {
			runs []int64
			want string
		}{
			{[]int64{9}, ""},
			{[]int64{9, 8, 8}, ""}, // The newer runs may only update the same keys.
			{[]int64{11}, "11 million rows."},
			{[]int64{11, 11}, ""},
			{[]int64{19}, ""},
			{[]int64{45, 1}, "45 million rows."},
			{[]int64{46}, ""},
		} {
			said = nil
			manifest := withSortedRuns(step.runs...)
			w.observe(manifest)
			if got := strings.Join(said, "\n"); got != step.want {
				t.Errorf("restarts: %t, sorted runs %v: got %q, want %q", restarts, step.runs, got, step.want)
			}
			if restarts {
				w = newGrowthWatch(p, manifest, notice)
			}
		}
	}
}
