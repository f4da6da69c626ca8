package startup

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/arrow/schemacodec"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/planner/upgrade"
)

// upgrade continues old under a changed graph. If the change is incompatible, or drops state without
// --allow-state-loss, it returns an Invalid error with all reasons.
func (a *attempt) upgrade(old *pb.Manifest) error {
	if err := a.checkStaleStandby(old); err != nil {
		return err
	}
	graph, err := a.bind(a.input.Schemas())
	if err != nil {
		return explainKeptColumns(a.Plan, err)
	}
	d, err := a.compareState(old, graph)
	if err != nil {
		return err
	}
	a.upgraded, a.Change = old, &d
	// A drain must finish the old graph's state. Reject it before checkUpgrade, whose advice may be
	// to use --drain.
	if a.flags.Drain {
		all := changes(d, upgrade.Refused, upgrade.Drain, upgrade.Dropped, upgrade.Changed, upgrade.New, upgrade.Removed)
		return a.facts.cannotResume(all, "Run the previous program with --drain: this program has a different graph")
	}
	if other := a.flags.partitionMismatch(old); len(other) > 0 {
		return a.facts.cannotResume(other, "Omit --partitions: the job keeps its partition count")
	}
	if err := a.checkUpgrade(d); err != nil {
		return err
	}
	encoded, err := graph.Plan.Encode()
	if err != nil {
		return err
	}
	a.Course, a.Graph, a.Manifest = Upgrade, graph, d.Manifest(old, encoded, graph.Fingerprint())
	if a.isDamaged() && !a.input.Rebuilds {
		return need{verifyRebuild{a.input, a.Manifest}}
	}

	convert := Action{Kind: ConvertState, Changed: map[string]bool{}}
	for _, i := range append(d.Of(upgrade.New), d.Of(upgrade.Changed)...) {
		convert.Changed[i.Operator] = true // only new and changed sinks need a first check
	}
	if err := a.checkSinkTrial(convert.Changed); err != nil {
		return err
	}
	convert.Notices = []string{fmt.Sprintf("Resuming job %q from checkpoint %d with a changed graph: %s read so far.",
		a.Plan.Job, old.Epoch, plural(checkpoint.RowsRead(old), "row"))}
	for _, text := range changes(d, upgrade.Kept, upgrade.Changed, upgrade.New, upgrade.Removed, upgrade.Dropped) {
		convert.Notices = append(convert.Notices, "  "+text)
	}
	a.Actions = append(a.Actions, convert)
	return nil
}

// checkSinkTrial fails if a sink would reject its rows. The real check may create or alter a
// destination, so a dry run of all sinks precedes it.
func (a *attempt) checkSinkTrial(changed map[string]bool) error {
	switch trial := a.input.Sinks; {
	case trial == nil:
		return need{trySinks{a.basis, a.Graph, a.Manifest, changed}}
	case trial.Rejection != nil:
		return &ResumeError{Reasons: []string{trial.Rejection.Error()}, err: trial.Rejection}
	case trial.Undrained != nil:
		a.Change.Items = append(a.Change.Items, *trial.Undrained)
		return a.checkUpgrade(*a.Change)
	}
	return nil
}

// checkStaleStandby fails if the job was upgraded while this process was a standby, because its
// takeover would revert the upgrade.
func (a *attempt) checkStaleStandby(old *pb.Manifest) error {
	if !a.flags.wasStandby() || a.flags.StandbyOf == old.Fingerprint {
		return nil
	}
	was, err := CommittedPlan(old)
	if err != nil {
		return err
	}
	replans := len(a.Plan.Mirrors) > 0 || checkpoint.HasFailedResults(old)
	if replans && was.Program == a.Plan.Program { // the leader has changed the plan on its own
		return nil
	}
	why := plan.Diff(was, a.Plan)
	if len(why) == 0 {
		why = []string{"the columns or types of an operator differ"}
	}
	return a.facts.cannotResume(why, "The job was changed while this process was a standby. "+
		"To deploy this program's graph, restart it")
}

