package startup

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/edit"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// edit continues old under a plan that differs from the stored one. If the edit is impossible, or drops state
// without --allow-state-loss, it returns an Invalid error with all reasons.
func (a *analysis) edit(old *pb.Manifest, isWrittenAsBefore bool) error {
	d, err := a.decideEdit(old, isWrittenAsBefore)
	if err != nil {
		return err
	}
	if d.Builds && old.FinishedUs != 0 {
		old = reopened(old, a.stored)
		if d, err = a.decideEdit(old, isWrittenAsBefore); err != nil {
			return err
		}
	}
	if d.IsUnchanged && !a.needsEdit(old) { // an earlier edit has made the stored plan differ from the program
		a.noticeAddedColumns(old)
		a.adopt(d.Graph.Plan)
		return a.takeOver(old, d.Graph)
	}
	if err := a.checkStaleStandby(old); err != nil {
		return err
	}
	a.adopt(d.Graph.Plan)
	d.Items = a.explainUnbound(d.Items)
	a.edited, a.Change = a.stored, &d
	// A drain must finish the old graph's state. Reject it before checkEdit, whose advice may be
	// to use --drain.
	if a.intent.Drain {
		all := changes(d, edit.Refused, edit.Drain, edit.Dropped, edit.Changed, edit.New, edit.Removed)
		if all == nil { // only operators differ
			all = changes(edit.Decision{Items: d.Operators}, edit.Changed, edit.New, edit.Removed)
		}
		return a.facts.cannotResume(all, "Run the previous program with --drain: this program has a different graph")
	}
	if other := a.intent.partitionMismatch(old); len(other) > 0 {
		return a.facts.cannotResume(other, "Omit --partitions: the job keeps its partition count")
	}
	if err := a.checkEdit(d); err != nil {
		return a.blameDatabase(d, err)
	}
	if a.Manifest, err = d.Manifest(old); err != nil {
		return err
	}
	a.Mode, a.Graph = Edit, d.Graph
	if a.isDamaged() && !a.facts.Input.Rebuilds {
		return need{verifyRebuild{a.facts.Input, a.Manifest}}
	}
	if err := a.checkSinkTrial(d.ChangedSinks); err != nil {
		return err
	}
	check := Action{Kind: CheckChangedSinks, Changed: d.ChangedSinks}
	check.Notices = []string{a.headline(d, old)}
	for _, text := range changes(d, edit.Kept, edit.Changed, edit.New, edit.Removed, edit.Dropped) {
		check.Notices = append(check.Notices, "  "+text)
	}
	a.Actions = append(a.Actions, check)
	return nil
}

// headline announces an edit. The user of a running job sees no restart when a client adds a view.
func (a *analysis) headline(d edit.Decision, old *pb.Manifest) string {
	isClients := a.Plan.Script.ClientViews()
	var built []string
	for _, item := range d.Items {
		isBuilt := item.Outcome == edit.New || item.Outcome == edit.Changed
		if isBuilt && item.Kind == "view" && item.Part == "" && isClients[item.Name] {
			built = append(built, item.Name)
		}
	}
	switch {
	case !d.Builds || built == nil:
		return fmt.Sprintf("Resuming job %q from checkpoint %d with a changed graph: %s read so far.",
			a.Plan.Job, old.Epoch, plural(checkpoint.RowsRead(old), "row"))
	case len(built) == 1:
		return fmt.Sprintf("Building view %q of job %q.", built[0], a.Plan.Job)
	}
	return fmt.Sprintf("Building %d views of job %q.", len(built), a.Plan.Job)
}

// adopt makes the rest of the start work on a merged plan, and on the input of that plan.
func (a *analysis) adopt(merged *plan.Plan) {
	a.Plan, a.input = merged, a.input.of(merged)
	isGone := func(source string) bool { return merged.Node(source) == nil }
	a.intent.Resnapshot = slices.DeleteFunc(slices.Clone(a.intent.Resnapshot), isGone)
}

