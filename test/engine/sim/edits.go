package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/plan"
)

// In histories of the kind Edited, stage 2 has a materialized view over the table "all" of stage 1. Edits
// give it new definitions, which a backfill builds while the sink "txn" waits.
const editedView = "v"

// definition numbers the queries of the view. Each has its own operator and table.
type definition int

// definitionOf returns the definition in a manifest's fingerprint.
func definitionOf(manifest *pb.Manifest) definition {
	n, _ := strconv.Atoi(manifest.Fingerprint) // 0 before the first edit
	return definition(n)
}

func (d definition) name() string       { return fmt.Sprint("view", int(d)) }
func (d definition) backfill() string   { return fmt.Sprint("backfill", int(d)) }
func (d definition) selects(r row) bool { return (int(r)+int(d))%5 != 0 }

func (d definition) table() *pb.Table {
	return &pb.Table{Name: d.name(), Operator: d.name(), Kind: checkpoint.ViewKind, Stage: 2}
}

func (d definition) records() []*pb.Result {
	return []*pb.Result{{Name: editedView, Operator: d.name()}}
}

// freshManifest returns the first manifest of a run. old may be nil.
func (j *job) freshManifest(old *pb.Manifest, parts int) *pb.Manifest {
	manifest := checkpoint.FreshManifest(old, j.freshStart(parts))
	if j.edited {
		manifest.Results = definition(0).records()
	}
	return manifest
}

// edit returns the manifest that gives the view a new definition, as package edit would.
func (j *job) edit(old *pb.Manifest) *pb.Manifest {
	j.edits++
	was, now, next := definitionOf(old), definition(j.edits), proto.CloneOf(old)
	build := &pb.Build{Results: []string{now.name(), txnSink}}
	if checkpoint.RowsRead(old) > 0 {
		build.Backfills = []*pb.Backfill{checkpoint.NewBackfill(now.backfill())}
	}
	if j.oneIn(4) { // the view must also wait for the source, as if it read that from the beginning
		build.Sources, j.awaited[now] = []string{"src"}, j.arrived
	}
	if checkpoint.Building(old, was.name()) {
		j.stats["edits during a build"]++
	}
	if j.rules[ReplaceUnbuilt] {
		next.Results = was.records()
	}
	view := &plan.Node{Name: was.name()}
	visible := checkpoint.LastRows(next, &plan.Plan{Nodes: []*plan.Node{view}}, view)
	if old.Transaction != nil {
		j.stats["edits inside a transaction"]++
	}
	for _, p := range stageParts(next, 2) {
		p.Refs = slices.DeleteFunc(p.Refs, func(r *pb.Reference) bool { return r.Table == was.name() })
	}
	switch {
	case j.rules[ShowUnbuilt]:
		build.Results = []string{txnSink}
	case j.rules[PublishUnbuilt]:
		build.Results = []string{now.name()}
	}
	return checkpoint.Changed(old, checkpoint.Change{
		Plan:        old.Plan,
		Fingerprint: strconv.Itoa(int(now)),
		Sources:     next.Sources,
		Stages:      next.Stages,
		Tables:      []*pb.Table{now.table()},
		Operators:   next.Operators,
		Outputs:     next.Outputs,
		Build:       build,
		Replaced:    map[string]*pb.HeldRows{now.name(): visible},
	})
}

// shownView is what a reader gets from a manifest.
type shownView struct {
	definition definition // the newest, which may still be building
	building   bool
	rows       []row
}

// view checks the edited view in a manifest that has just been committed, on top of old.
func (a auditor) view(old *pb.Manifest, read []row) {
	d, parent := definitionOf(a.manifest), a.parent(old)
	was, now := a.j.shown[parent], shownView{definition: d, building: checkpoint.Building(a.manifest, d.name())}
	a.checkBackfill(d, read)
	a.checkReleased(now)

	// Readers keep their rows during a build and inside a transaction. Any other commit shows them the
	// result of the newest definition over all rows.
	now.rows = was.rows
	if !now.building && a.manifest.Transaction == nil {
		now.rows = slices.DeleteFunc(slices.Clone(read), func(r row) bool { return !d.selects(r) })
	}
	a.compare(2, "that readers see", a.visibleRows(now), now.rows)
	a.j.shown[a.manifest] = now

	switch {
	case !was.building || was.definition != d: // no build continues
	case parent != old:
		a.j.stats["builds restored or cloned"]++
	case now.building:
		a.checkBuilding(old, d)
	default:
		a.checkSwap(d)
	}
}

// parent returns the manifest whose state the audited one continues, or nil at the start of a run.
func (a auditor) parent(old *pb.Manifest) *pb.Manifest {
	switch pin := a.j.restoring[a.manifest.Nonce]; {
	case pin != "":
		return a.j.pinStates[pin].manifest
	case old == nil && a.j.origin != nil:
		return a.j.origin.manifest
	case old.GetRun() != a.manifest.Run:
		return nil
	}
	return old
}

// visibleRows reads the view as package view does.
func (a auditor) visibleRows(v shownView) []row {
	held := checkpoint.RecordOf(a.manifest, v.definition.name()).GetRows()
	if held == nil && !v.building {
		return a.tableRows(stageParts(a.manifest, 2), v.definition.name())
	}
	if held.GetStage() == nil {
		a.j.fail("the view cannot be read, although it could be before the edit")
	}
	table := cmp.Or(held.GetEarlier().GetTable(), v.definition.table())
	return a.tableRows(held.GetStage().GetPartitions(), table.Name)
}

