package sim

import (
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// viewBit marks a row on its way from stage 1 to the edited view.
const viewBit row = 1 << 14

// backfill is a group's model of changelog.BackfillKind, in stage 1.
type backfill struct {
	definition definition
	stored     []row          // the current rows of the table "all", while some are left to replay
	left       []rowkey.Range // ascending
	replayed   []*pb.HashRange
	arrived    [allSplits]arrivals // when the group started
}

// openBackfill resumes the backfill from the group's first manifest.
func (g *group) openBackfill() {
	b := &backfill{definition: definitionOf(g.manifest), arrived: g.j.arrived}
	g.backfill = b
	var owned []rowkey.Range
	for _, p := range g.parts[1] {
		owned = append(owned, rowkey.Range{Lo: p.lo, Hi: p.hi})
	}
	b.left = checkpoint.Unreplayed(g.manifest, b.definition.backfill(), owned)
	if len(b.left) == 0 {
		return
	}
	if g.j.rules[ReplayAgain] {
		b.left = owned
	}
	for _, p := range g.own(g.manifest, 1) {
		for _, ref := range p.Refs {
			if ref.Table == "all" {
				outside := func(r row) bool { return !within(r.key(), ref.Lo, ref.Hi) }
				b.stored = append(b.stored, slices.DeleteFunc(g.fetch(ref.Object, ref.Offset, ref.Length), outside)...)
			}
		}
	}
}

// passChange sends a new row of stage 1 to the view, unless the replay of its key will include it.
func (g *group) passChange(r row) {
	b := g.backfill
	awaits := slices.ContainsFunc(b.left, func(x rowkey.Range) bool { return x.Contains(r.key()) })
	if awaits {
		b.stored = append(b.stored, r)
		g.j.stats["changes left to the backfill"]++
	}
	if (!awaits || g.j.rules[PassUnreplayed]) && b.definition.selects(r) {
		g.emit(1, r|viewBit)
	}
}

// replaySome replays the stored rows of the next hashes.
func (g *group) replaySome() {
	b := g.backfill
	if len(b.left) == 0 || g.hold || g.j.stallsBuilds() || !g.flush(1) {
		return
	}
	lo := b.left[0].Lo
	end := min(b.left[0].Hi, lo+uint64(1+g.j.intn(4))*checkpoint.HashSpace/16)
	for _, r := range b.stored {
		if within(r.key(), lo, end) && b.definition.selects(r) {
			g.emit(1, r|viewBit)
		}
	}
	b.replayed, g.dirty = append(b.replayed, &pb.HashRange{Lo: lo, Hi: end}), true
	b.left[0].Lo = end
	if b.left[0].Empty() {
		b.left = b.left[1:]
	}
}

// behind reports whether the group has stored rows left to replay, or input from before its start left to
// read.
func (g *group) behind() bool {
	for s, at := range g.pos {
		if at < g.backfill.arrived[s].rows {
			return true
		}
	}
	return len(g.backfill.left) > 0
}

// reportBackfill adds the progress of the backfill to a report.
func (g *group) reportBackfill(r *pb.Report) {
	b := g.backfill
	r.Backfills = []*pb.Backfill{{Operator: b.definition.backfill(), Ranges: slices.Clone(b.replayed)}}
	r.Ended, r.Behind = r.Ended && len(b.left) == 0, r.Behind || len(b.left) > 0
}