// decideEdit merges the stored plan with the program's. If the program is as it was at the last start, it keeps the
// committed columns of its sources, like any job that resumes.
func (a *analysis) decideEdit(old *pb.Manifest, isWrittenAsBefore bool) (d edit.Decision, err error) {
	in := a.input
	known, hasBegun := in.edits[old.FinishedUs != 0]
	if hasBegun && !known.Needs.Any() {
		known.Items = slices.Clip(known.Items)
		return known, nil
	}
	schemas := in.Schemas()
	if isWrittenAsBefore && !a.needsEdit(old) {
		if schemas, err = a.committedSchemas(old); err != nil {
			return d, err
		}
	}
	next, err := a.bind(schemas)
	if err != nil {
		return d, explainKeptColumns(a.Plan, err)
	}
	facts := edit.Facts{
		Schemas:        schemas,
		Sources:        map[string]*pb.Source{},
		Expired:        in.Expired,
		Audits:         in.Audits,
		Resnapshot:     a.intent.Resnapshot,
		Retyped:        a.intent.retypedTables(a.stored),
		Rebuild:        a.intent.Rebuild,
		Damaged:        a.badObjects(),
		ReplacesOutput: a.intent.Existing == ReplaceExisting,
		Discovers:      func(source *plan.Node) bool { return DiscovererOf(source) != nil },
		Partitions:     a.intent.partitions(),
		DisabledRules:  a.intent.DisableRules,
		Types:          a.facts.types,
	}
	if facts.SetAside, err = setAside(a.facts.Outline, a.intent, old); err != nil {
		return d, err
	}
	facts.SetAside = append(facts.SetAside, a.dispensableResults()...)
	for _, source := range slices.Concat(in.Sources, in.Added) {
		facts.Sources[source.Node.Name] = source.entry(a.intent)
	}
	for _, source := range in.Added {
		facts.Schemas[source.Node.Name] = source.Schema
	}
	if hasBegun {
		d, err = known.Continue(facts)
	} else {
		d, err = a.beginEdit(old, next, facts)
	}
	if err != nil {
		return d, err
	}
	in.edits[old.FinishedUs != 0] = d
	switch {
	case d.Needs.Expired != nil:
		return d, need{findExpired{in, a.facts.Outline, old, a.facts.Stored, d.Needs.Expired}}
	case d.Needs.Audits != nil:
		return d, need{auditSinks{in, old, d.Needs.Audits}}
	case d.Needs.Sources != nil:
		return d, need{describeAdded{in, a.run, d.Needs.Sources, schemas}}
	}
	return d, nil
}

func (a *analysis) beginEdit(old *pb.Manifest, next *planner.Graph, facts edit.Facts) (_ edit.Decision, err error) {
	stored := a.stored
	if !bytes.Equal(old.Plan, a.resumed.Plan) { // relocateSinks has replaced it
		if stored, err = checkpoint.PlanOf(old); err != nil {
			return edit.Decision{}, err
		}
	}
	return edit.Decide(old, stored, next, facts)
}

// checkSinkTrial fails if a sink would reject its rows. The real check may create or alter a
// destination, so a dry run of all sinks precedes it.
func (a *analysis) checkSinkTrial(changed map[string]bool) error {
	switch trial := a.facts.Input.Sinks; {
	case trial == nil:
		return need{trySinks{a.basis, a.facts.Input, a.Graph, a.Manifest, changed}}
	case trial.Rejection != nil:
		return &ResumeError{Reasons: []string{trial.Rejection.Error()}, err: trial.Rejection}
	case trial.Undrained != nil:
		a.Change.Items = append(a.Change.Items, *trial.Undrained)
		return a.checkEdit(*a.Change)
	}
	return nil
}

