package sim

import (
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/timers"
)

// sourceLane is one of the two source lanes of a group. Split s belongs to lane s%2.
type sourceLane struct {
	found uint64    // the lane has adopted the splits of this many discoveries
	sent  base.Time // its watermark
}

// laneWatermark returns the in-memory watermark of a single group's source lanes. The lanes adopt
// new splits one at a time, and each intermediate result is checked against the watermark that a
// checkpoint would derive from all splits.
func (g *group) laneWatermark() int64 {
	want, _ := checkpoint.SourceWatermark(g.currentSource())
	for adopts := range g.lanes {
		g.lanes[adopts].found = checkpoint.Discoveries(g.manifest)
		peers := []timers.Source{g.summary(0), g.summary(1)}
		for i, own := range peers {
			w := own.Watermark(peers...)
			if !own.Active() && w != base.EndOfTime && w > want {
				g.j.fail("lane %d has no rows, and advances to %d although the source is at %d", i, w, want)
			}
			g.lanes[i].sent = max(g.lanes[i].sent, w)
		}
	}
	watermark := min(g.lanes[0].sent, g.lanes[1].sent)
	if watermark < want {
		g.j.fail("the lanes are stuck at watermark %d, although the source is at %d", watermark, want)
	}
	return min(int64(watermark), forever)
}

// summary summarizes the splits that a lane has adopted.
func (g *group) summary(lane int) timers.Source {
	src, found := g.manifest.Sources[0], g.lanes[lane].found
	sum := timers.NewSource(src.Live, checkpoint.WatermarkOf(src))
	if !g.j.rules[StalePeers] {
		sum.Version = found
	}
	for s, split := range g.splits {
		if s%len(g.lanes) == lane && (split.Added <= found || !src.Live) {
			sum.Add(timers.Split{
				Watermark: base.Time(g.watermark(s)),
				Idle:      g.idle(s),
				Ended:     g.pos[s] == splitRows,
				Bounded:   split.Bounded,
				Settled:   split.Settled,
			})
		}
	}
	return sum
}
