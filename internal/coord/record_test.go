package coord

import (
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

func TestResultsShareTheTimeOfTheirOperators(t *testing.T) {
	r := newSyncRig(t)
	r.m.manifest.Results = []*pb.Result{{Name: "a", Operator: "a.view"}, {Name: "b", Operator: "b.view"}}
	r.m.set.ChargedResults = map[string][]string{"shared": {"a.view", "b.view"}, "own": {"b.view"}}
	operators := []*pb.OperatorLoad{{Name: "shared", Busy: 0.25}, {Name: "own", Busy: 0.25}}
	for range 2 {
		r.progress(&pb.Progress{Rows: 11, Load: &pb.Load{Lanes: []*pb.LaneLoad{{Operators: operators}}}})
		r.wait(time.Second)
	}
	r.report(r.fit(2, 11))
	if got := checkpoint.WorkShares(r.m.manifest); got["a"] != 0.25 || got["b"] != 0.75 {
		t.Errorf("got the shares %v, want 0.25 and 0.75", got)
	}
}