// checkStaleStandby fails if the job was edited while this process was a standby, because its
// takeover would revert the edit.
func (a *analysis) checkStaleStandby(old *pb.Manifest) error {
	if a.intent.StandbyOf == "" || a.intent.StandbyOf == old.Fingerprint {
		return nil
	}
	was := a.stored
	if was.Program != "" && was.Program == a.Plan.Program { // the leader has changed the plan on its own
		return nil
	}
	why := plan.Diff(was, a.Plan)
	if len(why) == 0 {
		why = []string{"the columns or types of an operator differ"}
	}
	return a.facts.cannotResume(why, "The job was changed while this process was a standby. "+
		"To deploy this program's graph, restart it")
}

// checkEdit fails if a change is incompatible, needs a drain first, or drops state without
// --allow-state-loss.
func (a *analysis) checkEdit(d edit.Decision) error {
	switch d.Verdict() {
	case edit.Refused:
		return a.facts.cannotResume(changes(d, edit.Refused, edit.Drain, edit.Dropped), UndoHelp)
	case edit.Drain:
		return a.facts.cannotResume(changes(d, edit.Drain, edit.Dropped), DrainHelp)
	case edit.Dropped:
		if !a.intent.AllowStateLoss {
			return a.facts.cannotResume(changes(d, edit.Dropped), LossHelp)
		}
	}
	return nil
}

// blameDatabase turns a refused edit into rejections if the script is unchanged. The job has
// then replanned some results after a migration, and their state does not fit the new plan.
func (a *analysis) blameDatabase(d edit.Decision, refusal error) error {
	stored, in := a.facts.Stored, a.intent
	isRequested := in.clients.applied != nil || in.repairs.applied != nil || in.asksForSnapshot() || in.Rebuild != nil
	if isRequested || in.damage != nil || a.isEditOfScript() {
		return refusal
	}
	// Otherwise the cause is a new version of Sabot, or other input, which the operator has chosen.
	if in.remedied == nil && plan.Hash(stored.Mirrors) == plan.Hash(a.facts.Input.Plan.Mirrors) {
		return refusal
	}
	all := slices.Concat(in.remedied, in.Rejections)
	known := len(all)
	for _, item := range d.Items {
		if item.Outcome < edit.Dropped {
			continue
		}
		isSubject := func(r *pb.Result) bool {
			return r.Failure == nil && r.Name == item.Name && checkpoint.KindOfResult(r) == item.Kind
		}
		i := slices.IndexFunc(a.resumed.Results, isSubject)
		if i < 0 || stored.Node(a.resumed.Results[i].Operator) == nil {
			continue // It may be a table or an operator of such a result.
		}
		r := checkpoint.NewRejection(a.resumed.Results[i].Operator, pb.Rejection_CHANGED_DEFINITION,
			"its database has changed something that it depends on: "+item.Reason)
		if !slices.ContainsFunc(all, func(other *pb.Rejection) bool { return isSameRejection(other, r) }) {
			all = append(all, r)
		}
	}
	if len(all) == known || !a.storedContainment().CanContinue(a.resumed, all) {
		return refusal
	}
	return rejected{all, !a.storedContainment().CanSetAside(a.resumed, all)}
}

// awaitsUndo reports whether a result is still being built for an edit that only the operator can undo.
// The job itself undoes the statement of a client.
func awaitsUndo(p *plan.Plan, manifest *pb.Manifest, result *plan.Node) bool {
	isOfClient := result.View != nil && p.Script.ClientViews()[result.View.Name]
	return checkpoint.Building(manifest, result.Name) && !isOfClient
}

// isEditOfScript reports whether the operator has changed the job's program since its last commit.
func (a *analysis) isEditOfScript() bool {
	return a.facts.Stored == nil || a.facts.Stored.Program != a.facts.Outline.Program
}

// changes describes the items of d that have one of the given outcomes. It omits kept items that
// have no reason.
func changes(d edit.Decision, of ...edit.Outcome) (lines []string) {
	for _, o := range of {
		for _, i := range d.Items {
			if i.Outcome == o && (o != edit.Kept || i.Reason != "") {
				lines = append(lines, strings.TrimSuffix(i.String(), ": "))
			}
		}
	}
	return lines
}
