package checkpoint

import (
	"slices"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

func TestCopiesBackOff(t *testing.T) {
	type loss struct {
		after          time.Duration // since the previous loss
		interruptsCopy bool
	}
	repeated := func(n int) []loss { return slices.Repeat([]loss{{after: time.Minute}}, n) }
	for name, c := range map[string]struct {
		losses []loss
		wait   time.Duration // before the next copy
	}{
		"a failover and a failback": {repeated(2), 0},
		"three in a row":            {repeated(3), 15 * time.Second},
		"five in a row":             {repeated(5), time.Minute},
		"a hundred in a row":        {repeated(100), 6 * time.Hour},
		"a quiet month":             {append(repeated(100), loss{after: 30 * 24 * time.Hour}), 0},
		"a loss during a long copy": {[]loss{{}, {after: 30 * 24 * time.Hour, interruptsCopy: true}}, time.Minute},
	} {
		manifest, now := &pb.Manifest{}, time.Unix(1e9, 0)
		for _, l := range c.losses {
			if !l.interruptsCopy {
				endLoss(manifest)
			}
			last := manifest
			manifest, now = &pb.Manifest{}, now.Add(l.after)
			CountLoss(manifest, last, now)
		}
		if got := CopyWait(manifest, now); got != c.wait {
			t.Errorf("%s: the next copy waits for %v, want %v", name, got, c.wait)
		}
		if got := CopyWait(manifest, now.Add(c.wait)); got != 0 {
			t.Errorf("%s: after its wait, the next copy still waits for %v", name, got)
		}
	}
}

func TestDamagedOperators(t *testing.T) {
	manifest := &pb.Manifest{
		Objects: []*pb.Object{{Key: "state"}, {Key: "history"}, {Key: "waiting"}, {Key: "replacement"}, {Key: "dead"}},
		Tables:  []*pb.Table{{Name: "a", Operator: "sum"}, {Name: "v", Operator: "view"}},
		Stages:  []*pb.Stage{{Partitions: []*pb.Partition{{Refs: []*pb.Reference{{Table: "a", Object: 0}}}}}},
		ViewLogs: []*pb.ViewLog{
			{Table: "v", Pieces: []*pb.LogPiece{{Section: &pb.Section{Object: 1}}}},
		},
		Outputs: []*pb.Output{
			{Sink: "log", Sections: []*pb.Section{{Object: 2}}},
			{Sink: "table", Result: []*pb.Reference{{Object: 3}}},
		},
		DeadSections: []*pb.DeadSection{{Section: &pb.Section{Object: 4}}},
	}
	for _, c := range []struct{ bad, want []string }{
		{[]string{"state"}, []string{"sum"}},
		{[]string{"history"}, []string{"view"}},
		{[]string{"waiting", "replacement"}, []string{"log", "table"}},
		{[]string{"state", "dead"}, nil},
		{[]string{"garbage"}, nil},
	} {
		var bad []BadObject
		for _, key := range c.bad {
			bad = append(bad, BadObject{Key: key})
		}
		if got := DamagedOperators(manifest, bad); !slices.Equal(got, c.want) {
			t.Errorf("%q hold the data of %q, want %q", c.bad, got, c.want)
		}
	}
}
