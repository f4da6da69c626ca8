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
	if p.watermark == forever {
		return []base.Time{base.EndOfTime, base.EndOfTime}
	}
	return []base.Time{base.Time(p.watermark), base.Time(p.watermark - p.watermark%slowStep)}
}

// watermarkOf returns the committed watermark of a partition's windows, or 0 if they have none.
func watermarkOf(p *pb.Partition) int64 { return max(0, int64(checkpoint.InputWatermark(p, rowInput))) }

// openWindows loads the windows of a partition that have rows and have not fired.
func (g *group) openWindows(p *partition) {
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

// advanceWatermarks raises the watermarks of a single group, whose rows have already reached their
// partitions. Between groups, watermarks travel only with barriers.
func (g *group) advanceWatermarks() {
	if !g.shared {
		watermark := g.laneWatermark()
		g.raise(1, watermark)
		g.raise(2, watermark)
	}
}

// raise raises the watermark of a keyed stage, and fires its windows.
func (g *group) raise(stage uint32, to int64) {
	for _, p := range g.parts[stage] {
		if to > p.watermark {
			p.watermark = to
			g.dirty = g.dirty || !g.shared // otherwise the snapshot follows at once
		}
		p.lane = max(p.lane, to)
		p.fire()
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
			WatermarkUs:  g.watermark(g.splits[s]),
			HasWatermark: true,
		})
	}
	return now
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
