package sim

import (
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/objstore"
)

// pendingSnapshot is a snapshot that has not been reported yet. Its objects are written one by one,
// and then the report is sent.
type pendingSnapshot struct {
	report *pb.Report
	bodies map[string]objstore.Pieces
	keys   []string
}

// snapshotting reports whether a snapshot is in progress.
func (g *group) snapshotting() bool { return g.pending != nil }

// snapshot handles a coordinator's request for a snapshot.
func (g *group) snapshot(c *pb.Snapshot) {
	if g.pending != nil {
		return
	}
	if term, generation := g.ledger.Fence(); g.j.rules[NoRequestGeneration] && c.Term == term {
		c = &pb.Snapshot{Term: term, Generation: generation, Snapshot: c.Snapshot, Hold: c.Hold}
	}
	take, again := g.ledger.Request(c)
	if !take {
		return
	}
	if again {
		f := g.ledger.Resubmit(c.Snapshot, g.j.name(), g.j.name)
		if g.j.rules[OldNumbers] {
			for i, o := range f.Report.Outputs {
				o.Key.Number = g.lastReport.Outputs[i].Key.Number
			}
		}
		g.renumber(f.Report)
		g.pending = &pendingSnapshot{f.Report, f.Bodies, f.Keys()}
		g.j.stats["snapshots renumbered"]++
		return
	}
	g.hold = c.Hold
	g.barrier(c.Snapshot)
}

// random returns the unique part of a pack's name.
func (g *group) random() string {
	if g.j.rules[ReuseNames] {
		return "same"
	}
	return g.j.name()
}

// barrier determines the contents of snapshot n. They are written later, step by step.
func (g *group) barrier(n uint64) {
	// State is packed first. Exchanges and output sections follow, in the last of these objects or
	// in one of their own.
	r := g.ledger.Begin(n, g.j.name())
	packs := g.pack(n)
	last := packs[len(packs)-1]
	for _, stage := range []uint32{1, 2} {
		for i, p := range g.parts[stage] {
			rp := &pb.ReportPartition{
				Stage:        stage,
				Lo:           p.lo,
				Hi:           p.hi,
				WatermarkUs:  int64(slices.Min(p.inputWatermarks())),
				HasWatermark: true,
				Inputs:       g.read[stage].Parts[i].Inputs(),
			}
			if !g.j.rules[OneWatermark] {
				rp.InputWatermarksUs = checkpoint.StoredInputWatermarks(p.inputWatermarks())
			}
			if stage == 2 {
				rp.Expired = []*pb.Expiry{{Table: "open", BeforeUs: p.watermark}}
			}
			for at, x := range packs {
				for _, ref := range x.refs[p] {
					ref.Object = uint32(at)
					rp.Refs = append(rp.Refs, ref)
				}
			}
			r.Partitions = append(r.Partitions, rp)
		}
	}
	for _, s := range slices.Sorted(maps.Keys(g.pos)) {
		at := g.pos[s]
		r.Splits = append(r.Splits, &pb.ReportSplit{
			Source:       "src",
			Id:           splitName(s),
			Rows:         int64(at),
			WatermarkUs:  g.watermark(s),
			HasWatermark: true,
			Ended:        at == splitRows,
			Idle:         g.idle(s),
			Added:        g.splits[s].Added,
		})
	}
	r.Ended = g.ended()
	sections := last
	if g.j.intn(3) == 2 { // write sections to an object of their own
		sections = &pack{object: &pb.Object{Key: g.ledger.Pack(n, g.random())}}
		packs = append(packs, sections)
	}
	at := uint32(len(packs) - 1)
	g.exchanges(r, sections, at)
	g.outputs(r, sections, at)
	g.pending = &pendingSnapshot{report: r, bodies: map[string]objstore.Pieces{}}
	for _, x := range packs {
		x.object.Size = int64(len(x.body))
		r.Objects = append(r.Objects, x.object)
		if len(x.body) > 0 {
			g.pending.bodies[x.object.Key] = objstore.Pieces{x.body}
			g.pending.keys = append(g.pending.keys, x.object.Key)
		}
	}
	// Results of compactions and publications are reported once, so the group forgets them here. If
	// the report is lost, the ledger repeats it, or the group restarts.
	g.reportCompactions(r)
	r.Published, r.Swept, r.SweptLast = g.published, g.swept, g.sweptLast
	g.published, g.swept, g.sweptLast, g.dirty = nil, false, false, false
	g.j.tracef("%s takes snapshot %d of group %d: splits %v, ended %v", g.k.name, n, g.id, g.pos, r.Ended)
}

// exchanges adds the rows for the keyed stages to a pack, in blocks by hash range.
func (g *group) exchanges(r *pb.Report, x *pack, object uint32) {
	for _, stage := range []uint32{1, 2} {
		rows := g.sent[stage]
		g.sent[stage] = nil
		if len(rows) == 0 {
			continue
		}
		e := &pb.Exchange{Stage: stage, Group: g.id, Snapshot: r.Snapshot, Object: object, Offset: int64(len(x.body))}
		bounds := []uint64{0, checkpoint.HashSpace / 3, checkpoint.HashSpace * 3 / 4, checkpoint.HashSpace}
		for i := range len(bounds) - 1 {
			var in []row
			for _, x := range rows {
				if within(x.hash(stage), bounds[i], bounds[i+1]) {
					in = append(in, x)
				}
			}
			if len(in) > 0 {
				b := encode(in)
				x.body = append(x.body, b...)
				e.Blocks = append(e.Blocks, &pb.Block{
					Lo:     bounds[i],
					Hi:     bounds[i+1],
					Length: int64(len(b)),
					Rows:   int64(len(in)),
				})
			}
		}
		r.Exchanges = append(r.Exchanges, e)
	}
}

// upload writes one object of the snapshot in progress. If none is left, it sends the report.
func (g *group) upload() {
	f := g.pending
	if f == nil {
		return
	}
	if len(f.keys) > 0 {
		if g.put(f.keys[0], f.bodies[f.keys[0]].Join()) {
			f.keys = f.keys[1:]
		}
		return
	}
	if g.j.fault(20) {
		g.j.stats["snapshots too large to keep"]++
		f.bodies = tooLarge(f.bodies)
	}
	g.ledger.Submit(f.report, f.bodies)
	g.lastReport = f.report
	g.pending = nil
	if g.k.conn != nil {
		g.k.conn.send(&pb.FromWorker{Message: &pb.FromWorker_Report{Report: f.report}})
	}
}
