package sim

import (
	"context"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// audit checks a committed manifest for exactly-once processing: state and outputs must be exactly
// the result over the rows that the committed positions cover. No row may be in flight.
func (j *job) audit(old, manifest *pb.Manifest) {
	j.checkMonotonic(old, manifest)
	if j.violation != "" {
		return
	}
	a := auditor{j: j, manifest: manifest}
	read := j.covered(manifest)
	a.stage(1, read)
	a.stage(2, read)
	a.outputs(read)
	a.pins()
	a.inlineObjects(old)
	if j.logged {
		a.follow(read)
	}
	if j.edited {
		a.view(old, read)
	}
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
	if manifest.Generation < old.Generation || (manifest.Generation == old.Generation && manifest.Term != old.Term) {
		j.fail("generation %d of term %d follows generation %d of term %d", manifest.Generation, manifest.Term,
			old.Generation, old.Term)
	}
	if manifest.Run != old.Run || j.restoring[manifest.Nonce] != "" {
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
	b, err := checkpoint.GetRange(context.Background(), a.j.bucket, a.manifest.Objects[object], off, n)
	if err != nil {
		a.j.fail("dangling: CURRENT names %s: %v", key, err)
		return nil
	}
	return decode(b)
}

// stage compares the tables of a stage's partitions with the rows that were read.
func (a auditor) stage(stage uint32, read []row) {
	parts := stageParts(a.manifest, stage)
	for _, p := range parts {
		if !checkpoint.SameWatermarks(p, parts[0]) {
			a.j.fail("the partitions of stage %d have different watermarks: %d and %d", stage, watermarkOf(parts[0]),
				watermarkOf(p))
		}
		// Compare the rows that hash to this partition with the rows that its references expose.
		var mine []row
		for _, r := range read {
			if within(r.hash(stage), p.Lo, p.Hi) {
				mine = append(mine, r)
			}
		}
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

// outputs compares the rows of each sink, both published and listed in the manifest, with the rows
// that were read.
func (a auditor) outputs(read []row) {
	emitted, open := a.j.published(a.manifest), 0
	for _, o := range a.manifest.Outputs {
		var rows []row
		for _, s := range o.Sections {
			rows = append(rows, a.rows(s.Object, s.Offset, s.Length)...)
		}
		emitted[o.Sink] = append(emitted[o.Sink], rows...)
		if o.Sink == txnSink && o.Closed {
			a.transactions(o, rows)
		} else if o.Sink == txnSink {
			open++
		}
	}
	if open > 1 {
		a.j.fail("%d job-wide outputs are open", open)
	}
	a.compare(0, rawSink, emitted[rawSink], read)
	a.compare(3, outSink, a.windows(emitted[outSink], read), read)
	a.compare(3, txnSink, emitted[txnSink], read)
}

// checkQueues checks that a sink that is behind gets its checkpoints merged: an output closes behind
// an unpublished one only if a report has forced it to.
func (j *job) checkQueues(manifest *pb.Manifest, reports []*pb.Report) {
	for i, o := range manifest.Outputs {
		due, forced := false, manifest.Ended
		for _, r := range reports {
			for _, ro := range r.Outputs {
				if ro.Key.Sink == o.Sink && ro.Key.Range == o.Range && ro.Key.Number == o.Number {
					due, forced = due || ro.Due, forced || ro.Close
				}
			}
		}
		queued := slices.ContainsFunc(manifest.Outputs[:i], func(x *pb.Output) bool {
			return x.Closed && x.Sink == o.Sink && x.Range == o.Range
		})
		if o.Closed && due && !forced && queued {
			j.fail("output %s/%s/%d queues behind an unpublished output, although it has room",
				o.Sink, o.Range, o.Number)
		}
		if checkpoint.Merging(o) {
			j.stats["outputs merged"]++
		}
		if o.JobWide && o.Sink != txnSink {
			j.stats["outputs carried over a restart"]++
		}
	}
}

// transactions checks that a closed job-wide output has only whole source transactions.
func (a auditor) transactions(o *pb.Output, rows []row) {
	var counts [splitRows / transactionRows]int
	for _, r := range rows {
		if r.split() == changeLog {
			counts[r.index()/transactionRows]++
		}
	}
	if i := slices.IndexFunc(counts[:], func(n int) bool { return n%transactionRows != 0 }); i >= 0 {
		a.j.fail("job-wide output %d is closed with %d rows of transaction %d", o.Number, counts[i], i)
	}
}

// windows checks that each window fired exactly once, and only after the watermark reached its end.
// A window whose rows were all late need not fire. It returns out without the window markers.
func (a auditor) windows(out, read []row) (rows []row) {
	fired := map[row]int{}
	for _, r := range out {
		if r&markerBit == 0 {
			rows = append(rows, r)
		} else if fired[r]++; fired[r] > 1 {
			a.j.fail("window %x fires twice", r)
		}
	}
	watermark := minWatermark(stageParts(a.manifest, 2))
	for _, r := range read {
		switch w := r.window(); {
		case w.end > watermark && fired[w.fired()] > 0:
			a.j.fail("window %x fired before its end", w.fired())
		case w.end <= watermark && fired[w.fired()] == 0 && !a.j.mayBeLate(r):
			a.j.fail("window %x has not fired", w.fired())
		}
	}
	return rows
}

// pins checks that all pinned objects exist, and that the copies of pins are readable and complete.
func (a auditor) pins() {
	for _, p := range a.manifest.Pins {
		held := map[string]bool{}
		for _, i := range p.Objects {
			key := a.manifest.Objects[i].Key
			held[key] = true
			if !a.j.exists(key) {
				a.j.fail("dangling: pin %s names %s, which is missing", p.Id, key)
			}
		}
		if !p.Written || p.Kind == pb.PinKind_CLONE {
			continue
		}
		for _, key := range a.needs(p) {
			if !held[key] {
				a.j.fail("dangling: pin %s does not hold %s, which its copy needs", p.Id, key)
			}
		}
	}
}

// needs returns the objects that the copy of a pin references. Copies never change, so each is
// decoded once.
func (a auditor) needs(p *pb.Pin) []string {
	key := a.j.paths.Copy(p)
	if keys, ok := a.j.pinNeeds[key]; ok && a.j.exists(key) {
		return keys
	}
	c, err := checkpoint.Store{Bucket: a.j.bucket, Paths: a.j.paths}.ReadCopy(context.Background(), p)
	if err != nil {
		a.j.fail("dangling: copy of pin %s: %v", p.Id, err)
		return nil
	}
	var keys []string
	for _, r := range checkpoint.References(c) {
		if o := c.Objects[r.Object]; !checkpoint.IsInline(o) {
			keys = append(keys, o.Key)
		}
	}
	slices.Sort(keys)
	a.j.pinNeeds[key] = slices.Compact(keys)
	return a.j.pinNeeds[key]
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
	read := j.covered(j.current)
	j.complete(read)
	a.outputs(read)
	// Store.Sweep deletes concurrently, which the simulation does not allow.
	for _, key := range checkpoint.Collectable(j.current, j.orphans()) {
		if err := j.bucket.Delete(context.Background(), key); err != nil {
			j.fail("sweep: %v", err)
		}
	}
	left := slices.DeleteFunc(j.orphans(), func(k string) bool {
		if term, _, ok := j.paths.ParseDefinition(k); ok {
			return term > j.current.Term // left by a takeover that lost against the last commits
		}
		term, _, ok := j.paths.ParsePack(k)
		return j.invocations && ok && term > j.current.Term // left by a fenced invocation; the next term deletes them
	})
	if len(left) > 0 {
		j.fail("garbage is left: %q", left)
	}
}