// compareState decides which state of old survives under a graph. The conversions must have been tried
// on the stored values: if a value does not fit its new type, its operator cannot keep its state.
func (a *attempt) compareState(old *pb.Manifest, graph *planner.Graph) (upgrade.Decision, error) {
	job, err := a.upgradeJob(graph)
	if err != nil {
		return upgrade.Decision{}, err
	}
	if job.SetAside, err = setAside(a.flags, old); err != nil {
		return upgrade.Decision{}, err
	}
	if job.Gaps == nil {
		return upgrade.Decision{}, need{findGaps{a.input, a.flags, old, job.Sources}}
	}
	d, err := upgrade.Decide(old, job)
	if err != nil || d.Verdict() > upgrade.Dropped {
		return d, err
	}
	if converts := len(d.Rewrites)+len(d.Backfills) > 0; converts && !a.input.Converts {
		return d, need{tryConversion{a.input, old, d}}
	}
	for _, sink := range d.Replaced() {
		found, isAudited := a.input.Audits[sink.Name]
		if !isAudited {
			return d, need{auditSink{a.input, old, sink}}
		}
		if found != nil {
			d.DropForeignRows(sink, found)
		}
	}
	return d, nil
}

// upgradeJob describes a graph to package upgrade, which works on plain data.
func (a *attempt) upgradeJob(graph *planner.Graph) (upgrade.Job, error) {
	tables, err := graph.Tables()
	if err != nil {
		return upgrade.Job{}, err
	}
	job := upgrade.Job{
		Plan:       graph.Plan,
		Tables:     tables,
		Sources:    a.input.entries(a.flags),
		Discovers:  map[string]bool{},
		Sinks:      map[string][]byte{},
		Partitions: a.flags.partitions(),
		Resnapshot: a.flags.Resnapshot,
		Damaged:    a.isDamaged(),
		Nodes:      map[string]*operator.Node{},
		Gaps:       a.input.Gaps,
		Lossy:      a.input.Lossy,
	}
	for _, src := range job.Sources {
		job.Discovers[src.Name] = a.input.discovers(src.Name)
	}
	for _, n := range graph.Nodes {
		job.Nodes[n.Spec.Name] = &n.Node
		if n.Spec.Publishes() {
			job.Sinks[n.Spec.Name] = schemacodec.Encode(n.In[0].Columns)
		}
	}
	for _, st := range graph.Stages {
		if st.Keyed() {
			job.Stages = append(job.Stages, upstreamOf(graph, st))
		}
	}
	return job, nil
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

// checkUpgrade fails if a change is incompatible, needs a drain first, or drops state without
// --allow-state-loss.
func (a *attempt) checkUpgrade(d upgrade.Decision) error {
	switch d.Verdict() {
	case upgrade.Refused:
		return a.facts.cannotResume(changes(d, upgrade.Refused, upgrade.Drain, upgrade.Dropped), UndoHelp)
	case upgrade.Drain:
		return a.facts.cannotResume(changes(d, upgrade.Drain, upgrade.Dropped), DrainHelp)
	case upgrade.Dropped:
		isAllowed := a.flags.AllowStateLoss || (a.mayDropForeignRows && d.DropsOnlyForeignRows())
		if !isAllowed {
			return a.facts.cannotResume(changes(d, upgrade.Dropped), LossHelp)
		}
	}
	return nil
}

// changes describes the items of d that have one of the given outcomes. It omits those that only say Kept.
func changes(d upgrade.Decision, of ...upgrade.Outcome) (lines []string) {
	items := d.Summary()
	for _, o := range of {
		for _, i := range items {
			if i.Outcome == o && (o != upgrade.Kept || i.Reason != "") {
				lines = append(lines, strings.TrimSuffix(i.String(), ": "))
			}
		}
	}
	return lines
}
