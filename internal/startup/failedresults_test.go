package startup

import (
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/plan"
)

func TestFailedResultsAreTriedAgain(t *testing.T) {
	failedAt := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	shortRun := Intent{Flags: Flags{UntilIdle: true}}
	resnapshot := Intent{Action: request.Action{Resnapshot: []string{"m"}}}
	rebuild := Intent{Action: request.Action{Rebuild: []string{"r"}}}
	for name, c := range map[string]struct {
		mirror     string
		failures   uint32
		after      time.Duration
		intent     Intent
		newProcess bool
		edited     bool
		isRetried  bool
	}{
		"a table waits":               {mirror: "m", failures: 1, after: 59 * time.Second},
		"a table has waited":          {mirror: "m", failures: 1, after: time.Minute, isRetried: true},
		"the wait doubles":            {mirror: "m", failures: 2, after: 119 * time.Second},
		"the wait has a limit":        {mirror: "m", failures: 99, after: 6 * time.Hour, isRetried: true},
		"an edit":                     {mirror: "m", failures: 9, edited: true, isRetried: true},
		"a copy of the other tables":  {mirror: "m", failures: 1, intent: resnapshot},
		"a request":                   {mirror: "m", failures: 9, intent: rebuild, isRetried: true},
		"a sink in a running job":     {failures: 1, after: time.Hour},
		"a restart":                   {failures: 9, newProcess: true, isRetried: true},
		"the next short run":          {failures: 1, intent: shortRun, newProcess: true, isRetried: true},
		"within a short run":          {mirror: "m", failures: 1, after: time.Hour, intent: shortRun},
		"a short run waits":           {failures: 2, after: time.Minute, intent: shortRun, newProcess: true},
		"a short run that has waited": {failures: 2, after: time.Hour, intent: shortRun, newProcess: true, isRetried: true},
	} {
		record := &pb.Result{Name: "r", Sink: true, Mirror: c.mirror, Failures: c.failures, FailedUs: failedAt.UnixMicro()}
		record.Failure = &pb.ResultFailure{Error: "no", Definition: "first"}
		last := &pb.Manifest{Results: []*pb.Result{record}}
		outline, now := &plan.Plan{Program: "first"}, failedAt.Add(c.after)
		if c.edited {
			outline.Program = "second"
		}
		if c.newProcess {
			c.intent.Retry = dueForRetry(c.intent, last, now)
		}
		if left, err := LeftOut(outline, c.intent, last, now); err != nil || (left == nil) != c.isRetried {
			t.Errorf("%s: the start leaves out %v, with the error %v", name, left, err)
		}
	}
}

// The snapshot for one table must not set the vital results of another aside.
func TestRepeatedRejectionStaysVital(t *testing.T) {
	repeated, other := []*pb.Rejection{{Error: "again"}}, []*pb.Rejection{{Error: "dispensable"}}
	a := Attempt{areVital: true, failedBefore: repeated}
	if a.checkMaySetAside(Intent{Rejections: repeated}, nil, newSnapshots) == nil {
		t.Error("a rejection that has outlasted its snapshot may set vital results aside")
	}
	if err := a.checkMaySetAside(Intent{Rejections: other}, nil, newSnapshots); err != nil {
		t.Errorf("a new rejection stops the job: %v", err)
	}
}
