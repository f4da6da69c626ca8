package sim

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// The job has three committed sinks. "raw" receives every row in the source stage. "out" is
// downstream of stage 2, and also receives window markers. "txn" gets the same rows without
// markers. It is transactional, so its outputs are job-wide.
const (
	rawSink = "raw"
	outSink = "out"
	txnSink = "txn"
)

// destination identifies one lane's output to a sink. It has at most one open output.
type destination struct{ sink, rng string }

// section is the position of an output's rows in an object.
type section struct {
	key    string
	offset int64
}

// emitted holds the rows that a lane has written to a sink since the last snapshot.
type emitted struct {
	destination
	rows []row
}

// takeRawRows moves the rows that the source lanes have written into the snapshot.
func (g *group) takeRawRows() {
	for i, rows := range g.raw {
		g.taking.emitted = append(g.taking.emitted, emitted{destination{rawSink, fmt.Sprint("s", g.id, ".", i)}, rows})
		g.raw[i] = nil
	}
}

// takeResults moves the rows that stage 2 has written into the snapshot.
func (g *group) takeResults() {
	f, all := g.taking, emitted{destination: destination{txnSink, checkpoint.JobRange}}
	for _, p := range g.parts[2] {
		f.emitted = append(f.emitted, emitted{destination{outSink, fmt.Sprintf("%08x", p.lo)}, p.out})
		all.rows, p.out = append(all.rows, p.out...), nil
	}
	all.rows = slices.DeleteFunc(all.rows, func(r row) bool { return r&markerBit != 0 })
	f.emitted = append(f.emitted, all)
}

// outputs adds the rows for the sinks to the last pack of a snapshot, and opens and closes outputs.
func (g *group) outputs(f *pendingSnapshot) {
	r, opened, entries := f.report, map[destination]*pb.Output{}, map[destination]*pb.ReportOutput{}
	for _, o := range g.manifest.Outputs {
		if !o.Closed && o.JobWide {
			opened[destination{o.Sink, checkpoint.JobRange}] = o
		} else if !o.Closed && o.Group == g.id {
			opened[destination{o.Sink, o.Range}] = o
		}
	}
	for at, o := range opened {
		key := &pb.OutputKey{Sink: o.Sink, Range: o.Range, Number: o.Number}
		entries[at] = &pb.ReportOutput{Key: key, JobWide: o.JobWide}
	}
	hasLane := map[destination]bool{}
	for _, e := range f.emitted {
		at := e.destination
		if carried := (destination{e.sink, checkpoint.JobRange}); opened[carried] != nil {
			at = carried
		}
		hasLane[at] = true
		if len(e.rows) == 0 {
			continue
		}
		if entries[at] == nil {
			key := &pb.OutputKey{Sink: e.sink, Range: e.rng, Number: r.Snapshot}
			entries[at] = &pb.ReportOutput{Key: key, Schema: []byte("s"), JobWide: e.sink == txnSink}
		}
		entries[at].Sections = append(entries[at].Sections, g.addSection(f, e.rows))
	}
	byPlace := func(a, b destination) int { return cmp.Or(cmp.Compare(a.sink, b.sink), cmp.Compare(a.rng, b.rng)) }
	for _, at := range slices.SortedFunc(maps.Keys(entries), byPlace) {
		// Chance replaces the rolling policy, so that outputs span snapshots and restarts. An output
		// must close if its lane has moved to another group, and at the end of input, or the job could
		// not finish. For job-wide outputs, checkpoint.Apply does that.
		ro, chance := entries[at], g.j.intn(9)
		complete, full := !ro.JobWide && (r.Ended || !hasLane[at]), chance == 8
		ro.Due = complete || chance >= 5 || opened[at].GetMerged()
		ro.Close, ro.Divisible = complete || full, at.sink != txnSink
		if g.j.rules[EarlyPublish] && ro.Close && ro.Schema != nil && !ro.JobWide {
			s := ro.Sections[0]
			g.j.publish(g.manifest.Run, ro.Key, g.written[section{f.packs[s.Object].object.Key, s.Offset}])
		}
		if ro.Due || len(ro.Sections) > 0 {
			r.Outputs = append(r.Outputs, ro)
		}
		if o := opened[at]; o != nil && o.Group == g.id {
			g.compactSections(f, o)
		}
	}
}

// addSection appends rows to the last pack of a snapshot.
func (g *group) addSection(f *pendingSnapshot, rows []row) *pb.Section {
	object, b := len(f.packs)-1, encode(rows)
	x := f.packs[object]
	s := &pb.Section{Object: uint32(object), Offset: int64(len(x.body)), Length: int64(len(b)), Rows: int64(len(rows))}
	g.written[section{x.object.Key, s.Offset}] = rows
	x.body = append(x.body, b...)
	return s
}

// compactSections sometimes rewrites the last sections of an open output as one.
func (g *group) compactSections(f *pendingSnapshot, o *pb.Output) {
	if len(o.Sections) < 2 || g.j.intn(2) == 0 {
		return
	}
	first := g.j.intn(len(o.Sections) - 1)
	rows, ok := g.readSections(o.Sections[first:])
	if !ok {
		return
	}
	g.j.stats["sections compacted"]++
	f.report.SectionCompactions = append(f.report.SectionCompactions, &pb.SectionCompaction{
		Output: &pb.OutputKey{Sink: o.Sink, Range: o.Range, Number: o.Number},
		First:  uint32(first),
		Count:  uint32(len(o.Sections) - first),
		Result: g.addSection(f, rows),
	})
}

// readSections returns the rows of committed sections, or false if an object cannot be read.
func (g *group) readSections(sections []*pb.Section) (rows []row, ok bool) {
	for _, s := range sections {
		key := g.manifest.Objects[s.Object].Key
		if kept, ok := g.written[section{key, s.Offset}]; ok {
			rows = append(rows, kept...)
			continue
		}
		b, err := checkpoint.GetRange(g.j.ctx(), g.j.bucket, g.manifest.Objects[s.Object], s.Offset, s.Length)
		if err != nil {
			return nil, false
		}
		rows = append(rows, decode(b)...)
	}
	return rows, true
}

// publish publishes the closed outputs that the committed manifest lists for this group, and
// removes the outputs of earlier runs when that is due.
func (g *group) publish() {
	if g.j.overrides.publish != nil && !g.j.overrides.publish(g.k) {
		return
	}
	for _, o := range g.manifest.Outputs {
		if !o.Closed || o.Group != g.id {
			continue
		}
		key := &pb.OutputKey{Sink: o.Sink, Range: o.Range, Number: o.Number}
		id := g.j.outputName(g.manifest.Run, key)
		// Skip outputs at random, to leave room for crashes between commit and publication.
		if g.done[id] || g.j.intn(3) == 2 {
			continue
		}
		rows, ok := g.readSections(o.Sections)
		if !ok {
			return // another owner has published the output, and its objects are deleted
		}
		g.done[id] = true
		g.j.publish(g.manifest.Run, key, rows)
		g.published = append(g.published, key)
	}
	// Sweep again at the end of input, because a zombie of an earlier run may have published since
	// the first sweep.
	last := g.manifest.Ended && !g.j.rules[SweepOnce]
	if !checkpoint.SweepDue(g.manifest) || checkpoint.FirstGroup(g.manifest) != g.id {
		return
	}
	if sweep := fmt.Sprint("sweep/", last); !g.done[sweep] {
		g.done[sweep] = true
		g.j.removeRuns(g.manifest.OldRuns)
		g.j.stats["sweeps"]++
		g.swept, g.sweptLast = true, last || g.j.rules[SweepOnce]
	}
}
