package sim

import (
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/timers"
)

// pendingSnapshot is a snapshot that has not been reported yet. The stages freeze one after the
// other. Its objects are then written one by one, and finally the report is sent.
type pendingSnapshot struct {
	report  *pb.Report
	frozen  [3]bool // by stage
	packs   []*pack
	emitted []emitted
	changed []row // the changes of the view

	inlineRoom int64 // bytes that may still become inline objects

	bodies map[string][]byte
	keys   []string // of the objects that are not written yet
}

// snapshot handles a coordinator's request for a snapshot: the sources emit a barrier.
func (g *group) snapshot(c *pb.Snapshot) {
	m := g.manifest
	if c.Term != m.Term || (c.Generation != m.Generation && !g.j.rules[NoRequestGeneration]) {
		return
	}
	if g.taking != nil || g.pending != nil {
		g.j.fail("checkpoint %d is requested while group %d is still taking another", c.Snapshot, g.id)
		return
	}
	r := &pb.Report{Group: g.id, Term: m.Term, Generation: m.Generation, Run: m.Run, Snapshot: c.Snapshot}
	r.Ended, r.Partial = g.sourcesEnded(), g.pos[changeLog]%transactionRows != 0
	r.Behind = g.backfill != nil && g.behind()
	g.taking, g.hold, g.dirty = &pendingSnapshot{report: r, packs: []*pack{g.newPack(c.Snapshot)}}, c.Hold, false
	g.rounds.passed, g.rounds.hasRows = c.Snapshot, false
	g.taking.inlineRoom = c.InlineBytes
	for _, s := range slices.Sorted(maps.Keys(g.pos)) {
		r.Splits = append(r.Splits, &pb.ReportSplit{
			Source:       "src",
			Id:           splitName(s),
			Rows:         int64(g.pos[s]),
			WatermarkUs:  g.watermark(g.splits[s]),
			HasWatermark: true,
			Ended:        g.pos[s] == splitRows,
			Added:        g.splits[s].Added,
		})
	}
	g.takeRawRows()
	if g.outboxes[0] != nil {
		g.sendBarrier(0, c.Snapshot, g.summaryAtBarrier())
	}
	for stage := uint32(1); stage <= 2; stage++ {
		if g.inboxes[stage] == nil { // no barrier will come, and no rows are on their way
			g.freeze(stage)
		}
	}
}

// freeze adds the partitions of a keyed stage to the snapshot, and passes the barrier on.
func (g *group) freeze(stage uint32) {
	f := g.taking
	if f.frozen[stage] {
		return
	}
	for _, p := range g.parts[stage] {
		if stage == 1 {
			f.changed = append(f.changed, p.unflushed...)
		}
		rp := &pb.ReportPartition{
			Stage:        stage,
			Lo:           p.lo,
			Hi:           p.hi,
			WatermarkUs:  int64(slices.Min(p.inputWatermarks())),
			HasWatermark: true,
			Refs:         g.pack(p),
		}
		if !g.j.rules[OneWatermark] {
			rp.InputWatermarksUs = checkpoint.StoredInputWatermarks(p.inputWatermarks())
		}
		if stage == 2 {
			rp.Expired = []*pb.Expiry{{Table: "open", BeforeUs: p.watermark}}
		}
		f.report.Partitions = append(f.report.Partitions, rp)
		f.report.Ended = f.report.Ended && p.watermark == forever
	}
	if stage == 1 && g.backfill != nil {
		g.reportBackfill(f.report)
	}
	if stage == 2 {
		g.takeResults()
	} else if g.outboxes[1] != nil {
		g.sendBarrier(1, f.report.Snapshot, timers.At(base.Time(g.parts[1][0].watermark)))
	}
	f.frozen[stage] = true
	if f.frozen[1] && f.frozen[2] {
		g.completeSnapshot()
	}
}

// completeSnapshot completes the report after the last stage has frozen.
func (g *group) completeSnapshot() {
	f, r := g.taking, g.taking.report
	if len(f.packs) > 1 {
		g.j.stats["snapshots of several objects"]++
	}
	// Output sections follow the state, in its last object or in one of their own.
	if g.j.intn(3) == 2 {
		f.packs = append(f.packs, g.newPack(r.Snapshot))
	}
	g.outputs(f)
	if g.j.logged {
		g.logChanges(f)
	}
	f.bodies = map[string][]byte{}
	for _, x := range f.packs {
		x.object.Size = int64(len(x.body))
		r.Objects = append(r.Objects, x.object)
		if len(x.body) > 0 && !g.inline(f, x) {
			f.bodies[x.object.Key], f.keys = x.body, append(f.keys, x.object.Key)
		}
	}
	// Results of compactions and publications are reported once, so the group forgets them here. If
	// the report is lost, the group restarts.
	g.reportCompactions(r)
	r.Published, r.Swept, r.SweptLast = g.published, g.swept, g.sweptLast
	g.published, g.swept, g.sweptLast = nil, false, false
	g.taking, g.pending = nil, f
	g.j.tracef("%s has frozen checkpoint %d of group %d, ended %v", g.k.name, r.Snapshot, g.id, r.Ended)
}

// random returns the unique part of an object's name.
func (g *group) random() string {
	if g.j.rules[ReuseNames] {
		return "same"
	}
	return g.j.name()
}

// upload writes one object of the frozen snapshot. If none is left, it sends the report.
func (g *group) upload() {
	switch f := g.pending; {
	case f == nil:
	case len(f.keys) == 0:
		g.pending = nil
		if g.j.rules[LateProgress] {
			g.reportBackfill(f.report)
		}
		g.k.send(&pb.FromWorker{Message: &pb.FromWorker_Report{Report: f.report}})
	case g.put(f.keys[0], f.bodies[f.keys[0]]):
		f.keys = f.keys[1:]
	}
}
