package sim

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// publish publishes an output, and checks that republishing is idempotent.
func (j *job) publish(run string, o *pb.OutputKey, rows []row) {
	name := j.outputName(run, o)
	if was, ok := j.sinkFiles[name]; ok {
		if !slices.Equal(was, rows) && !j.voided(run, o.Number, name) {
			j.fail("output %s is published again with different rows: %v, was %v", name, rows, was)
		}
		return
	}
	j.sinkFiles[name], j.wrote[name] = slices.Clone(rows), j.step
	j.stats["published"]++
}

// valid returns a run's published outputs by name, except for outputs that a restore has voided.
func (j *job) valid(run string) map[string][]row {
	out := map[string][]row{}
	for name, rows := range j.sinkFiles {
		of, rest, _ := strings.Cut(name, "/")
		number, err := strconv.ParseUint(rest[strings.LastIndexByte(rest, '/')+1:], 10, 64)
		if err != nil {
			j.fail("output %q has no number", name)
		}
		if (of == run || of == "") && !j.voided(run, number, name) {
			out[name] = rows
		}
	}
	return out
}

func (j *job) voided(run string, number uint64, name string) bool {
	return slices.ContainsFunc(j.void, func(v voided) bool {
		return v.run == run && ((number > v.above && number < v.upTo) || v.listed[name])
	})
}

// history records the manifests that create pins. If manifest restores one of them, it also records
// which published outputs will be repeated.
func (j *job) history(old, manifest *pb.Manifest) {
	id, restores := j.restoring[manifest.Nonce]
	if !restores {
		j.depart(old, manifest)
	}
	for _, p := range manifest.Pins {
		if j.pinStates[p.Id].manifest == nil && !p.Written {
			j.pinStates[p.Id] = pinState{manifest, j.published(manifest), maps.Clone(j.gone.rows)}
		}
	}
	if !restores {
		return
	}
	snap := j.pinStates[id].manifest
	if snap == nil {
		j.fail("pin %s is restored, but no manifest has created it", id)
		return
	}
	_, rep, err := checkpoint.Restored(old, snap, checkpoint.PinOf(snap, id))
	if err != nil || !sameState(snap, manifest) {
		j.fail("the manifest of term %d does not have the state that pin %s has kept", manifest.Term, id)
		return
	}
	j.recordRestore(old, rep)
	j.gone.rows = maps.Clone(j.pinStates[id].gone)
	j.stats["restores"]++
	j.tracef("restored pin %s of epoch %d", id, snap.Epoch)
}

// sameState reports whether two manifests have the same positions, state and outputs.
func sameState(x, y *pb.Manifest) bool {
	return slices.EqualFunc(x.Sources, y.Sources, func(a, b *pb.Source) bool { return proto.Equal(a, b) }) &&
		slices.EqualFunc(x.Stages, y.Stages, func(a, b *pb.Stage) bool { return sameStage(x, y, a, b) }) &&
		slices.EqualFunc(x.Outputs, y.Outputs, func(a, b *pb.Output) bool {
			return a.Sink == b.Sink && a.Range == b.Range && a.Closed == b.Closed &&
				len(a.Sections) == len(b.Sections) && (!a.Closed || a.Number == b.Number)
		})
}

// published returns, for each sink, the rows of published outputs that manifest no longer lists.
func (j *job) published(manifest *pb.Manifest) map[string][]row {
	rows := map[string][]row{}
	listed := map[string]bool{}
	for _, o := range manifest.Outputs {
		listed[j.outputName(manifest.Run, &pb.OutputKey{Sink: o.Sink, Range: o.Range, Number: o.Number})] = true
	}
	valid := j.valid(manifest.Run)
	for _, name := range slices.Sorted(maps.Keys(valid)) {
		if !listed[name] {
			sink := strings.Split(name, "/")[1]
			rows[sink] = append(rows[sink], valid[name]...)
		}
	}
	if j.origin != nil && manifest.Run == j.run {
		for sink, earlier := range j.origin.out {
			rows[sink] = append(rows[sink], earlier...)
		}
	}
	return rows
}

func sameStage(ra, rb *pb.Manifest, a, b *pb.Stage) bool {
	return slices.EqualFunc(a.Partitions, b.Partitions, func(x, y *pb.Partition) bool {
		return x.Lo == y.Lo && checkpoint.SameWatermarks(x, y) && slices.EqualFunc(x.Refs, y.Refs,
			func(p, q *pb.Reference) bool {
				return ra.Objects[p.Object].Key == rb.Objects[q.Object].Key && p.Offset == q.Offset &&
					p.Length == q.Length
			})
	})
}

// recordRestore records the outputs that a restore has announced as repeated.
func (j *job) recordRestore(old *pb.Manifest, rep checkpoint.Repeated) {
	v := voided{run: rep.Run, above: rep.Above, upTo: old.Epoch + 1, listed: map[string]bool{}}
	for _, o := range rep.Open {
		v.listed[j.outputName(rep.Run, o)] = true
	}
	j.void = append(j.void, v)
}

// describe dumps the state of all processes for a failure message.
func (j *job) describe() string {
	if j.current == nil {
		return "nothing has been committed"
	}
	s := fmt.Sprintf("term %d, generation %d, epoch %d, ended %v, %d groups, %d outputs, %d old runs;", j.current.Term,
		j.current.Generation, j.current.Epoch, j.current.Ended, len(j.current.Groups), len(j.current.Outputs),
		len(j.current.OldRuns))
	for _, sp := range j.current.Sources[0].Splits {
		s += fmt.Sprintf(" %d", sp.Rows)
	}
	for _, k := range j.workers {
		s += fmt.Sprintf("; %s connected %v", k.name, k.conn != nil)
		if k.conn != nil {
			s += fmt.Sprintf(" as %s, %d messages to it and %d from it", k.conn.id, len(k.conn.toWork),
				len(k.conn.toCoord))
		}
		if k.g != nil {
			s += fmt.Sprintf(" group %d gen %d %v aligning %v uploading %v hold %v", k.g.id, k.g.manifest.Generation,
				k.g.pos, k.g.taking != nil, k.g.pending != nil, k.g.hold)
		}
	}
	for _, c := range j.coords {
		if !c.over() {
			s += fmt.Sprintf("; coordinator of term %d: %v", c.manifest.Term, c.m.Status(j.now).Why())
		}
	}
	return s
}

// leftovers returns the outputs of earlier runs that were published before the input of the current
// run ended.
func (j *job) leftovers() (names []string) {
	for name := range j.sinkFiles {
		if run, _, _ := strings.Cut(name, "/"); run != j.current.Run && run != "" && j.wrote[name] < j.endedAt {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// removeRuns deletes the published outputs of earlier runs.
func (j *job) removeRuns(runs []string) {
	for name := range j.sinkFiles {
		if run, _, _ := strings.Cut(name, "/"); slices.Contains(runs, run) {
			delete(j.sinkFiles, name)
		}
	}
}