func (a auditor) tableRows(parts []*pb.Partition, table string) (rows []row) {
	for _, p := range parts {
		for _, ref := range p.Refs {
			if ref.Table == table {
				outside := func(r row) bool { return !within(r.hash(2), ref.Lo, ref.Hi) }
				rows = append(rows, slices.DeleteFunc(a.rows(ref.Object, ref.Offset, ref.Length), outside)...)
			}
		}
	}
	return rows
}

// checkBackfill checks that the newest table has the rows of exactly the keys that have been replayed, so
// that a build can resume from any commit.
func (a auditor) checkBackfill(d definition, read []row) {
	left := checkpoint.BackfillOf(a.manifest, d.backfill()).GetRanges()
	want := slices.DeleteFunc(slices.Clone(read), func(r row) bool {
		awaits := slices.ContainsFunc(left, func(x *pb.HashRange) bool { return within(r.key(), x.Lo, x.Hi) })
		return awaits || !d.selects(r)
	})
	a.compare(2, d.name(), a.tableRows(stageParts(a.manifest, 2), d.name()), want)
}

// checkReleased checks that the manifest lists no object that only an earlier definition needs, unless
// readers still see its rows. The coordinator must then delete the object; see garbage.
func (a auditor) checkReleased(v shownView) {
	stages, needed := slices.Clone(a.manifest.Stages), map[uint32]bool{}
	held := checkpoint.RecordOf(a.manifest, v.definition.name()).GetRows().GetStage()
	if held != nil && (v.building || a.manifest.Transaction != nil) {
		stages = append(stages, held)
	}
	for _, r := range checkpoint.References(&pb.Manifest{Stages: stages}) {
		needed[r.Object] = true
	}
	for s := range checkpoint.Sections(a.manifest) {
		needed[s.Object] = true
	}
	for _, p := range a.manifest.Pins {
		for _, i := range p.Objects {
			needed[i] = true
		}
	}
	for i, o := range a.manifest.Objects {
		if !needed[uint32(i)] {
			a.j.fail("garbage is kept: the manifest lists %s, which no reader needs", o.Key)
		}
	}
}

// checkBuilding checks a commit in the middle of a build: it loses no progress, and publishes nothing.
func (a auditor) checkBuilding(old *pb.Manifest, d definition) {
	before, _ := checkpoint.BuildProgress(&pb.Manifest{Build: old.Build}, d.name())
	after, _ := checkpoint.BuildProgress(&pb.Manifest{Build: a.manifest.Build}, d.name())
	if after < before {
		a.j.fail("the build of %s goes back from %v to %v", d.name(), before, after)
	}
	if partway := before > 0 && before < 1; partway && a.manifest.Term != old.Term {
		a.j.stats["builds resumed by another coordinator"]++
	} else if partway && len(stageParts(a.manifest, 1)) != len(stageParts(old, 1)) {
		a.j.stats["builds resumed with other partitions"]++
	}
	if after == 1 && a.manifest.Transaction != nil {
		a.j.stats["swaps that wait for a transaction"]++
	}
	for _, o := range a.manifest.Outputs {
		wasClosed := slices.ContainsFunc(old.Outputs, func(x *pb.Output) bool {
			return x.Closed && x.Sink == o.Sink && x.Number == o.Number
		})
		if o.Sink == txnSink && o.Closed && !wasClosed {
			a.j.fail("output %d of the sink closes before the view is swapped", o.Number)
		}
	}
}

// checkSwap checks the commit that ends a build.
func (a auditor) checkSwap(d definition) {
	a.j.stats["swaps"]++
	if checkpoint.Building(a.manifest, txnSink) {
		a.j.fail("the view is swapped, but the sink still waits")
	}
	arrived, waits := a.j.awaited[d]
	if !waits {
		return
	}
	a.j.stats["swaps after a source has caught up"]++
	for s, rows := range readOf(a.manifest) {
		if rows < arrived[s].rows {
			a.j.fail("the view is swapped while a split lacks %d rows from before the edit", arrived[s].rows-rows)
		}
	}
}

// mutateSwap applies the mutations of the swap to a manifest that has just taken a checkpoint. before is
// a copy from before that.
func (j *job) mutateSwap(before, manifest *pb.Manifest) {
	b, swapped := manifest.Build, before.Build != nil && manifest.Build == nil
	switch {
	case j.rules[SwapPartial] && b != nil && len(b.Backfills)+len(b.Sources) == 0,
		j.rules[SwapUnreplayed] && b != nil && manifest.Transaction == nil && len(b.Sources) == 0:
		manifest.Build = nil
		manifest.Results = definitionOf(manifest).records()
		checkpoint.DropUnreferenced(manifest)
	case j.rules[SwapInSteps] && swapped && before.Results[0].Rows != nil:
		manifest.Build = &pb.Build{Results: before.Build.Results}
	case j.rules[KeepReplaced] && swapped:
		for _, key := range replacedOnly(before) {
			manifest.Objects = append(manifest.Objects, &pb.Object{Key: key, Size: 1})
		}
	}
}

// replacedOnly returns the objects that only the rows of replaced views reference.
func replacedOnly(manifest *pb.Manifest) []string {
	c := proto.CloneOf(manifest)
	c.Results = nil
	checkpoint.DropUnreferenced(c)
	return checkpoint.Collectable(c, checkpoint.Garbage(manifest, c))
}
