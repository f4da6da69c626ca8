package checkpoint

import (
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

func TestSourceWatermark(t *testing.T) {
	at := func(us int64) *pb.Split { return &pb.Split{HasWatermark: true, WatermarkUs: us} }
	over := &pb.Split{HasWatermark: true, WatermarkUs: 1, Ended: true}
	for name, c := range map[string]struct {
		splits    []*pb.Split
		watermark base.Time
	}{
		"lowest":            {[]*pb.Split{at(30), at(20)}, 20},
		"one without rows":  {[]*pb.Split{at(30), {}}, base.NoTime},
		"idle counts too":   {[]*pb.Split{at(30), {HasWatermark: true, WatermarkUs: 20, Idle: true}}, 20},
		"ended is left out": {[]*pb.Split{at(30), over}, 30},
		"all ended":         {[]*pb.Split{over, over}, base.EndOfTime},
		"no splits":         {nil, base.EndOfTime},
	} {
		t.Run(name, func(t *testing.T) {
			var sources []*pb.Source // the rule holds for several sources as for one
			for _, s := range c.splits {
				sources = append(sources, &pb.Source{Component: "a", Splits: []*pb.Split{s}})
				recordWatermark(sources[len(sources)-1])
			}
			for _, sources := range [][]*pb.Source{sources, {{Splits: c.splits}}} {
				if watermark := SourceWatermark(sources...); watermark != c.watermark {
					t.Errorf("SourceWatermark of %d sources = %d, want %d", len(sources), watermark, c.watermark)
				}
			}
			if watermark := Watermark(&pb.Manifest{Sources: sources}); watermark != c.watermark {
				t.Errorf("Watermark of a job without keyed stages = %d, want %d", watermark, c.watermark)
			}
		})
	}
}

// A silent split follows the sources that its own is combined with, and no others.
func TestFront(t *testing.T) {
	source := func(component string, watermarks ...int64) *pb.Source {
		src := &pb.Source{Live: true, Component: component}
		for _, us := range watermarks {
			src.Splits = append(src.Splits, &pb.Split{HasWatermark: true, WatermarkUs: us})
		}
		return src
	}
	delayed := func(us int64, src *pb.Source) *pb.Source {
		src.MaxDelayUs = us
		return src
	}
	versions := func(src *pb.Source) *pb.Source {
		src.Versions = true
		return src
	}
	over := source("a", 99)
	over.Live, over.Splits[0].Ended = false, true
	for name, c := range map[string]struct {
		sources []*pb.Source
		want    base.Time // for the first source
	}{
		"its own splits":          {[]*pb.Source{source("", 10, 20)}, 20},
		"the highest of all":      {[]*pb.Source{source("a", 10), source("a", 40, 30), source("a", 50)}, 50},
		"without any row yet":     {[]*pb.Source{source("a"), source("a", 30)}, 30},
		"one that has not begun":  {[]*pb.Source{source("a", 10), source("a")}, 10},
		"they do not meet":        {[]*pb.Source{source("a", 10), source("b", 30)}, 10},
		"it meets none":           {[]*pb.Source{source("", 10), source("", 30)}, 10},
		"the other one has ended": {[]*pb.Source{source("a", 10), over}, 10},
		"its delay is longer":     {[]*pb.Source{delayed(7, source("a", 10)), delayed(2, source("a", 30))}, 25},
		"its delay is shorter":    {[]*pb.Source{delayed(2, source("a", 10)), delayed(7, source("a", 30))}, 30},
		"events beside versions":  {[]*pb.Source{source("a", 10), versions(source("a", 30))}, 10},
		"versions beside events":  {[]*pb.Source{versions(source("a", 10)), source("a", 30)}, 30},
	} {
		if got := Front(&pb.Manifest{Sources: c.sources}, c.sources[0]); got != c.want {
			t.Errorf("%s: the front is %d, want %d", name, got, c.want)
		}
	}
}

func TestWatermarkOfKeyedJob(t *testing.T) {
	part := func(us int64) *pb.Partition { return &pb.Partition{HasWatermark: true, WatermarkUs: us} }
	manifest := &pb.Manifest{
		Sources: []*pb.Source{{Splits: []*pb.Split{{}}}},
		Stages:  []*pb.Stage{{Partitions: []*pb.Partition{part(9), part(7)}}, {Partitions: []*pb.Partition{part(8)}}},
	}
	if watermark := Watermark(manifest); watermark != 7 {
		t.Errorf("watermark %d, want 7, the lowest of all partitions", watermark)
	}
	manifest.Stages[1].Partitions[0] = &pb.Partition{}
	if watermark := Watermark(manifest); watermark != base.NoTime {
		t.Errorf("watermark %d, want none as long as a partition has none", watermark)
	}
}
