package sim

import (
	"fmt"
	"maps"
	"slices"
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
		var number uint64
		if _, err := fmt.Sscanf(rest[strings.LastIndexByte(rest, '/')+1:], "%d", &number); err != nil {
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
		return v.run == run && (number > v.above && number < v.upTo || slices.Contains(v.snapshots, number) ||
			v.listed[name])
	})
}

// history records the manifests that create pins. If manifest restores one of them, it also records
// which published outputs will be repeated.
func (j *job) history(old, manifest *pb.Manifest) {
	// A restore starts all groups again in the next term, above the old epoch.
	restores := old != nil && isRestart(manifest) && manifest.Epoch > old.Epoch && manifest.Term == old.Term+1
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
	// Find the pin that the manifest was restored from.
	for _, id := range slices.Sorted(maps.Keys(j.pinStates)) {
		snap := j.pinStates[id].manifest
		if pin := checkpoint.PinOf(old, id); pin == nil || pin.Abandoned {
			continue
		}
		if !slices.EqualFunc(snap.Sources, manifest.Sources, func(a, b *pb.Source) bool { return proto.Equal(a, b) }) ||
			!slices.EqualFunc(snap.Stages, manifest.Stages,
				func(a, b *pb.Stage) bool { return sameStage(snap, manifest, a, b) }) ||
			!slices.EqualFunc(snap.Outputs, manifest.Outputs, func(a, b *pb.Output) bool {
				return a.Sink == b.Sink && a.Range == b.Range && a.Closed == b.Closed &&
					len(a.Sections) == len(b.Sections) && (!a.Closed || a.Number == b.Number)
			}) {
			continue
		}
		_, rep, err := checkpoint.Restored(old, snap, checkpoint.PinOf(snap, id))
		if err != nil {
			continue // the pin belongs to an earlier run
		}
		j.recordRestore(old, rep)
		j.gone.rows = maps.Clone(j.pinStates[id].gone)
		j.stats["restores"]++
		j.tracef("restored pin %s of epoch %d", id, snap.Epoch)
		return
	}
	j.fail("a manifest of term %d starts from a state that no pin has kept", manifest.Term)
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
	v := voided{run: rep.Run, above: rep.Above, snapshots: rep.Snapshots, upTo: old.Epoch + 1,
		listed: map[string]bool{}}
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
	s := fmt.Sprintf("term %d, epoch %d, ended %v, %d outputs, %d exchanges, %d old runs;", j.current.Term,
		j.current.Epoch, j.current.Ended, len(j.current.Outputs),
		len(j.current.Exchanges), len(j.current.OldRuns))
	for _, sp := range j.current.Sources[0].Splits {
		s += fmt.Sprintf(" %d", sp.Rows)
	}
	for _, g := range j.current.Groups {
		s += fmt.Sprintf("; group %d gen %d snapshot %d ended %v", g.Id, g.Generation, g.Snapshot, g.Ended)
	}
	for _, k := range j.workers {
		s += fmt.Sprintf("; %s connected %v", k.name, k.conn != nil)
		if k.conn != nil {
			s += fmt.Sprintf(" as %s, %d messages to it and %d from it", k.conn.id, len(k.conn.toWork),
				len(k.conn.toCoord))
		}
		if k.g != nil {
			_, generation := k.g.ledger.Fence()
			s += fmt.Sprintf(" group %d gen %d %v snapshotting %v hold %v", k.g.id, generation, k.g.pos,
				k.g.snapshotting(), k.g.hold)
		}
	}
	for _, c := range j.coords {
		if !c.over() {
			s += fmt.Sprintf("; coordinator of term %d", c.m.Status(j.now).Manifest.Term)
			for _, x := range c.m.Status(j.now).Workers {
				s += fmt.Sprintf(" %s as %s has %v group %d open %d leaving %v progress %v", x.Name, x.ID, x.Has,
					x.Group, x.Open, x.Leaving, x.Progress)
			}
			s += fmt.Sprint(c.m.Status(j.now).Why())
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
