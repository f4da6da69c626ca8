package run

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/planner/upgrade"
	"github.com/sabot-stream/sabot/internal/worker/lane"
	"github.com/sabot-stream/sabot/internal/worker/pack"
	"github.com/sabot-stream/sabot/plan"
)

// prepare binds the job and returns the first manifest to commit for a new or resumed run. The
// manifest is nil if the job has already finished.
func (r *jobProcess) prepare(ctx context.Context, old *pb.Manifest) (*planner.Graph, *pb.Manifest, error) {
	if err := r.resolve(ctx, old); err != nil {
		return nil, nil, err
	}
	if err := cmp.Or(r.checkResnapshot(old), r.findReplay(ctx, old)); err != nil {
		return nil, nil, err
	}
	if old.GetRecovery() != nil && !r.opt.Fresh {
		r.opt.Resnapshot = resnapshotsOf(r.plan, old, r.opt.Resnapshot)
	}
	if err := r.findDamagedState(ctx, old); err != nil {
		return nil, nil, err
	}
	r.decision, r.inspected = nil, map[string]inspection{}
	graph, manifest, refused := r.prepareManifest(ctx, old)
	asked, allowed := r.decision, r.opt.AllowStateLoss
	if refused == nil || asked == nil || asked.Resnapshot == nil || r.opt.Drain {
		return graph, manifest, refused
	}
	// A rollout cannot pass a flag once, so take the snapshots that it needs if nothing is lost.
	r.opt.Resnapshot, r.opt.AllowStateLoss = asked.Resnapshot, false
	defer func() { r.opt.Resnapshot, r.opt.AllowStateLoss = nil, allowed }()
	graph, manifest, err := r.prepareManifest(ctx, old)
	if r.decision != asked && r.decision.Verdict() >= upgrade.Dropped {
		r.decision, err = asked, refused
	}
	return graph, manifest, err
}

func (r *jobProcess) prepareManifest(ctx context.Context, old *pb.Manifest) (*planner.Graph, *pb.Manifest, error) {
	run := r.opt.Clock.Random(4)
	continues := old != nil && !r.opt.Fresh
	resume := continues && !startsOver(old)
	if continues {
		run = old.Run
	}
	if resume {
		r.resumed = old
	}
	if !resume && r.opt.Drain {
		return nil, nil, sabot.WithKind(sabot.Invalid,
			fmt.Errorf("job %q has no checkpoint in bucket %s, so there is nothing to drain", r.plan.Job, r.opt.Bucket))
	}
	// Once a run has committed progress, its schemas and splits are fixed, so we pass them to the
	// sources. Otherwise the sources infer them again, and may show notices.
	env := connectors.Env{Job: r.plan.Job, Run: run, Log: r.opt.Log, Now: r.opt.Clock.Now}
	known := old
	if !resume || (!checkpoint.Begun(old) && old.FinishedUs == 0) {
		known, env.Notice = nil, r.opt.Notice
	}
	now, err := r.describe(ctx, env, known)
	if err != nil && (!resume || old.FinishedUs == 0 || r.mustReconcile(old)) {
		return nil, nil, err
	}
	if resume && old.FinishedUs != 0 && err != nil {
		return nil, nil, r.finishedWithoutInput(old, err)
	}
	schemas := schemasOf(now)
	if resume && old.FinishedUs != 0 && r.hasMore(old, now) {
		if old, err = reopened(old); err != nil {
			return nil, nil, err
		}
	}
	// If the input has changed, a run without progress is replaced by a new run. Any other run
	// keeps its schemas.
	if resume && old.FinishedUs == 0 {
		columns, err := changedColumnTypes(old, schemas)
		if err != nil {
			return nil, nil, err
		}
		mayStartOver := known == nil && r.standbyFingerprint == "" && !r.opt.Drain
		switch {
		case mayStartOver && (len(columns) > 0 || r.splitsChanged(old, now)):
			resume, run = false, r.opt.Clock.Random(4)
		case len(columns) > 0 && !r.redeclared(old, now):
			r.noticeKeptTypes(old, schemas)
		}
	}
	// A resumed run is bound to its committed schemas, since its state was built from them.
	if resume {
		if schemas, err = committedSchemas(old); err != nil {
			return nil, nil, err
		}
		for _, name := range r.opt.Resnapshot {
			schemas[name] = now[name].schema
		}
	}
	graph, err := planner.Bind(r.plan, schemas, r.opt.DisableRules...)
	if resume {
		graph, manifest, err := r.resume(ctx, env, old, graph, err, now)
		if err == nil && manifest != nil {
			err = r.compareSources(graph, manifest, now)
		}
		if err != nil || manifest == nil || r.deciding {
			return graph, manifest, err
		}
		if err := r.recheckSinks(ctx, env, graph, manifest); err != nil {
			return nil, nil, err
		}
		r.recordSinks(manifest)
		setComponents(manifest, r.plan)
		orderSplits(manifest, r.plan)
		r.resnapshot(manifest, now)
		r.restoreIdleness(manifest)
		err = r.discover(ctx, manifest, now)
		lane.FlowOf(graph).Reopen(manifest)
		return graph, manifest, err
	}
	if err != nil {
		return nil, nil, err
	}
	if err := r.checkSinks(ctx, env, graph, nil, nil); err != nil {
		return nil, nil, err
	}
	r.warnUnbounded(graph)
	manifest, err := r.freshManifest(old, graph, now, run)
	if err != nil {
		return nil, nil, err
	}
	if continues && startsOver(old) {
		r.startOver(manifest)
	}
	r.recordSinks(manifest)
	setComponents(manifest, r.plan)
	orderSplits(manifest, r.plan)
	return graph, manifest, nil
}

