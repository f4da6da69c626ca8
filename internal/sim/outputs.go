package sim

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// The job has two committed sinks. "raw" receives every row in the source stage. "out" is
// downstream of stage 2, and also receives window markers.
const (
	rawSink = "raw"
	outSink = "out"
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
	rows *[]row
}

// emits returns the group's buffered rows for each destination. As in the engine, source lanes are
// numbered within their group.
func (g *group) emits() (all []emitted) {
	for i := range g.raw {
		all = append(all, emitted{destination{rawSink, fmt.Sprintf("s%03d", i)}, &g.raw[i]})
	}
	for _, p := range g.parts[2] {
		all = append(all, emitted{destination{outSink, fmt.Sprintf("%08x", p.lo)}, &p.out})
	}
	return all
}

// outputs adds the rows for the sinks to a pack, and opens and closes outputs.
func (g *group) outputs(r *pb.Report, x *pack, object uint32) {
	live := map[destination]bool{}
	for _, e := range g.emits() {
		live[e.destination] = true
		rows := *e.rows
		*e.rows = nil
		number, open := g.open[e.destination]
		ro := &pb.ReportOutput{Key: &pb.OutputKey{Sink: e.sink, Range: e.rng, Number: number}}
		if len(rows) > 0 {
			if !open {
				ro.Key.Number, ro.Schema = r.Snapshot, []byte("s")
				g.open[e.destination], open = r.Snapshot, true
			}
			b := encode(rows)
			g.written[section{x.object.Key, int64(len(x.body))}] = rows
			ro.Sections = []*pb.Section{{Object: object, Offset: int64(len(x.body)), Length: int64(len(b)),
				Rows: int64(len(rows))}}
			x.body = append(x.body, b...)
		}
		// Closing at random replaces the rolling policy, so that outputs span snapshots and
		// restarts. At the end of input all outputs must close, or the job could not finish.
		ro.Close = open && (r.Ended || g.j.intn(3) == 2)
		if g.j.rules[EarlyPublish] && ro.Close && ro.Schema != nil {
			g.j.publish(g.manifest.Run, ro.Key, rows)
		}
		if ro.Close {
			delete(g.open, e.destination)
		}
		if ro.Close || len(ro.Sections) > 0 {
			r.Outputs = append(r.Outputs, ro)
		}
	}
	byPlace := func(a, b destination) int { return cmp.Or(cmp.Compare(a.sink, b.sink), cmp.Compare(a.rng, b.rng)) }
	for _, at := range slices.SortedFunc(maps.Keys(g.open), byPlace) {
		if !live[at] { // its lane has moved to another group
			r.Outputs = append(r.Outputs,
				&pb.ReportOutput{Key: &pb.OutputKey{Sink: at.sink, Range: at.rng, Number: g.open[at]}, Close: true})
			delete(g.open, at)
		}
	}
}

// renumber adopts the output numbers in r, after a new coordinator has renumbered the snapshot.
func (g *group) renumber(r *pb.Report) {
	for _, o := range r.Outputs {
		at := destination{o.Key.Sink, o.Key.Range}
		if _, open := g.open[at]; open {
			g.open[at] = o.Key.Number
		}
	}
}

// publish publishes the closed outputs that the committed manifest lists for this group, and
// removes the outputs of earlier runs when that is due.
func (g *group) publish() {
	if g.j.overrides.publish != nil && !g.j.overrides.publish(g.k) {
		return
	}
	for _, o := range g.manifest.Outputs {
		key := &pb.OutputKey{Sink: o.Sink, Range: o.Range, Number: o.Number}
		id := g.j.outputName(g.manifest.Run, key)
		// Skip outputs at random, to leave room for crashes between commit and publication.
		if !o.Closed || o.Group != g.id || g.done[id] || g.j.intn(3) == 2 {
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
	sweep := fmt.Sprint("sweep/", last)
	if owners := checkpoint.Owners(g.manifest); checkpoint.SweepDue(g.manifest) && len(owners) > 0 &&
		owners[0] == g.id && !g.done[sweep] {
		g.done[sweep] = true
		g.j.removeRuns(g.manifest.OldRuns)
		g.j.stats["sweeps"]++
		g.swept, g.sweptLast = true, last || g.j.rules[SweepOnce]
	}
}
