package sim

import (
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// Each keyed stage has two inputs. All rows arrive on rowInput, which also drives the windows. The
// other input models a slow source, whose watermark advances in steps of slowStep.
const (
	rowInput = 0
	slowStep = 4 * width
)

// inputWatermarks returns the watermarks of both inputs of a partition.
func (p *partition) inputWatermarks() []base.Time {
	return []base.Time{base.Time(p.watermark), base.Time(p.watermark - p.watermark%slowStep)}
}

// watermarkOf returns the committed watermark of a partition's windows, or 0 if they have none.
func watermarkOf(p *pb.Partition) int64 { return max(0, int64(checkpoint.InputWatermark(p, rowInput))) }

// openWindows loads the windows of a partition that have rows and have not fired.
func (g *group) openWindows(p *partition) {
	if g.j.rules[MixLanes] { // all partitions share one watermark
		p.lane = minWatermark(g.own(g.manifest, 2))
	}
	for _, own := range g.own(g.manifest, 2) {
		if own.Lo != p.lo {
			continue
		}
		if g.j.rules[LowestInput] {
			p.lane = own.WatermarkUs
		}
		for _, ref := range own.Refs {
			if ref.Table != "open" {
				continue
			}
			for _, r := range g.fetch(ref.Object, ref.Offset, ref.Length) {
				if within(r.hash(2), ref.Lo, ref.Hi) {
					p.windows[r.window()] = true
				}
			}
		}
	}
}

// advanceWatermarks raises the watermarks of the keyed stages. A stage may adopt an upstream
// watermark only after reading all rows that were sent before it.
func (g *group) advanceWatermarks() {
	raise := func(stage uint32, to int64) {
		for _, p := range g.parts[stage] {
			p.lane = max(p.lane, to)
			if to > p.watermark {
				p.watermark = to
				g.dirty = true
			}
			p.fire()
		}
	}
	if !g.shared {
		watermark := g.laneWatermark()
		raise(1, watermark)
		raise(2, watermark)
		return
	}
	watermark, known := g.sourceWatermark(g.manifest.Sources[0]) // with the splits of other groups
	if known && (g.read[1].Next(g.manifest) == nil || g.j.rules[EagerWatermark]) {
		raise(1, watermark)
	}
	if g.read[2].Next(g.manifest) == nil || g.j.rules[EagerWatermark] {
		watermark, _ := checkpoint.Feed{Stage: 1, Inputs: []uint32{rowInput}}.Watermark(g.manifest)
		raise(2, int64(watermark))
	}
}

// currentSource returns the source with its uncommitted positions. The group must own all splits.
func (g *group) currentSource() *pb.Source {
	src := g.manifest.Sources[0]
	now := &pb.Source{Live: src.Live, WatermarkUs: src.WatermarkUs, HasWatermark: src.HasWatermark}
	for s, at := range g.pos {
		now.Splits = append(now.Splits, &pb.Split{
			Bounded:      g.splits[s].Bounded,
			Settled:      g.splits[s].Settled,
			Ended:        at == splitRows,
			Idle:         g.idle(s),
			WatermarkUs:  g.watermark(s),
			HasWatermark: true,
		})
	}
	return now
}

// sourceWatermark returns the watermark of the source. Known is false if all splits that have not
// ended are idle.
func (g *group) sourceWatermark(src *pb.Source) (watermark int64, known bool) {
	mark, idle := checkpoint.SourceWatermark(src)
	return min(int64(mark), forever), !idle
}

// fire writes a mark to the output for each window whose end the watermark has reached.
func (p *partition) fire() {
	var due []row
	for w := range p.windows {
		if w.end <= p.lane {
			due = append(due, w.fired())
			delete(p.windows, w)
		}
	}
	slices.Sort(due)
	p.out = append(p.out, due...)
}
