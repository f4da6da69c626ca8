package sim

import (
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/timers"
)

// sourceLane is one of the two source lanes of a group. Split s belongs to lane s%2.
type sourceLane struct {
	manifest *pb.Manifest // from which it has adopted its splits
	sent     base.Time    // its watermark
}

// adopt gives a lane its splits in the group's newest manifest, and reports whether it could.
func (g *group) adopt(lane int) bool {
	if may := g.j.overrides.adopt; may != nil && !may(g, lane) {
		return false
	}
	g.lanes[lane].manifest = g.manifest
	return true
}

// summaryAtBarrier summarizes the splits of both lanes. A barrier can overtake a lane's new splits.
func (g *group) summaryAtBarrier() timers.Source {
	if g.j.overrides.holdWatermark {
		return timers.At(base.NoTime)
	}
	for lane := range g.lanes {
		if !g.j.oneIn(3) {
			g.adopt(lane)
		}
	}
	return g.merge(g.summary(0), g.summary(1))
}

// laneWatermark returns the in-memory watermark of a single group's source lanes. The lanes adopt
// new splits one at a time, and each intermediate result is checked against the watermark that a
// checkpoint would derive from all splits.
func (g *group) laneWatermark() int64 {
	want := checkpoint.SourceWatermark(g.currentSource())
	// A source forgets the watermark of a split that leaves the manifest. A lane whose peer still has
	// that split may advance as far as it could have before the listing.
	limit := max(want, g.departedWatermark())
	for adopts := range g.lanes {
		g.adopt(adopts)
		peers := []timers.Source{g.summary(0), g.summary(1)}
		for i, own := range peers {
			w := own.Watermark(peers...)
			if !own.Active() && w != base.EndOfTime && w > limit {
				g.j.fail("lane %d has no rows, and advances to %d although the source is at %d", i, w, want)
			}
			g.lanes[i].sent = max(g.lanes[i].sent, w)
		}
	}
	watermark := min(g.lanes[0].sent, g.lanes[1].sent)
	if watermark < want {
		g.j.fail("the lanes are stuck at watermark %d, although the source is at %d", watermark, want)
	}
	return int64(watermark)
}

// departedWatermark returns the highest watermark of the ended splits that some lane has, but the
// newest manifest does not.
func (g *group) departedWatermark() base.Time {
	highest := base.NoTime
	for _, lane := range g.lanes {
		for _, split := range lane.manifest.Sources[0].Splits {
			if _, remains := g.pos[splitNumber(split)]; split.Ended && !remains {
				highest = max(highest, checkpoint.WatermarkOf(split))
			}
		}
	}
	return highest
}

// summary summarizes the splits that a lane has adopted.
func (g *group) summary(lane int) timers.Source {
	manifest := g.lanes[lane].manifest
	src := manifest.Sources[0]
	sum := timers.NewSource(src.Live, checkpoint.WatermarkOf(src))
	if g.shared || !g.j.rules[StalePeers] {
		sum.Version = checkpoint.Discoveries(manifest)
	}
	for _, split := range src.Splits {
		if split.Group != g.id {
			continue
		}
		if s := splitNumber(split); s%len(g.lanes) == lane {
			sum.Add(timers.Split{
				Watermark: base.Time(g.watermark(split)),
				Ended:     split.Ended || g.pos[s] == splitRows,
				Bounded:   split.Bounded,
				Settled:   split.Settled,
			})
		}
	}
	return sum
}
