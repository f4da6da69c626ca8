package run

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/internal/operators/evolve"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/planner/upgrade"
	"github.com/sabot-stream/sabot/internal/worker/pack"
	"github.com/sabot-stream/sabot/internal/worker/rewrite"
	"github.com/sabot-stream/sabot/plan"
)

// upgradeJob returns the manifest that continues old under a changed graph. If the change is
// incompatible, or drops state without --allow-state-loss, it returns an Invalid error with all
// reasons.
func (r *jobProcess) upgradeJob(ctx context.Context, env connectors.Env, old *pb.Manifest,
	now map[string]sourceInfo) (*planner.Graph, *pb.Manifest, error) {
	if err := r.checkStaleStandby(old); err != nil {
		return nil, nil, err
	}
	graph, d, err := r.planUpgrade(ctx, old, now)
	if err != nil {
		return nil, nil, err
	}
	r.upgraded, r.decision = old, &d
	// A drain must finish the old graph's state. Reject it before checkUpgrade, whose advice may be
	// to use --drain.
	if r.opt.Drain {
		all := changes(d, upgrade.Refused, upgrade.Drain, upgrade.Dropped, upgrade.Changed, upgrade.New, upgrade.Removed)
		return nil, nil, r.cannotResume(all, "Run the previous program with --drain: this program has a different graph")
	}
	if other := r.partitionMismatch(old); len(other) > 0 {
		return nil, nil, r.cannotResume(other, "Omit --partitions: the job keeps its partition count")
	}
	if err := r.checkUpgrade(d); err != nil {
		return nil, nil, err
	}
	fresh := map[string]bool{} // only new and changed sinks need a first check
	for _, i := range append(d.Of(upgrade.New), d.Of(upgrade.Changed)...) {
		fresh[i.Operator] = true
	}
	plan, err := graph.Plan.Encode()
	if err != nil {
		return nil, nil, err
	}
	manifest := d.Manifest(old, plan, graph.Fingerprint())
	if err := r.checkRebuilt(ctx, manifest); err != nil {
		return nil, nil, err
	}
	// Checking a sink may create or alter its destination, so it comes last, after a dry run of all.
	if err := r.checkSinks(dryrun.With(ctx, nil), env, graph, manifest, fresh); sabot.KindOf(err) == sabot.Invalid {
		return nil, nil, &refusal{err, []string{err.Error()}}
	}
	if err := r.checkWaiting(ctx, env, graph, manifest); err != nil {
		return nil, nil, err
	}
	if dryrun.Active(ctx) {
		return graph, manifest, nil
	}
	if err := rewrite.New(r.store, manifest).Upgrade(ctx, old, d); err != nil {
		return nil, nil, err
	}
	if err := r.checkSinks(ctx, env, graph, manifest, fresh); err != nil {
		return nil, nil, err
	}
	r.opt.Notice(fmt.Sprintf("Resuming job %q from checkpoint %d with a changed graph: %s read so far.",
		r.plan.Job, old.Epoch, plural(checkpoint.RowsRead(old), "row")))
	for _, text := range changes(d, upgrade.Changed, upgrade.New, upgrade.Removed, upgrade.Dropped) {
		r.opt.Notice("  " + text)
	}
	return graph, manifest, nil
}

// checkStaleStandby fails if the job was upgraded while this process was a standby, because its
// takeover would revert the upgrade.
func (r *jobProcess) checkStaleStandby(old *pb.Manifest) error {
	if r.standbyFingerprint == "" || r.standbyFingerprint == old.Fingerprint {
		return nil
	}
	was, err := committedPlan(old)
	if err != nil {
		return err
	}
	why := plan.Diff(was, r.plan)
	if len(why) == 0 {
		why = []string{"the columns or types of an operator differ"}
	}
	return r.cannotResume(why, "The job was changed while this process was a standby. "+
		"To deploy this program's graph, restart it")
}

// planUpgrade binds the job to the current source schemas and decides which state of old survives.
func (r *jobProcess) planUpgrade(ctx context.Context, old *pb.Manifest,
	now map[string]sourceInfo) (*planner.Graph, upgrade.Decision, error) {
	graph, err := planner.Bind(r.plan, schemasOf(now), r.opt.DisableRules...)
	if err != nil {
		return nil, upgrade.Decision{}, r.explainKeptColumns(err)
	}
	tables, err := graph.Tables()
	if err != nil {
		return nil, upgrade.Decision{}, err
	}
	// Package upgrade works on plain data, so collect the facts that it needs from the graph.
	job := upgrade.Job{
		Plan:       graph.Plan,
		Tables:     tables,
		Sources:    r.sources(now),
		Discovers:  map[string]bool{},
		Sinks:      map[string][]byte{},
		Partitions: r.partitions(),
		Described:  graph.Described(),
		Resnapshot: r.opt.Resnapshot,
		Damaged:    len(r.damaged) > 0,
		Nodes:      map[string]*operator.Node{},
		Lossy:      map[string]string{},
	}
	if job.Gaps, err = r.gaps(ctx, old, job.Sources); err != nil {
		return nil, upgrade.Decision{}, err
	}
	for _, src := range job.Sources {
		job.Discovers[src.Name] = r.discoverer(src.Name) != nil
	}
	for _, n := range graph.Nodes {
		job.Nodes[n.Spec.Name] = &n.Node
		if n.Spec.Publishes() {
			job.Sinks[n.Spec.Name] = pack.EncodeSchema(n.In[0].Columns)
		}
	}
	for _, st := range graph.Stages {
		if st.Keyed() {
			job.Stages = append(job.Stages, upstreamOf(graph, st))
		}
	}
	d, err := r.decide(ctx, old, job)
	return graph, d, err
}

