package sim

import (
	"cmp"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// compact runs the group's next compaction task. It drops the task if an input is missing.
func (g *group) compact() {
	if len(g.tasks) == 0 {
		return
	}
	t := g.tasks[0]
	if g.j.overrides.compact != nil && !g.j.overrides.compact(g.k, t) {
		return
	}
	g.tasks = g.tasks[1:]
	k := t.Compaction
	if k.Term != g.manifest.Term {
		return
	}
	c := &pb.Compaction{Term: k.Term, Snapshot: k.Snapshot, Stage: k.Stage, Lo: k.Lo, Hi: k.Hi, Bottom: k.Bottom}
	var rows []row
	var table string
	for _, r := range k.Inputs {
		b, err := checkpoint.GetRange(g.j.ctx(), g.j.bucket, t.Objects[r.Object], r.Offset, r.Length)
		if err != nil {
			return
		}
		// A segment can hold rows outside the reference's bounds after a repartitioning. They
		// belong to another reference, and merging them would duplicate them.
		for _, x := range decode(b) {
			if within(x.hash(k.Stage), r.Lo, r.Hi) || g.j.rules[IgnoreBounds] {
				rows = append(rows, x)
			}
		}
		if r.Span > 0 {
			g.j.stats["compactions of what another has left"]++
		}
		table = r.Table
		c.Inputs = append(c.Inputs, &pb.Reference{
			Table:    r.Table,
			Object:   r.Object,
			Offset:   r.Offset,
			Length:   r.Length,
			PeriodLo: r.PeriodLo,
			PeriodHi: r.PeriodHi,
			Lo:       r.Lo,
			Hi:       r.Hi,
		})
	}
	// Only table "last" keeps the newest row of each key; the others keep all rows.
	if table == "last" {
		rows = merged(rows, k.Bottom || g.j.rules[AlwaysBottom])
	}
	// Only a bottom-level merge drops tombstones, so no other merge may have an empty result.
	if len(rows) == 0 && !k.Bottom && !g.j.rules[AlwaysBottom] {
		return
	}
	done := &pb.CompactionTask{Compaction: c, Objects: slices.Clone(t.Objects)}
	// Upload before queuing the result, or a manifest could reference a missing object.
	if len(rows) > 0 && !g.writeOutputs(done, table, rows) {
		return
	}
	g.results = append(g.results, done)
}

// writeOutputs writes the result of a compaction as one or two outputs in one object. Together they
// cover the range of the inputs.
func (g *group) writeOutputs(done *pb.CompactionTask, table string, rows []row) bool {
	c := done.Compaction
	lo, hi := c.Inputs[0].Lo, c.Inputs[0].Hi
	for _, r := range c.Inputs {
		lo, hi = min(lo, r.Lo), max(hi, r.Hi)
	}
	// The task's number holds back the floor, which protects the object until it is committed.
	key := g.j.paths.Pack(c.Term, c.Snapshot, g.random())
	var body []byte
	add := func(from, to uint64, all bool) {
		var in []row
		for _, r := range rows {
			if all || within(r.hash(c.Stage), from, to) {
				in = append(in, r)
			}
		}
		b := encode(in)
		c.Outputs = append(c.Outputs, &pb.Reference{
			Table:  table,
			Object: uint32(len(done.Objects)),
			Offset: int64(len(body)),
			Length: int64(len(b)),
			Rows:   int64(len(in)),
			Lo:     from,
			Hi:     to,
		})
		body = append(body, b...)
	}
	// Sometimes split the output in two, to exercise the check that outputs cover the inputs'
	// range.
	at := lo + (hi-lo)/4*(1+c.Snapshot/2%3)
	below := slices.ContainsFunc(rows, func(r row) bool { return uint64(r.hash(c.Stage)) < at })
	above := slices.ContainsFunc(rows, func(r row) bool { return uint64(r.hash(c.Stage)) >= at })
	switch {
	case !below || !above || c.Snapshot%2 == 0:
		add(lo, hi, true)
	case g.j.rules[TornOutputs]:
		add(lo, at, false)
		c.Outputs[0].Hi = hi
	default:
		g.j.stats["compactions with two outputs"]++
		add(lo, at, false)
		add(at, hi, false)
	}
	if !g.put(key, body) {
		return false
	}
	done.Objects = append(done.Objects, &pb.Object{Key: key, Size: int64(len(body))})
	return true
}

// merged returns the newest row of each key. A bottom-level merge also drops tombstones.
func merged(rows []row, bottom bool) (out []row) {
	last := map[uint32]row{}
	for _, r := range rows {
		last[r.key()] = r
	}
	for _, r := range last {
		if !bottom || !r.deletes() {
			out = append(out, r)
		}
	}
	slices.SortFunc(out, func(a, b row) int { return cmp.Compare(a.key(), b.key()) })
	return out
}

func (g *group) reportCompactions(r *pb.Report) {
	for _, t := range g.results {
		base := uint32(len(r.Objects))
		for _, refs := range [][]*pb.Reference{t.Compaction.Inputs, t.Compaction.Outputs} {
			for _, ref := range refs {
				ref.Object += base
			}
		}
		r.Objects = append(r.Objects, t.Objects...)
		r.Compactions = append(r.Compactions, t.Compaction)
	}
	g.results = nil
}
