package startup

import (
	"cmp"
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/edit"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/rows/schemacodec"
)

// resume continues old, with the same graph or a changed one.
func (a *analysis) resume(old *pb.Manifest) error {
	schemas, err := a.committedSchemas(old)
	if err != nil {
		return err
	}
	graph, bindErr := a.bind(schemas)
	moved := bindErr == nil && old.Cloned && old.FinishedUs == 0
	// After the end of input the graph can no longer change, but unpublished rows may still be
	// redirected.
	stillPublishing := old.Ended && old.FinishedUs == 0
	redirected := bindErr == nil && stillPublishing && !a.intent.wasStandby() && !graph.Matches(old)
	if moved || redirected {
		if old, err = relocateSinks(old, a.stored, a.Plan, graph, schemas); err != nil {
			return err
		}
	}

	if bindErr != nil || !graph.Matches(old) || a.needsEdit(old) {
		err = a.edit(old, bindErr == nil && a.isWrittenAsBefore(graph))
	} else {
		a.noticeAddedColumns(old)
		err = a.takeOver(old, graph)
	}
	if moved && a.Mode != Edit {
		a.then(CheckSinks)
	}
	if err != nil || a.Mode == Finished {
		return err
	}
	return a.continueInput()
}

// committedSchemas returns the columns to which a resumed run is bound, since its state was built from them. A
// source that is new or read again has its current columns.
func (a *analysis) committedSchemas(old *pb.Manifest) (map[string]*arrow.Schema, error) {
	committed, err := CommittedSchemas(old)
	if err != nil {
		return nil, err
	}
	schemas := a.input.described()
	for name := range schemas {
		if committed[name] != nil && !slices.Contains(a.intent.Resnapshot, name) {
			schemas[name] = committed[name]
		}
	}
	return a.input.withDormant(schemas), nil
}

// isWrittenAsBefore reports whether the program's graph is the one that the last start has merged.
func (a *analysis) isWrittenAsBefore(graph *planner.Graph) bool {
	return hasProgress(a.resumed) && a.stored.Written == graph.Fingerprint()
}

// needsEdit reports whether state must be built again even if the graph is the same.
func (a *analysis) needsEdit(old *pb.Manifest) bool {
	rereads := slices.ContainsFunc(a.input.Sources, func(s Source) bool { return a.intent.rereads(s.Node) })
	return a.input.NewLookup || rereads || a.redeclared(old) || a.isDamaged()
}

// continueInput brings the sources of a resumed manifest up to date.
func (a *analysis) continueInput() error {
	if err := a.compareSources(); err != nil {
		return err
	}
	if !a.intent.wasStandby() { // at a failover, the sinks were just in use
		a.then(RecheckSinks)
	}
	a.recordOmittedColumns()
	a.warnOfSwappedNames()
	a.warnOfUTC()
	setComponents(a.Manifest, a.Plan)
	orderSplits(a.Manifest, a.Plan)
	a.resnapshot()
	a.repairRows()
	RestoreIdleness(a.Manifest, a.Plan, a.intent.UntilIdle, a.facts.Now)
	a.then(DiscoverSplits)
	return nil
}

// takeOver continues old with an unchanged graph, unless the run has finished. It returns an Invalid
// error if the input or the partition count has changed.
func (a *analysis) takeOver(old *pb.Manifest, graph *planner.Graph) (err error) {
	// Collect all differences before returning an error, so that the user can fix them at once.
	differs := a.intent.partitionMismatch(old)
	partitions := len(differs)
	for _, src := range a.input.entries(a.intent) {
		if was := checkpoint.SourceOf(old, src.Name); was != nil && !a.input.discovers(src.Name) {
			d, _ := edit.Splits(was, src)
			differs = append(differs, d...)
		}
	}
	if len(differs) > partitions {
		return a.facts.cannotResume(differs, inputHelp)
	}
	if len(differs) > 0 {
		return a.facts.cannotResume(differs, UndoHelp)
	}
	if old.FinishedUs != 0 && !mustReconcile(a.Plan, old) {
		a.Mode = Finished
		return nil
	}
	// The new term fences the previous leader.
	manifest := checkpoint.TakeOver(old)
	manifest.FinishedUs = 0
	// The parts outside the fingerprint may have changed.
	if manifest.Plan, err = checkpoint.EncodePlan(graph.Plan); err != nil {
		return err
	}
	if rows := checkpoint.RowsRead(old); rows > 0 || old.Epoch > 0 {
		a.notice("Resuming job %q from checkpoint %d: %s read so far.", a.Plan.Job, old.Epoch, plural(rows, "row"))
	}
	a.Mode, a.Graph, a.Manifest = Resume, graph, manifest
	return nil
}