// decide tries the conversions of a decision on the stored values, without writing. If a value does
// not fit its new type, it decides again without that operator's state.
func (r *jobProcess) decide(ctx context.Context, old *pb.Manifest, job upgrade.Job) (upgrade.Decision, error) {
	for {
		d, err := upgrade.Decide(old, job)
		if err != nil || d.Verdict() > upgrade.Dropped {
			return d, err
		}
		trial := rewrite.New(r.store, d.Manifest(old, nil, ""))
		trial.DryRun = true
		err = trial.Upgrade(ctx, old, d)
		loss, ok := errors.AsType[*evolve.LossError](err)
		if !ok || job.Lossy[loss.Operator] != "" {
			return d, err
		}
		job.Lossy[loss.Operator] = loss.Reason
	}
}

// refusal is the error of a job that cannot resume from its checkpoint.
type refusal struct {
	error
	reasons []string
}

func (e *refusal) Unwrap() error { return e.error }

// rehearse decides like a start from old, but changes nothing. If the job is unchanged, the decision
// is nil.
func (r *jobProcess) rehearse(ctx context.Context, old *pb.Manifest) (*upgrade.Decision, error) {
	trial := &jobProcess{opt: r.opt, job: r.job, plan: r.plan, bucket: r.bucket, paths: r.paths, store: r.store}
	trial.deciding, trial.opt.Notice = true, func(string) {}
	defer trial.shared.Close()
	_, _, err := trial.prepare(dryrun.With(ctx, nil), old)
	return trial.decision, err
}

// rehearsalTimeout bounds the time that checkBeforeLeading adds to a start.
const rehearsalTimeout = 30 * time.Second

// checkBeforeLeading fails if this process would refuse to resume the job. It runs before a takeover
// and before standing by, so that a bad version fails while the old one still leads.
func (r *jobProcess) checkBeforeLeading(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, rehearsalTimeout)
	defer cancel()
	old, _, err := r.store.Read(ctx)
	if err != nil || r.opt.Fresh {
		return nil // the start reports errors
	}
	d, err := r.rehearse(ctx, old)
	if _, refused := errors.AsType[*refusal](err); !refused || d == nil || d.Verdict() == upgrade.Drain {
		return nil // the leader may yet be drained
	}
	return r.explainFresh(ctx, old, err)
}

// upstreamOf returns the stages and sources that feed a keyed stage.
func upstreamOf(g *planner.Graph, st *planner.Stage) upgrade.Stage {
	out := upgrade.Stage{ID: uint32(st.ID), Inputs: len(st.Inputs)}
	for _, e := range st.Inputs {
		if e.From.Stage > 0 {
			out.From = append(out.From, uint32(e.From.Stage))
			out.Backfills = append(out.Backfills, g.BackfillsBefore(e.From)...)
			continue
		}
		// All sources share stage 0, so search breadth-first for the sources of this edge.
		todo := []*planner.Node{e.From}
		for len(todo) > 0 {
			n := todo[0]
			todo = todo[1:]
			if n.Spec.Source != nil && !slices.Contains(out.Sources, n.Spec.Name) {
				out.Sources = append(out.Sources, n.Spec.Name)
			}
			for _, in := range n.Spec.Inputs {
				todo = append(todo, g.Nodes[in])
			}
		}
	}
	return out
}

// Remedies for error messages. If a remedy ends with --fresh, explainFresh may append to it.
const (
	undoHelp  = "Undo the change to resume, use another --bucket and output folder, or start over with --fresh"
	inputHelp = "A job can only resume with its original input: restore the old files, " +
		"continue without them (on_loss: skip in a job file, sabot.SkipLost in Go), " +
		"or read the input as it is now by starting over with --fresh"
	drainHelp = "Run the previous program again with --drain, which finishes this work and reads nothing new; " +
		"for a cluster, use sabot stop --drain. Then start this program"
	lossHelp = "Undo the change to resume, accept the loss with --allow-state-loss " +
		"(to allow a rollback, first run sabot savepoint create NAME), or start over with --fresh"
)

// checkUpgrade fails if a change is incompatible, needs a drain first, or drops state without
// --allow-state-loss.
func (r *jobProcess) checkUpgrade(d upgrade.Decision) error {
	switch d.Verdict() {
	case upgrade.Refused:
		return r.cannotResume(changes(d, upgrade.Refused, upgrade.Drain, upgrade.Dropped), undoHelp)
	case upgrade.Drain:
		return r.cannotResume(changes(d, upgrade.Drain, upgrade.Dropped), drainHelp)
	case upgrade.Dropped:
		if !r.opt.AllowStateLoss {
			return r.cannotResume(changes(d, upgrade.Dropped), lossHelp)
		}
	}
	return nil
}

// changes describes the items of d that have one of the given outcomes.
func changes(d upgrade.Decision, of ...upgrade.Outcome) (lines []string) {
	for _, o := range of {
		for _, i := range upgrade.ByOperator(d.Items) {
			if i.Outcome == o {
				lines = append(lines, strings.TrimSuffix(i.String(), ": "))
			}
		}
	}
	return lines
}
