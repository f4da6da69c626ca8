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
	r, object := f.report, len(f.packs)-1
	x, opened := f.packs[object], map[destination]uint64{}
	for _, o := range g.manifest.Outputs {
		if !o.Closed && (o.Group == g.id || o.JobWide) {
			opened[destination{o.Sink, o.Range}] = o.Number
		}
	}
	for _, e := range f.emitted {
		number, open := opened[e.destination]
		delete(opened, e.destination)
		key := &pb.OutputKey{Sink: e.sink, Range: e.rng, Number: number}
		ro := &pb.ReportOutput{Key: key, JobWide: e.sink == txnSink}
		if len(e.rows) > 0 {
			if !open {
				ro.Key.Number, ro.Schema, open = r.Snapshot, []byte("s"), true
			}
			b := encode(e.rows)
			g.written[section{x.object.Key, int64(len(x.body))}] = e.rows
			ro.Sections = []*pb.Section{{Object: uint32(object), Offset: int64(len(x.body)), Length: int64(len(b)),
				Rows: int64(len(e.rows))}}
			x.body = append(x.body, b...)
		}
		// Closing at random replaces the rolling policy, so that outputs span snapshots and
		// restarts. At the end of input all outputs must close, or the job could not finish. For
		// job-wide outputs, checkpoint.Apply does that.
		ro.Close = open && (r.Ended && !ro.JobWide || g.j.intn(3) == 2)
		if g.j.rules[EarlyPublish] && ro.Close && ro.Schema != nil && !ro.JobWide {
			g.j.publish(g.manifest.Run, ro.Key, e.rows)
		}
		if ro.Close || len(ro.Sections) > 0 {
			r.Outputs = append(r.Outputs, ro)
		}
	}
	// The lanes of the remaining outputs have moved to other groups.
	byPlace := func(a, b destination) int { return cmp.Or(cmp.Compare(a.sink, b.sink), cmp.Compare(a.rng, b.rng)) }
	for _, at := range slices.SortedFunc(maps.Keys(opened), byPlace) {
		r.Outputs = append(r.Outputs,
			&pb.ReportOutput{Key: &pb.OutputKey{Sink: at.sink, Range: at.rng, Number: opened[at]}, Close: true})
	}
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
		var rows []row
		for _, s := range o.Sections {
			key := g.manifest.Objects[s.Object].Key
			if kept, ok := g.written[section{key, s.Offset}]; ok {
				rows = append(rows, kept...)
				continue
			}
			b, err := g.j.bucket.GetRange(g.j.ctx(), key, s.Offset, s.Length)
			if err != nil {
				return // another owner has published the output, and its objects are deleted
			}
			rows = append(rows, decode(b)...)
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
