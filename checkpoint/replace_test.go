package checkpoint

import (
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Two listings of one manifest both continue a file at the same position. Only the first may count.
func TestStaleSuccessorIsIgnored(t *testing.T) {
	src := &pb.Source{Name: "in", Live: true, Splits: []*pb.Split{{Id: "a", Version: "1", Bounded: true, Ended: true}}}
	manifest := &pb.Manifest{Sources: []*pb.Source{src}}
	l := ListingOf(manifest, src)
	l.Known = CopySplits(src)
	for _, version := range []string{"2", "3"} {
		l.Now = []*pb.Split{{Id: "a", Version: version, Bounded: true, Position: "10", Replaces: "a"}}
		Discovered(manifest, l, func() uint32 { return 0 })
		if len(src.Splits) != 1 || src.Splits[0].Version != "2" {
			t.Fatalf("after the listing of version %s, the splits are %v", version, src.Splits)
		}
		src.Splits[0].Ended = true
	}
}

// A file that has moved holds the watermark until a discovery has seen it. An unreadable one waits for the timeout.
func TestWatermarkOfASplitSetAside(t *testing.T) {
	for moved, want := range map[bool]int{true: 1, false: 7} {
		s := &pb.Split{Id: "a", Bounded: true, Ended: true, Problem: "why", Interrupted: moved}
		ahead := &pb.Split{Id: "b", Bounded: true, Ended: true, HasWatermark: true, WatermarkUs: 1}
		src := &pb.Source{Name: "in", Live: true, Splits: []*pb.Split{s, ahead}}
		manifest, listings := &pb.Manifest{Sources: []*pb.Source{src}}, 0
		for ; HoldsWatermark(src, s) && listings < 100; listings++ {
			l := ListingOf(manifest, src)
			l.Now, l.IdleAfter, l.At = CopySplits(src), time.Minute, time.Unix(1e9+10*int64(listings), 0)
			Discovered(manifest, l, func() uint32 { return 0 })
		}
		if listings != want {
			t.Errorf("moved %v: it holds the watermark for %d listings, want %d", moved, listings, want)
		}
	}
}

// A lane may read several splits of a sequential source before the next commit, which would be
// refused if they still named predecessors.
func TestOnlyParallelSplitsWaitForPredecessors(t *testing.T) {
	src := &pb.Source{Name: "in", Live: true}
	manifest := &pb.Manifest{Sources: []*pb.Source{src}}
	var listed []*pb.Split
	add := func(s *pb.Split) {
		l := ListingOf(manifest, src)
		listed = append(listed, s)
		l.Now = listed
		Discovered(manifest, l, func() uint32 { return 0 })
	}
	add(&pb.Split{Id: "a"})
	add(&pb.Split{Id: "b", After: []string{"a"}})
	if len(src.Splits[1].After) != 1 {
		t.Fatalf("b does not wait for a: %v", src.Splits)
	}
	SetSequential(src, true)
	add(&pb.Split{Id: "c", After: []string{"b"}})
	if len(src.Splits[1].After)+len(src.Splits[2].After) > 0 {
		t.Errorf("splits of a sequential source have predecessors: %v", src.Splits)
	}
}
