package sim

import (
	"context"
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// audit checks a committed manifest for exactly-once processing: state, exchanges and outputs must
// contain exactly the rows that the committed positions cover.
func (j *job) audit(old, manifest *pb.Manifest) {
	j.checkMonotonic(old, manifest)
	if j.violation != "" {
		return
	}
	a := auditor{j: j, manifest: manifest}
	read := j.covered(manifest)
	// Each row that was read is either in an exchange before a stage or in the state of that stage.
	// Rows still before stage 1 cannot have reached stage 2.
	a.compare(0, rawSink, a.emitted(rawSink), slices.Collect(maps.Keys(read)))
	for _, stage := range []uint32{1, 2} {
		inFlight := a.inFlight(stage)
		for r := range inFlight {
			if !read[r] {
				j.fail("row %d is in an exchange for stage %d, but was not read from its split", r, stage)
			}
			delete(read, r)
		}
		a.stage(stage, read, inFlight)
	}
	a.outputs(read)
	a.pins()
}

// checkMonotonic checks that terms, generations, positions and watermarks never decrease.
func (j *job) checkMonotonic(old, manifest *pb.Manifest) {
	if old == nil {
		return
	}
	if manifest.Term < old.Term || manifest.Epoch < old.Epoch || manifest.Floor < old.Floor {
		j.fail("the manifest went back: term %d, epoch %d, floor %d after %d, %d, %d", manifest.Term, manifest.Epoch,
			manifest.Floor, old.Term, old.Epoch, old.Floor)
	}
	for _, g := range old.Groups {
		if now := checkpoint.GroupOf(manifest, g.Id); now != nil && now.Generation < g.Generation {
			j.fail("generation of group %d went back from %d to %d", g.Id, g.Generation, now.Generation)
		}
	}
	if manifest.Run != old.Run || isRestart(manifest) {
		return
	}
	was := readOf(old)
	for s, n := range readOf(manifest) {
		if n < was[s] {
			j.fail("split %d went back from row %d to %d", s, was[s], n)
		}
	}
	for _, stage := range []uint32{1, 2} {
		if minWatermark(stageParts(manifest, stage)) < minWatermark(stageParts(old, stage)) {
			j.fail("the watermark of stage %d falls", stage)
		}
	}
}

// isRestart reports whether manifest is the first after a fresh start or a restore.
func isRestart(manifest *pb.Manifest) bool {
	return !slices.ContainsFunc(manifest.Groups, func(g *pb.Group) bool {
		return g.SnapshotId != "" || g.Since != manifest.Epoch ||
			g.Snapshot != manifest.Epoch
	})
}

func minWatermark(parts []*pb.Partition) int64 {
	watermark := forever
	for _, p := range parts {
		watermark = min(watermark, watermarkOf(p))
	}
	return watermark
}

type auditor struct {
	j        *job
	manifest *pb.Manifest
}

// rows reads the rows in a byte range of an object that the manifest references.
func (a auditor) rows(object uint32, off, n int64) []row {
	key := a.manifest.Objects[object].Key
	b, err := a.j.bucket.GetRange(context.Background(), key, off, n)
	if err != nil {
		a.j.fail("dangling: CURRENT names %s: %v", key, err)
		return nil
	}
	return decode(b)
}

// inFlight returns the rows in exchanges that the partitions of a stage have not read yet.
func (a auditor) inFlight(stage uint32) map[row]bool {
	out := map[row]bool{}
	for _, e := range a.manifest.Exchanges {
		if e.Stage != stage {
			continue
		}
		off := e.Offset
		for _, b := range e.Blocks {
			for _, r := range a.rows(e.Object, off, b.Length) {
				for _, p := range stageParts(a.manifest, stage) {
					if within(r.hash(stage), p.Lo, p.Hi) && !checkpoint.HasRead(p, e) {
						if out[r] {
							a.j.fail("row %d is in two exchanges for stage %d", r, stage)
						}
						out[r] = true
					}
				}
			}
			off += b.Length
		}
	}
	return out
}

// stage compares the tables of a stage's partitions with the rows that have reached the stage.
func (a auditor) stage(stage uint32, arrived, inFlight map[row]bool) {
	for _, p := range stageParts(a.manifest, stage) {
		for r := range inFlight {
			if within(r.hash(stage), p.Lo, p.Hi) && r.time() <= watermarkOf(p) && !a.j.mayBeLate(r) {
				a.j.fail("time runs backwards: row %d of time %d is in an exchange for stage %d, whose watermark is %d",
					r, r.time(), stage, watermarkOf(p))
			}
		}
		// Compare the rows that hash to this partition with the rows that its references expose.
		var mine []row
		for r := range arrived {
			if within(r.hash(stage), p.Lo, p.Hi) {
				mine = append(mine, r)
			}
		}
		slices.Sort(mine)
		got := map[string][]row{}
		for _, ref := range p.Refs {
			for _, r := range a.rows(ref.Object, ref.Offset, ref.Length) {
				if !within(r.hash(stage), ref.Lo, ref.Hi) {
					continue // outside the reference's bounds
				}
				got[ref.Table] = append(got[ref.Table], r)
				if ref.Table == "open" && (r.end() > ref.PeriodHi || r.end() <= ref.PeriodLo) {
					a.j.fail("row %d is in period [%d,%d)", r, ref.PeriodLo, ref.PeriodHi)
				}
			}
			if ref.Table == "open" && ref.PeriodHi <= watermarkOf(p) {
				a.j.fail("stage %d: period ending at %d outlives watermark %d", stage, ref.PeriodHi, watermarkOf(p))
			}
		}
		a.compare(stage, "all", got["all"], mine)
		a.checkOrder(stage, got["all"])
		if stage == 1 {
			a.compare(stage, "last", merged(got["last"], true), merged(mine, true))
		} else {
			open := slices.DeleteFunc(slices.Clone(mine), func(r row) bool { return r.end() <= watermarkOf(p) })
			a.compare(stage, "open", got["open"], open)
		}
	}
}

// checkOrder checks per-key ordering: rows that share a key in every stage must arrive in split
// order.
func (a auditor) checkOrder(stage uint32, rows []row) {
	last := map[[2]uint32]row{}
	for _, r := range rows {
		keys := [2]uint32{r.hash(1), r.hash(stage)}
		if was, ok := last[keys]; ok && r < was {
			a.j.fail("row %d has reached stage %d after row %d of the same key", r, stage, was)
		}
		last[keys] = r
	}
}

func (a auditor) compare(stage uint32, table string, got, want []row) {
	got, want = slices.Clone(got), slices.Clone(want)
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		a.j.fail("stage %d, table %s: rows %v, want %v", stage, table, got, want)
	}
}