// resume returns the manifest that continues old. graph and bindErr are the result of binding the
// job to old's schemas.
func (r *jobProcess) resume(ctx context.Context, env connectors.Env, old *pb.Manifest, graph *planner.Graph,
	bindErr error, now map[string]sourceInfo) (*planner.Graph, *pb.Manifest, error) {
	moved := bindErr == nil && old.Cloned && old.FinishedUs == 0
	// After the end of input the graph can no longer change, but unpublished rows may still be
	// redirected.
	stillPublishing := old.Ended && old.FinishedUs == 0
	wasStandby := r.standbyFingerprint != ""
	redirected := bindErr == nil && stillPublishing && !wasStandby && !graph.Matches(old)
	if moved || redirected {
		schemas, err := committedSchemas(old)
		if err == nil {
			old, err = r.relocateSinks(old, graph, schemas)
		}
		if err != nil {
			return nil, nil, err
		}
	}
	if bindErr != nil || !graph.Matches(old) || r.newLookup || slices.ContainsFunc(r.plan.Nodes, r.rereads) ||
		r.redeclared(old, now) || len(r.damaged) > 0 {
		graph, manifest, err := r.upgradeJob(ctx, env, old, now)
		if err != nil && bindErr != nil && len(r.opt.Resnapshot) > 0 && r.job != nil && r.job.Deferred() {
			err = fmt.Errorf("%w\nIn SQL, a table keeps the columns of its first start, also for SELECT *. If it has "+
				"lost a column, list the remaining columns in the query, or start over with --fresh", err)
		}
		return graph, manifest, err
	}
	if added := r.addedColumns(old, schemasOf(now)); len(added) > 0 && old.FinishedUs == 0 {
		r.opt.Notice(fmt.Sprintf("The run keeps its original columns, without %s. "+
			"To read new columns from now on, name them "+
			"in an operator that selects columns. To read them from the beginning, start over with --fresh.",
			strings.Join(added, ", ")))
	}
	manifest, err := r.takeOver(old, graph, now)
	if err == nil && moved {
		err = r.checkSinks(ctx, env, graph, manifest, nil)
	}
	return graph, manifest, err
}

// finishedWithoutInput handles a finished job whose input is missing. If the job is unchanged, its
// result is still valid, and nil is returned. Otherwise the input path may be a typo, and the user
// must not mistake the old result for a new one.
func (r *jobProcess) finishedWithoutInput(old *pb.Manifest, missing error) error {
	was, err := committedPlan(old)
	if err != nil {
		return err
	}
	differs := plan.Diff(was, r.plan)
	if schemas, err := committedSchemas(old); err == nil { // binding completes a plan, as with the key of a view
		if graph, err := planner.Bind(r.plan, schemas, r.opt.DisableRules...); err == nil && graph.Matches(old) {
			differs = nil
		}
	}
	if fatal := (*connectors.Fatal)(nil); len(differs) == 0 && errors.As(missing, &fatal) {
		return missing // the input is not missing but unreadable
	}
	if len(differs) == 0 {
		return nil
	}
	return r.cannotResume(slices.Concat([]string{"the job has ended"}, differs, []string{missing.Error()}), undoHelp)
}

// freshManifest returns the first manifest of a new run.
func (r *jobProcess) freshManifest(old *pb.Manifest, graph *planner.Graph, now map[string]sourceInfo,
	run string) (*pb.Manifest, error) {
	plan, err := graph.Plan.Encode()
	if err != nil {
		return nil, err
	}
	s := checkpoint.Start{
		Job:         r.plan.Job,
		Run:         run,
		Plan:        plan,
		Fingerprint: graph.Fingerprint(),
		Now:         r.opt.Clock.Now(),
	}
	s.Sources = r.sources(now)
	if s.Tables, err = graph.Tables(); err != nil {
		return nil, err
	}
	for _, st := range graph.Stages {
		if st.Keyed() {
			out := checkpoint.NewStage(uint32(st.ID), r.partitions(), checkpoint.TargetEntries(r.opt.Lanes))
			s.Stages = append(s.Stages, out)
		}
	}
	return checkpoint.FreshManifest(old, s), nil
}

// partitions returns the number of partitions of a new stage.
func (r *jobProcess) partitions() int { return cmp.Or(r.opt.Partitions, defaultPartitions) }

