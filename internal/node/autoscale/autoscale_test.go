package autoscale

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/coord/scaling"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func TestSampleOf(t *testing.T) {
	now := time.Unix(1000, 0)
	lanes := func(busy ...float64) *pb.Load {
		l := &pb.Load{}
		for _, b := range busy {
			l.Lanes = append(l.Lanes, &pb.LaneLoad{Busy: b})
		}
		return l
	}
	manifest := checkpoint.FreshManifest(nil, checkpoint.Start{Job: "job", Run: "run", Now: now,
		Sources: []*pb.Source{{Name: "s",
			Splits: []*pb.Split{{Id: "a"}, {Id: "b", Group: 1}, {Id: "c", Group: 1, Ended: true}}}},
		Stages: []*pb.Stage{{Id: 1, Partitions: checkpoint.EvenPartitions(8)}}})
	manifest.Groups = []*pb.Group{{Id: 0}, {Id: 1}}
	splits := []coord.SplitStatus{{Source: "s", Rows: 10, LagRows: 5, Lag: 2 * time.Second, LagBytes: -1},
		{Source: "s", Rows: 20, LagRows: 6, Lag: 3 * time.Second, LagBytes: -1}, {Source: "s", Rows: 30, Ended: true}}
	two := func() []coord.WorkerStatus {
		return []coord.WorkerStatus{{Has: true, Load: lanes(0.1, 0.9)}, {Has: true, Load: lanes(0.5)}}
	}
	base := scaling.Sample{At: now, Rows: 60, Lag: 11, Busy: 1.4, Partitions: 8, Workers: 2,
		Work: 1.5, Peak: 0.9, Suspect: scaling.SplitLimited}
	with := func(f func(*scaling.Sample)) scaling.Sample {
		s := base
		f(&s)
		return s
	}
	for name, c := range map[string]struct {
		change func(*coord.Status)
		want   scaling.Sample
	}{
		"all known": {func(*coord.Status) {}, base},
		"an old load report": {
			func(s *coord.Status) { s.Workers[1].LoadAge = 6 * time.Second },
			with(func(s *scaling.Sample) { s.Stale = true }),
		},
		"the bucket fails": {
			func(s *coord.Status) {
				s.Workers[1].Load.Outage, s.Workers[1].Load.OutageUs = "put of k fails", 3e6
			},
			with(func(s *scaling.Sample) { s.Stale = true }),
		},
		"no load report yet": {
			func(s *coord.Status) { s.Workers[1].Load = nil },
			with(func(s *scaling.Sample) { s.Stale, s.Busy, s.Work = true, 0.9, 1 }),
		},
		"a worker without a share": {
			func(s *coord.Status) { s.Workers, s.Moving = append(s.Workers, coord.WorkerStatus{}), true },
			with(func(s *scaling.Sample) { s.Workers, s.Moving = 3, true }),
		},
		"no worker has reconnected": {
			func(s *coord.Status) { s.Workers, s.Moving = nil, true },
			scaling.Sample{At: now, Rows: 60, Lag: 11, Partitions: 8, Workers: 2, Stale: true, Moving: true},
		},
		"no keyed stage": {
			func(s *coord.Status) { s.Manifest.Stages = nil },
			with(func(s *scaling.Sample) { s.Partitions = 2 }),
		},
		"an unreachable source": {
			func(s *coord.Status) { s.Workers[1].Load.Outages = []*pb.Outage{{Name: "s"}} },
			with(func(s *scaling.Sample) { s.Partial = true }),
		},
		"a hot key in the busiest lane": {
			func(s *coord.Status) { s.Workers[0].Load.Lanes[1].Stage, s.HotKeys = 1, []coord.HotKey{{Stage: 1}} },
			with(func(s *scaling.Sample) { s.Suspect = scaling.KeyLimited }),
		},
	} {
		st := coord.Status{
			Manifest: proto.Clone(manifest).(*pb.Manifest),
			Workers:  two(),
			Splits:   slices.Clone(splits),
			Input:    coord.Input{Rows: 60, Lag: 11},
		}
		c.change(&st)
		if got, lag := SampleOf(st, now); got != c.want || lag != 3*time.Second {
			t.Errorf("%s:\n%+v, lag %v\nwant %+v, lag 3s", name, got, lag, c.want)
		}
	}
}