// finishedWithoutInput handles a finished job whose input is missing. If the job is unchanged, its
// result is still valid. Otherwise the input path may be a typo, and the user must not mistake
// the old result for a new one.
func (a *analysis) finishedWithoutInput(old *pb.Manifest, missing error) error {
	was := a.stored
	differs := plan.Diff(was, a.Plan)
	if schemas, err := CommittedSchemas(old); err == nil { // binding completes a plan, as with the key of a view
		for _, n := range a.input.Dormant {
			twin := was.Nodes[slices.IndexFunc(was.Nodes, n.IsTwinOf)]
			schemas[n.Name] = cmp.Or(recordedColumns(a.Plan, n), schemas[twin.Name])
		}
		if graph, err := a.bind(schemas); err == nil && (graph.Matches(old) || a.isWrittenAsBefore(graph)) {
			differs = nil
		}
	}
	if fatal := (*connectors.Fatal)(nil); len(differs) == 0 && errors.As(missing, &fatal) {
		return missing // the input is not missing but unreadable
	}
	if len(differs) == 0 {
		a.Mode = Finished
		return nil
	}
	return a.facts.cannotResume(slices.Concat([]string{"the job has ended"}, differs, []string{missing.Error()}), UndoHelp)
}

// relocateSinks returns old with this job's sink destinations. A clone may relocate any sink, other
// jobs only a relocatable one. If anything else differs, old is returned unchanged. was is its plan.
func relocateSinks(old *pb.Manifest, was, p *plan.Plan, graph *planner.Graph,
	schemas map[string]*arrow.Schema) (*pb.Manifest, error) {
	place := map[string]string{}
	for _, n := range was.Nodes {
		if n.Sink != nil {
			place[n.Name] = n.Sink.Identity
		}
	}
	// If the plan matches old once the committed destinations are substituted, nothing else has
	// changed.
	there := *p
	there.Nodes = nil
	for _, n := range p.Nodes {
		if n.Sink != nil && (old.Cloned || connectors.OfSink(n.Impl).Relocatable) {
			moved, sink := *n, *n.Sink
			sink.Identity = place[n.Name]
			moved.Sink, n = &sink, &moved
		}
		there.Nodes = append(there.Nodes, n)
	}
	before, err := planner.Bind(&there, schemas)
	if err != nil {
		return nil, err
	}
	if !before.Matches(old) {
		return old, nil // the caller reports the differences
	}
	encoded, err := graph.Plan.Encode()
	if err != nil {
		return nil, err
	}
	return checkpoint.Moved(old, encoded, graph.Fingerprint()), nil
}

// resnapshot positions each source that is read again at a new table snapshot, with the table's
// current schema. The request is part of the manifest, so it survives a crash.
func (a *analysis) resnapshot() {
	for _, name := range a.intent.Resnapshot {
		impl, ok := connectors.AsCapture(a.Plan.Node(name).Impl)
		if !ok {
			continue // the edit has rewound it
		}
		source := checkpoint.SourceOf(a.Manifest, name)
		source.Schema = schemacodec.Encode(a.input.source(name).Schema)
		split := source.Splits[0]
		if split.Position == "" { // the first snapshot has yet to begin
			continue
		}
		split.Position = string(connectors.DistrustRows(impl, connectors.Position(split.Position)))
		if c := impl.Capabilities().Capture; c.ChangesOnly || c.InsertsOnly {
			a.thenNotice("Source %q continues with its table as it is now. "+
				"Changes missing from the log are skipped.", a.Plan.QualifiedNameOf(name))
		} else {
			a.thenNotice("Taking a new snapshot of source %q.", a.Plan.QualifiedNameOf(name))
			a.Manifest.Copying = checkpoint.WithCopy(a.Manifest.Copying, name)
		}
	}
}