// emitted returns the rows of a sink, both published and listed in the manifest.
func (a auditor) emitted(sink string) []row {
	rows := a.j.published(a.manifest)[sink]
	for _, o := range a.manifest.Outputs {
		for _, s := range o.Sections {
			if o.Sink == sink {
				rows = append(rows, a.rows(s.Object, s.Offset, s.Length)...)
			}
		}
	}
	return rows
}

// outputs compares the output of stage 2 with the rows that have passed it.
func (a auditor) outputs(arrived map[row]bool) {
	a.compare(3, outSink, a.windows(a.emitted(outSink), arrived), slices.Collect(maps.Keys(arrived)))
}

// windows checks that each window fired exactly once, and only after the watermark reached its end.
// A window whose rows were all late need not fire. It returns out without the window markers.
func (a auditor) windows(out []row, arrived map[row]bool) (rows []row) {
	fired := map[row]int{}
	for _, r := range out {
		if r&markerBit == 0 {
			rows = append(rows, r)
		} else if fired[r]++; fired[r] > 1 {
			a.j.fail("window %x fires twice", r)
		}
	}
	for _, p := range stageParts(a.manifest, 2) {
		for r := range arrived {
			if w := r.window(); within(w.hash, p.Lo, p.Hi) {
				switch n := fired[w.fired()]; {
				case w.end > watermarkOf(p) && n > 0:
					a.j.fail("window %x fired before its end", w.fired())
				case w.end <= watermarkOf(p) && n == 0 && !a.j.mayBeLate(r):
					a.j.fail("window %x has not fired", w.fired())
				}
			}
		}
	}
	return rows
}

// pins checks that all pinned objects exist, and that the copies of pins are readable and complete.
func (a auditor) pins() {
	s := checkpoint.Store{Bucket: a.j.bucket, Paths: a.j.paths}
	for _, p := range a.manifest.Pins {
		for _, i := range p.Objects {
			if _, _, err := a.j.bucket.Get(context.Background(), a.manifest.Objects[i].Key); err != nil {
				a.j.fail("dangling: pin %s names %s: %v", p.Id, a.manifest.Objects[i].Key, err)
			}
		}
		if !p.Written || p.Kind == pb.PinKind_CLONE {
			continue
		}
		c, err := s.ReadCopy(context.Background(), p)
		if err != nil {
			a.j.fail("dangling: copy of pin %s: %v", p.Id, err)
			continue
		}
		held := map[string]bool{}
		for _, i := range p.Objects {
			held[a.manifest.Objects[i].Key] = true
		}
		used := map[uint32]bool{}
		for _, r := range checkpoint.References(c) {
			used[r.Object] = true
		}
		for i := range used {
			if !held[c.Objects[i].Key] {
				a.j.fail("dangling: pin %s does not hold %s, which its copy needs", p.Id, c.Objects[i].Key)
			}
		}
	}
}

// final checks a finished job: all rows are in its outputs, and no garbage is left.
func (j *job) final() {
	if j.current == nil || j.current.FinishedUs == 0 {
		j.fail("stuck: %s", j.describe())
		return
	}
	if n := len(j.current.Outputs); n > 0 {
		j.fail("job %s has finished with %d unpublished outputs", j.id, n)
	}
	if left := j.leftovers(); len(left) > 0 {
		j.fail("outputs of earlier runs are left: %q", left)
	}
	a := auditor{j: j, manifest: j.current}
	arrived := j.covered(j.current)
	j.complete(arrived)
	a.compare(0, rawSink, a.emitted(rawSink), slices.Collect(maps.Keys(arrived)))
	a.outputs(arrived)
	if _, err := checkpoint.Sweep(context.Background(), faultyBucket{j.bucket, j}, j.current); err != nil {
		j.fail("sweep: %v", err)
	}
	s := checkpoint.Store{Bucket: faultyBucket{j.bucket, j}, Paths: j.paths}
	if _, err := s.SweepCopies(context.Background(), func() *pb.Manifest { return j.current }); err != nil {
		j.fail("sweep: %v", err)
	}
	left := slices.DeleteFunc(j.orphans(), func(k string) bool {
		term, _, ok := j.paths.ParsePack(k)
		return j.invocations && ok && term > j.current.Term // left by a fenced invocation; the next term deletes them
	})
	if len(left) > 0 {
		j.fail("garbage is left: %q", left)
	}
}
