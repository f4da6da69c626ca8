package checkpoint

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

func TestCongested(t *testing.T) {
	closed := func(rng string, bytes int64, sections int) *pb.Output {
		all := slices.Repeat([]*pb.Section{{Length: bytes}}, sections)
		return &pb.Output{Sink: "db", Range: rng, Closed: true, Sections: all}
	}
	open := func(merged bool, bytes int64) *pb.Output {
		return &pb.Output{Sink: "db", Range: "a", Merged: merged, Sections: []*pb.Section{{Length: bytes}}}
	}
	const huge = 1 << 40
	for _, c := range []struct {
		name      string
		outputs   []*pb.Output
		congested bool
	}{
		{"one huge output in each range", []*pb.Output{closed("a", huge, 1), closed("b", huge, 1)}, false},
		{"a huge transaction, and nothing to publish", []*pb.Output{open(true, huge)}, false},
		{"a huge file that is not due", []*pb.Output{closed("a", 1, 1), open(false, huge)}, false},
		{"below the bound", []*pb.Output{closed("a", 1, 1), closed("a", maxQueuedBytes-1, 1)}, false},
		{"bytes", []*pb.Output{closed("a", 1, 1), closed("a", maxQueuedBytes-1, 1), open(true, 1)}, true},
		{"a range of all lanes", []*pb.Output{closed("g0", 1, 1), closed("g0", maxQueuedBytes, 1)}, false},
		{"sections", []*pb.Output{closed("a", 1, 1), closed("a", 1, maxQueuedSections)}, true},
		{"outputs", slices.Repeat([]*pb.Output{closed("a", 1, 1)}, maxQueuedOutputs+1), true},
	} {
		manifest := &pb.Manifest{Outputs: c.outputs, Objects: []*pb.Object{{Key: "pack"}}}
		for _, m := range []*pb.Manifest{manifest, Project(manifest, 0), Project(manifest, 1)} {
			if got := Congested(m); slices.Equal(got, []string{"db"}) != c.congested {
				t.Errorf("%s: the congested sinks are %q", c.name, got)
			}
		}
	}
}

func TestBacklogs(t *testing.T) {
	rows := []*pb.Section{{Rows: 3}}
	manifest := &pb.Manifest{Outputs: []*pb.Output{
		{Sink: "db", Closed: true, Sections: rows},
		{Sink: "files", Sections: rows},
	}}
	MarkDue(manifest, time.Unix(100, 0))
	manifest.Outputs = append(manifest.Outputs, &pb.Output{Sink: "db", Merged: true, Sections: rows})
	MarkDue(manifest, time.Unix(130, 0))
	got := fmt.Sprint(Backlogs(manifest, time.Unix(142, 0)))
	if want := `[sink "db" is 42s behind, with a backlog of 6 rows]`; got != want {
		t.Errorf("the backlogs are %s, want %s", got, want)
	}
	for committed, want := range map[int64]string{101: "[]", 110: got} {
		manifest.CommittedUs = committed * 1e6
		if got := fmt.Sprint(SlowSinks(manifest, time.Unix(142, 0))); got != want {
			t.Errorf("after a commit at %d s, the slow sinks are %s, want %s", committed, got, want)
		}
	}
}
