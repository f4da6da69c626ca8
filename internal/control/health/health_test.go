package health

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/coord"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/objstore/mem"
)

func TestOutageIsStoredAfterItEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := Log{checkpoint.Store{Bucket: mem.New(), Paths: checkpoint.NewPaths("job"), Clock: clock.Real()}}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		began := time.Now()
		new(Monitor).Run(ctx, log, func() (s coord.Status) {
			if d := time.Since(began); d <= 20*time.Second {
				s.BucketError, s.OutageFor = "put fails: token=abc", d
			}
			return s
		})
		list, _, err := log.read(t.Context())
		if err != nil || len(list) != 1 || list[0].LastUs-list[0].FirstUs != 20e6 || list[0].Count != 1 ||
			list[0].Text != "put fails: token=[redacted]" {
			t.Errorf("stored %v, %v; want one redacted outage of 20 s", list, err)
		}
	})
}

func TestStalledExcludesIdleTime(t *testing.T) {
	var m Monitor
	for _, step := range []struct {
		second, want int64
		epoch        uint64
		pending      bool
	}{{0, 0, 1, false}, {9000, 0, 1, false}, {9001, 0, 1, true}, {9061, 60, 1, true}, {9062, 0, 2, true}} {
		m.observe(coord.Status{Manifest: &pb.Manifest{Epoch: step.epoch}, Moving: step.pending}, time.Unix(step.second, 0))
		if m.Stalled() != time.Duration(step.want)*time.Second {
			t.Errorf("%+v: stalled for %s", step, m.Stalled())
		}
	}
}

func TestEachKindOfIncidentIsDescribed(t *testing.T) {
	for number, name := range pb.Incident_Kind_name {
		if d := describe(&pb.Incident{Kind: pb.Incident_Kind(number), Remedy: "fix it"}); d.Summary == "" || d.Remedy == "" {
			t.Errorf("%s is shown as %+v", name, d)
		}
	}
}

func TestRepeatedCopiesRaiseTheAlarm(t *testing.T) {
	now, manifest := time.Unix(1e9, 0), &pb.Manifest{}
	var m Monitor
	for i, step := range []struct {
		after   time.Duration
		table   string
		isAlarm bool
	}{
		{0, "a", false}, {0, "b", false}, {time.Minute, "a", false}, {time.Minute, "a", false},
		{time.Minute, "a", true}, {2 * time.Hour, "a", false},
	} {
		now = now.Add(step.after)
		x := checkpoint.NewIncident(pb.Incident_NEW_COPY, step.table, "the slot is lost", now)
		manifest.Incidents, manifest.CommittedUs = checkpoint.AddIncident(manifest.Incidents, x), now.UnixMicro()
		m.observe(coord.Status{Manifest: manifest}, now)
		if problems := Assess(manifest, now).Problems; m.Failing() != step.isAlarm || (problems != nil) != step.isAlarm {
			t.Errorf("step %d: failing is %t, and the problems are %q", i, m.Failing(), problems)
		}
	}
}

func TestProblemsExpireAndIncidentsAreBounded(t *testing.T) {
	now, manifest := time.Unix(1e9, 0), &pb.Manifest{}
	manifest.Incidents = []*pb.Incident{checkpoint.NewIncident(pb.Incident_KILLED, "", "\xff", now)}
	for range 50 {
		now = now.Add(2 * time.Hour)
		late := checkpoint.NewIncident(pb.Incident_LATE_ROWS, "hourly", "", now)
		manifest.Incidents, manifest.CommittedUs = checkpoint.AddIncident(manifest.Incidents, late), now.UnixMicro()
	}
	r := Assess(manifest, now)
	if len(r.Incidents) != 11 || r.Incidents[10].Kind != "killed" || len(r.Problems) != 1 ||
		!strings.Contains(r.Problems[0], `"hourly" dropped 1 late row.`) {
		t.Errorf("got %+v, want 10 late incidents, the kill, and one problem", r)
	}
	manifest.CommittedUs += time.Hour.Microseconds()
	if r := Assess(manifest, now.Add(time.Hour)); len(r.Problems) > 0 {
		t.Errorf("after a clean hour: %q", r.Problems)
	}
}

func TestCrashFile(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	var got []string
	for _, unstored := range []*pb.Incident{{Text: "the bucket is down"}, nil, nil} {
		file, previous := OpenCrashFile("bucket")
		if other, failure := OpenCrashFile("bucket"); other != nil || failure != nil {
			t.Fatalf("a running invocation is taken for a crash: %v", failure)
		}
		got = append(got, previous.GetText())
		file.Close(unstored)
	}
	if fmt.Sprintf("%q", got) != `["" "the bucket is down" ""]` {
		t.Errorf("the invocations found %q", got)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(`{"incidents":[{"kind":"OUTAGE","count":"2"},{"text":"x"}]}`))
	f.Fuzz(func(_ *testing.T, body []byte) { Assess(&pb.Manifest{Incidents: decode(body)}, time.Time{}) })
}
