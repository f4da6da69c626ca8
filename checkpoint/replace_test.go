package checkpoint

import (
	"testing"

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

// A file that has moved holds the watermark until a discovery has seen it. An unreadable one does not.
func TestWatermarkOfASplitSetAside(t *testing.T) {
	for _, moved := range []bool{false, true} {
		s := &pb.Split{Id: "a", Bounded: true, Ended: true, Problem: "why", Interrupted: moved}
		src := &pb.Source{Name: "in", Live: true, Splits: []*pb.Split{s}}
		manifest, before := &pb.Manifest{Sources: []*pb.Source{src}}, HoldsWatermark(src, s)
		l := ListingOf(manifest, src)
		l.Now = CopySplits(src)
		Discovered(manifest, l, func() uint32 { return 0 })
		if before != moved || HoldsWatermark(src, s) {
			t.Errorf("moved %v: it holds the watermark before the discovery: %v, after: %v", moved, before, HoldsWatermark(src, s))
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
