package checkpoint

import (
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// listFile applies a listing that has the known files of the only source, and a new one.
func listFile(manifest *pb.Manifest, id string, l Listing) *pb.Split {
	src := manifest.Sources[0]
	l.Source, l.Archives, l.Unordered, l.Known = src.Name, true, true, CopySplits(src)
	l.Now = append(CopySplits(src), &pb.Split{Id: id, Bounded: true})
	return Discovered(manifest, l, func() uint32 { return 0 }).Added[0]
}

func endFile(s *pb.Split, watermark int64) {
	s.Ended, s.WatermarkUs, s.HasWatermark = true, watermark, true
}

func TestFilesThatKeepArrivingDoNotHoldTheWatermarkForever(t *testing.T) {
	manifest := &pb.Manifest{Sources: []*pb.Source{{Name: "in", Live: true}}}
	a, b := listFile(manifest, "a", Listing{}), listFile(manifest, "b", Listing{})
	endFile(b, 20)
	c := listFile(manifest, "c", Listing{})
	if c.HasWatermark {
		t.Errorf("a file starts at %d although the first one is unread", c.WatermarkUs)
	}
	endFile(a, 10)
	atStart := listFile(manifest, "d", Listing{Starting: true})
	if atStart.HasWatermark {
		t.Errorf("a file that a start has found starts at %d", atStart.WatermarkUs)
	}
	listFile(manifest, "e", Listing{})
	endFile(c, 30)
	endFile(atStart, 40)
	if got := SourceWatermark(manifest.Sources...); got != 20 {
		t.Errorf("the watermark is %d, want that of the files that had been read when the open one was listed", got)
	}
}

func TestATruncatedListingHoldsTheWatermark(t *testing.T) {
	manifest := &pb.Manifest{Sources: []*pb.Source{{Name: "in", Live: true}}}
	endFile(listFile(manifest, "a", Listing{More: true}), 20)
	last := listFile(manifest, "b", Listing{})
	if got := SourceWatermark(manifest.Sources...); got != base.NoTime {
		t.Errorf("the watermark is %d before the second page has been read", got)
	}
	endFile(last, 10)
	if got := SourceWatermark(manifest.Sources...); got != 20 {
		t.Errorf("the watermark is %d after the last page, want 20", got)
	}
}