// sources returns manifest entries for the plan's sources, at their start positions.
func (r *jobProcess) sources(now map[string]sourceInfo) (out []*pb.Source) {
	for _, n := range r.plan.Nodes {
		if n.Source == nil {
			continue
		}
		out = append(out, &pb.Source{
			Name:   n.Name,
			Schema: pack.EncodeSchema(now[n.Name].schema),
			Splits: storedSplits(now[n.Name].splits),
			Live:   r.live(n.Name),
		})
	}
	return out
}

// takeOver returns the manifest that continues old with an unchanged graph, or nil if the run has
// finished. It returns an Invalid error if the input or the partition count has changed.
func (r *jobProcess) takeOver(old *pb.Manifest, graph *planner.Graph, now map[string]sourceInfo) (*pb.Manifest, error) {
	// Collect all differences before returning an error, so that the user can fix them at once.
	differs := r.partitionMismatch(old)
	partitions := len(differs)
	for _, src := range r.sources(now) {
		if was := checkpoint.SourceOf(old, src.Name); was != nil && r.discoverer(src.Name) == nil {
			d, _ := upgrade.Splits(was, src)
			differs = append(differs, d...)
		}
	}
	if len(differs) > partitions {
		return nil, r.cannotResume(differs, inputHelp)
	}
	if len(differs) > 0 {
		return nil, r.cannotResume(differs, undoHelp)
	}
	if old.FinishedUs != 0 && !r.mustReconcile(old) {
		return nil, nil
	}
	// The new term fences the previous leader.
	manifest := checkpoint.TakeOver(old)
	manifest.FinishedUs = 0
	plan, err := graph.Plan.Encode()
	if err != nil {
		return nil, err
	}
	manifest.Plan = plan // the parts outside the fingerprint may have changed
	if rows := checkpoint.RowsRead(old); rows > 0 || old.Epoch > 0 {
		r.opt.Notice(fmt.Sprintf("Resuming job %q from checkpoint %d: %s read so far.", r.plan.Job, old.Epoch,
			plural(rows, "row")))
	}
	return manifest, nil
}

// relocateSinks returns old with this job's sink destinations. A clone may relocate any sink, other
// jobs only a relocatable one. If anything else differs, old is returned unchanged.
func (r *jobProcess) relocateSinks(old *pb.Manifest, graph *planner.Graph,
	schemas map[string]*arrow.Schema) (*pb.Manifest, error) {
	was, err := committedPlan(old)
	if err != nil {
		return nil, err
	}
	place := map[string]string{}
	for _, n := range was.Nodes {
		if n.Sink != nil {
			place[n.Name] = n.Sink.Identity
		}
	}
	// If the plan matches old once the committed destinations are substituted, nothing else has
	// changed.
	there := *r.plan
	there.Nodes = nil
	for _, n := range r.plan.Nodes {
		if n.Sink != nil && (old.Cloned || connectors.OfSink(n.Impl).Relocatable) {
			node, sink := *n, *n.Sink
			sink.Identity = place[n.Name]
			node.Sink, n = &sink, &node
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
	plan, err := graph.Plan.Encode()
	if err != nil {
		return nil, err
	}
	return checkpoint.Moved(old, plan, graph.Fingerprint()), nil
}

// cannotResume returns the error for a job that is incompatible with its checkpoint.
func (r *jobProcess) cannotResume(why []string, help string) error {
	err := fmt.Errorf("job %q cannot resume from its last checkpoint in bucket %s:\n  %s\n%s", r.plan.Job, r.opt.Bucket,
		strings.Join(why, "\n  "), help)
	if help == undoHelp || help == inputHelp || help == lossHelp {
		err = &startOverError{err}
	}
	return sabot.WithKind(sabot.Invalid, &refusal{err, why})
}

// partitionMismatch describes a conflict between --partitions and the manifest, if there is one.
func (r *jobProcess) partitionMismatch(old *pb.Manifest) []string {
	if r.opt.role == roleCoordinator {
		return nil // the job may have been rescaled since the flag was set
	}
	for _, st := range old.Stages {
		if n := checkpoint.CountOf(st); r.opt.Partitions != 0 && r.opt.Partitions != n {
			return []string{fmt.Sprintf("--partitions is %d, but the job has %d", r.opt.Partitions, n)}
		}
	}
	return nil
}

func committedPlan(manifest *pb.Manifest) (*plan.Plan, error) {
	var p plan.Plan
	if err := json.Unmarshal(manifest.Plan, &p); err != nil {
		return nil, sabot.WithKind(sabot.Corrupt, fmt.Errorf("decode the plan of the last checkpoint: %w", err))
	}
	return &p, nil
}

// committedSchemas returns the manifest's source schemas by source name.
func committedSchemas(manifest *pb.Manifest) (map[string]*arrow.Schema, error) {
	out := map[string]*arrow.Schema{}
	for _, s := range manifest.Sources {
		schema, err := pack.DecodeSchema(s.Schema)
		if err != nil {
			return nil, fmt.Errorf("source %q: %w", s.Name, err)
		}
		out[s.Name] = schema
	}
	return out, nil
}
