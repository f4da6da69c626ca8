package checkpoint

import (
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

func TestSourceWatermark(t *testing.T) {
	at := func(us int64) *pb.Split { return &pb.Split{HasWatermark: true, WatermarkUs: us} }
	idle := func(us int64) *pb.Split { return &pb.Split{HasWatermark: true, WatermarkUs: us, Idle: true} }
	over := &pb.Split{HasWatermark: true, WatermarkUs: 1, Ended: true}
	for name, c := range map[string]struct {
		splits    []*pb.Split
		watermark base.Time
		idle      bool
	}{
		"lowest":              {[]*pb.Split{at(30), at(20)}, 20, false},
		"one without rows":    {[]*pb.Split{at(30), {}}, base.NoTime, false},
		"idle is left out":    {[]*pb.Split{at(30), idle(20)}, 30, false},
		"all idle":            {[]*pb.Split{idle(30), idle(20), over}, 30, false},
		"idle from the start": {[]*pb.Split{{Idle: true}}, base.NoTime, true},
		"ended is left out":   {[]*pb.Split{at(30), over}, 30, false},
		"all ended":           {[]*pb.Split{over, over}, base.EndOfTime, false},
		"no splits":           {nil, base.EndOfTime, false},
	} {
		t.Run(name, func(t *testing.T) {
			var sources []*pb.Source // the rule holds for several sources as for one
			for _, s := range c.splits {
				sources = append(sources, &pb.Source{Component: "a", Splits: []*pb.Split{s}})
				recordWatermark(sources[len(sources)-1])
			}
			raiseIdle(&pb.Manifest{Sources: sources}) // as each commit does
			for _, sources := range [][]*pb.Source{sources, {{Splits: c.splits}}} {
				if watermark, idle := SourceWatermark(sources...); watermark != c.watermark || idle != c.idle {
					t.Errorf("SourceWatermark of %d sources = %d, %v; want %d, %v", len(sources), watermark, idle, c.watermark, c.idle)
				}
			}
			if watermark := Watermark(&pb.Manifest{Sources: sources}); watermark != c.watermark {
				t.Errorf("Watermark of a job without keyed stages = %d, want %d", watermark, c.watermark)
			}
		})
	}
}

// Sources that meet wait for one that has not begun, unless it has been idle for its timeout.
func TestWatermarkBeforeFirstSplit(t *testing.T) {
	reading := &pb.Source{Live: true, Splits: []*pb.Split{{HasWatermark: true, WatermarkUs: 30}}}
	for idle, want := range map[bool]base.Time{false: base.NoTime, true: 30} {
		if watermark, none := SourceWatermark(&pb.Source{Live: true, Idle: idle}, reading); watermark != want || none {
			t.Errorf("idle %v: the watermark is %d, %v, want %d", idle, watermark, none, want)
		}
	}
}

// An idle source follows the sources that it is combined with, and no others.
func TestRaiseIdle(t *testing.T) {
	source := func(component string, splits ...*pb.Split) *pb.Source {
		src := &pb.Source{Live: true, Component: component, Splits: splits}
		recordWatermark(src)
		return src
	}
	at := func(us int64) *pb.Split { return &pb.Split{Bounded: true, HasWatermark: true, WatermarkUs: us} }
	idle := func(us int64) *pb.Split { return &pb.Split{Idle: true, HasWatermark: true, WatermarkUs: us} }
	ended := func(us int64) *pb.Split {
		return &pb.Split{Bounded: true, Ended: true, HasWatermark: true, WatermarkUs: us}
	}
	silent := func(src *pb.Source) *pb.Source {
		src.Idle = true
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
	over := source("a", ended(99))
	over.Live = false
	for name, c := range map[string]struct {
		sources []*pb.Source
		want    base.Time // the watermark of the first source
	}{
		"the lowest that has rows":   {[]*pb.Source{source("a", idle(10)), source("a", at(40), at(30)), source("a", at(50))}, 30},
		"without any row yet":        {[]*pb.Source{source("a", &pb.Split{Idle: true}), source("a", at(30))}, 30},
		"one that has not begun":     {[]*pb.Source{source("a", idle(10)), source("a", &pb.Split{})}, 10},
		"it never falls":             {[]*pb.Source{source("a", idle(40)), source("a", at(30))}, 40},
		"all are idle":               {[]*pb.Source{source("a", idle(10)), source("a", idle(30)), source("a", idle(20))}, 30},
		"some splits have rows":      {[]*pb.Source{source("a", idle(10), at(20)), source("a", at(30))}, 20},
		"they do not meet":           {[]*pb.Source{source("a", idle(10)), source("b", at(30))}, 10},
		"it meets none":              {[]*pb.Source{source("", idle(10)), source("", at(30))}, 10},
		"the other one has ended":    {[]*pb.Source{source("a", idle(10)), over}, 10},
		"all files read for long":    {[]*pb.Source{silent(source("a", ended(10))), source("a", at(30))}, 30},
		"all files read a while ago": {[]*pb.Source{source("a", ended(10)), source("a", at(30))}, 10},
		"its delay is longer":        {[]*pb.Source{delayed(7, source("a", idle(10))), delayed(2, source("a", at(30)))}, 25},
		"its delay is shorter":       {[]*pb.Source{delayed(2, source("a", idle(10))), delayed(7, source("a", at(30)))}, 30},
		"events beside versions":     {[]*pb.Source{source("a", idle(10)), versions(source("a", at(30)))}, 10},
		"versions beside events":     {[]*pb.Source{versions(source("a", idle(10))), source("a", at(30))}, 30},
		"the other one waits for files": {
			[]*pb.Source{source("a", idle(10)), source("a", ended(30)), source("a", at(40))}, 30},
	} {
		raiseIdle(&pb.Manifest{Sources: c.sources})
		if got, none := SourceWatermark(c.sources[0]); got != c.want || none {
			t.Errorf("%s: the watermark is %d, want %d", name, got, c.want)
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
