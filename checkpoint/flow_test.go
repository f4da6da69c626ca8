package checkpoint

import (
	"fmt"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// Each stage is compared with its own inputs: others may be ahead, or may not have begun.
func TestFlowSettled(t *testing.T) {
	flow := Flow{
		1: {{Sources: []string{"ahead"}}},
		2: {{Stage: 1}, {Sources: []string{"behind"}}},
		3: {{Sources: []string{"new", "ahead"}}},
	}
	source := func(name string, us int64) *pb.Source {
		return &pb.Source{Name: name, Live: true, HasWatermark: us > 0, WatermarkUs: us}
	}
	for _, c := range []struct {
		first, second int64 // watermarks of the stages 1 and 2
		want          bool
	}{{50, 20, true}, {30, 20, false}, {50, 10, false}} {
		stage := func(id uint32, us int64) *pb.Stage {
			return &pb.Stage{Id: id, Partitions: []*pb.Partition{{HasWatermark: us > 0, WatermarkUs: us}}}
		}
		manifest := &pb.Manifest{
			Sources: []*pb.Source{source("ahead", 50), source("behind", 20), source("new", 0)},
			Stages:  []*pb.Stage{stage(1, c.first), stage(2, c.second), stage(3, 0)},
		}
		if flow.Settled(manifest) {
			t.Error("settled, although the first input of stage 2 is behind stage 1")
		}
		manifest.Stages[1].Partitions[0].InputWatermarksUs = []int64{c.first, c.second}
		if got := flow.Settled(manifest); got != c.want {
			t.Errorf("with watermarks %d and %d, settled is %v", c.first, c.second, got)
		}
	}
}

// A source that had ended gets more rows while another one is still running.
func TestFlowReopen(t *testing.T) {
	for resumesAt, want := range map[int64]base.Time{10: 20, 30: 30} {
		p := &pb.Partition{}
		SetInputWatermarks(p, []base.Time{base.EndOfTime, 20})
		manifest := &pb.Manifest{
			Sources: []*pb.Source{
				{Name: "files", Splits: []*pb.Split{{HasWatermark: true, WatermarkUs: resumesAt}}},
				{Name: "topic", Live: true},
			},
			Stages:    []*pb.Stage{{Id: 1, Partitions: []*pb.Partition{p}}},
			Tables:    []*pb.Table{{Operator: "window", Stage: 1, Inputs: []uint32{0}}, {Operator: "join", Stage: 1}},
			Operators: []*pb.OperatorCounts{{Name: "window", LatestUs: new(int64(9))}, {Name: "join", LatestUs: new(int64(9))}},
		}
		Flow{1: {{Sources: []string{"files"}}, {Sources: []string{"topic"}}}}.Reopen(manifest)
		if window, join := InputWatermark(p, 0), InputWatermark(p); window != want || join != 20 {
			t.Errorf("the window resumes at %d and the join at %d, want %d and 20", window, join, want)
		}
		if closed := ClosedTimes(manifest); closed["window"] == nil || closed["join"] != nil {
			t.Errorf("only the window should be closed: %v", manifest.Operators)
		}
	}
}

func TestWaves(t *testing.T) {
	for want, flow := range map[string]Flow{
		"[[0]]":         {},
		"[[0] [1] [2]]": {1: {{}}, 2: {{Stage: 1}}},
		// Stage 3 joins a source with stage 2, and stage 5 is a shorter branch with a higher number.
		"[[0] [1 4] [2 5] [3]]": {1: {{}}, 2: {{Stage: 1}}, 3: {{Stage: 2}, {}}, 4: {{}}, 5: {{Stage: 4}, {Stage: 1}}},
	} {
		if got := fmt.Sprint(flow.Waves()); got != want {
			t.Errorf("the waves are %s, want %s", got, want)
		}
	}
}
