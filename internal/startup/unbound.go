package startup

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/edit"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// A result is unbound if its query no longer compiles, because a migration, an edit or a client has
// removed something that it reads. The job sets it aside, and later starts compile it again. Only a
// statement that someone has just written is a mistake, for which the start is refused.

// compile is planner.Compile, but continues without the unbound results, and returns their errors.
// A client's index or comment that no longer fits its view is dropped.
func (d *describer) compile(env *Env, intent Intent, outline *plan.Plan, req planner.Start) (p *plan.Plan,
	unbound map[planner.Result]string, err error) {
	unbound = map[planner.Result]string{}
	found := maps.Clone(intent.misfits)
	for _, s := range outline.Script {
		if intent.clients.hasApplied(s) || slices.Contains(outline.Omitted, s.View) {
			delete(found, planner.Result{Name: s.View})
		}
	}
	for {
		if len(found) > 0 {
			maps.Copy(unbound, found)
			outline = planner.WithoutResults(outline, slices.Collect(maps.Keys(found)))
		}
		p, err = planner.Compile(outline, req)
		if d.ctx.Err() != nil {
			return p, unbound, err
		}
		if errors.Is(d.failure, errNeedsStart) {
			return nil, nil, d.failure
		}
		ofClients, _ := errors.AsType[planner.ClientErrors](err)
		ofProgram, _ := errors.AsType[*planner.ProgramErrors](err)
		switch {
		case err == nil:
			if found = intent.widenedRetries(d.old, d.was, outline, p); len(found) == 0 {
				return p, unbound, nil
			}
		case ofProgram != nil:
			if found = d.excuseProgram(intent, outline, ofProgram, unbound); len(found) == 0 {
				return nil, nil, err
			}
		case ofClients != nil:
			if slices.ContainsFunc(ofClients, func(m planner.ClientError) bool { return intent.clients.hasApplied(m.Statement) }) {
				return nil, nil, err
			}
			outline, found = withoutMistakes(env, outline, ofClients)
		default:
			return nil, nil, err
		}
		for result := range found {
			r := recordOf(d.old, result)
			if base.KindOf(d.failure) == base.Retry && r.GetFailure() == nil {
				return nil, nil, d.failure // The result is fine, and the start waits for its source.
			}
			if slices.Contains(intent.Rebuild, r.GetName()) && intent.clients.applied == nil && err != nil {
				return nil, nil, err // The owner must learn why it cannot be built.
			}
		}
		d.failure = nil
	}
}

// excuseProgram returns the results of the program that have mistakes, or nil if the start must be
// refused for these. unbound has the results that the start has left out already.
func (d *describer) excuseProgram(intent Intent, outline *plan.Plan, mistakes *planner.ProgramErrors,
	unbound map[planner.Result]string) map[planner.Result]string {
	found := map[planner.Result]string{}
	for result, err := range mistakes.ByResult {
		// If leaving the result out has not removed its mistake, another attempt would fail alike.
		if _, isLeftOut := unbound[result]; isLeftOut || !isAsCommitted(d.old, d.was, outline, result) {
			return nil
		}
		if mistake, ok := errors.AsType[*planner.ExcerptError](err); ok {
			err = mistake.Err // The readers of a view must not see the script.
		}
		found[result] = checkpoint.StorableError(err.Error())
	}
	all := slices.Concat(slices.Collect(maps.Keys(found)), slices.Collect(maps.Keys(unbound)))
	if !containmentOf(d.was, outline, intent.Flags).canUnbind(d.old, all) {
		return nil
	}
	return found
}

// isAsCommitted reports whether an edit of the program cannot be the reason why one of its results
// does not compile. last may be nil.
func isAsCommitted(last *pb.Manifest, stored, outline *plan.Plan, result planner.Result) bool {
	r := recordOf(last, result)
	if r == nil {
		return false
	}
	return stored.Program == outline.Program || (r.Failure != nil && !hasOtherDefinition(r, outline))
}

// canUnbind reports whether the job can continue without some results.
func (c Containment) canUnbind(last *pb.Manifest, results []planner.Result) bool {
	var rejections []*pb.Rejection
	for _, result := range results {
		if r := recordOf(last, result); r != nil && r.Failure == nil {
			rejections = append(rejections, checkpoint.NewRejection(r.Operator, pb.Rejection_UNBOUND, ""))
		}
	}
	return rejections == nil || c.CanSetAside(last, rejections)
}

// withoutMistakes returns an outline without the faulty statements of clients, apart from their
// materialized views. It returns the errors of these, and of the views that mirrors copy.
func withoutMistakes(env *Env, outline *plan.Plan, mistakes planner.ClientErrors) (
	*plan.Plan, map[planner.Result]string) {
	views := map[planner.Result]string{}
	outline = new(*outline)
	outline.Script, outline.Omitted = slices.Clone(outline.Script), slices.Clone(outline.Omitted)
	for _, m := range mistakes {
		switch s := m.Statement; {
		case m.Sink != "":
			views[planner.Result{Name: m.Sink, IsSink: true}] = checkpoint.StorableError(m.Message)
		case s.View != "":
			views[planner.Result{Name: s.View}] = checkpoint.StorableError(m.Message)
		case s.IsPlainView(): // It stays, and its readers get the error.
			outline.Omitted = append(outline.Omitted, s.Client.View)
		default:
			env.noticeOnce(fmt.Sprintf("Dropping %q, which a client has added: %s.", s.Text, m.Message))
			outline.Script = slices.DeleteFunc(outline.Script, func(other plan.Statement) bool { return other == s })
		}
	}
	return outline, views
}

// recordOf returns the record of a result in a manifest, or nil. The manifest may be nil.
func recordOf(manifest *pb.Manifest, result planner.Result) *pb.Result {
	for _, r := range manifest.GetResults() {
		if resultOf(r) == result {
			return r
		}
	}
	return nil
}

// misfit is the error of an operator that has compiled, but does not fit the columns of the sources.
// Another attempt can treat the results that need the operator as unbound.
type misfit struct {
	error
	results map[planner.Result]string // as in Intent.misfits, including those of earlier attempts
}

func (m misfit) Unwrap() error { return m.error }

// blameResults turns the error of a start into a misfit if possible.
func (a *analysis) blameResults(err error) error {
	mistake, ok := errors.AsType[*planner.NodeError](err)
	if !ok || !a.facts.Deferred {
		return err
	}
	last, outline := a.facts.Last.Manifest, a.facts.Outline
	results, isFromClient := map[planner.Result]string{}, outline.Script.ClientViews()
	var ofProgram []planner.Result
	for _, n := range resultsAfter(a.Plan, mistake.Node) {
		result, _ := planner.ResultOf(n)
		results[result] = checkpoint.StorableError(mistake.Reason)
		if n.CopiesView() || (!result.IsSink && isFromClient[result.Name]) { // The owner cannot correct it in the script.
			continue
		}
		if n.IsMirrored() || !hasProgress(a.resumed) || !isAsCommitted(last, a.facts.Stored, outline, result) {
			return err
		}
		ofProgram = append(ofProgram, result)
	}
	maps.Copy(results, a.intent.misfits)
	if len(results) == len(a.intent.misfits) || (ofProgram != nil && !a.storedContainment().canUnbind(last, ofProgram)) {
		return err
	}
	return misfit{err, results}
}

// findUnboundBuilds returns a rejection for each view that has lost its input during its first build,
// so that its statement is undone.
func (a *analysis) findUnboundBuilds() (all []*pb.Rejection) {
	if len(a.intent.clients.applied) > 0 { // The request that removes the input may yet be refused.
		return nil
	}
	for _, n := range a.unboundNodes(a.facts.Stored) {
		if n.View == nil {
			continue
		}
		builds := func(u plan.Undo) bool { return slices.Contains(u.Built, n.View.Name) }
		if slices.ContainsFunc(a.intent.clients.undos, builds) && isBuildingAny(a.resumed, a.stored, []string{n.View.Name}) {
			why := a.facts.Unbound[planner.Result{Name: n.View.Name}]
			all = append(all, checkpoint.NewRejection(n.Name, pb.Rejection_SOURCE, why))
		}
	}
	return all
}

// unboundResults returns the records of the results that the start has found unbound.
func (a *analysis) unboundResults() (failed []*pb.Result) {
	if len(a.facts.Unbound) == 0 {
		return nil
	}
	// Client views outlast a run, which Facts.Stored does not.
	stored := cmp.Or(a.facts.Stored, a.intent.clients.stored, &plan.Plan{})
	last, containment := a.facts.Last.Manifest, containmentOf(stored, a.facts.Outline, a.intent.Flags)
	nodes := a.unboundNodes(containment.Plan)
	for _, r := range last.GetResults() {
		why, isUnbound := a.facts.Unbound[resultOf(r)]
		if !isUnbound {
			continue
		}
		if r.Failure == nil {
			n := containment.Plan.Node(r.Operator)
			cause := checkpoint.NewRejection(n.Name, pb.Rejection_UNBOUND, why+a.migrationBehind(containment.Plan, n))
			r = containment.failedRecord(last, cause, n, nodes, a.facts.Now)
		} else if r = proto.CloneOf(r); !strings.HasPrefix(r.Failure.Error, why) {
			r.Failure.Error = why + knownMigration(r.Failure)
		}
		r.Failure.Cause = pb.Rejection_UNBOUND
		if a.resumed == nil {
			r.Rows.Stage, r.Failure.LosesInput = nil, false
			a.thenNotice("Warning: the client view %q does not compile, and is set aside: %s", r.Name, r.Failure.Error)
		}
		failed = append(failed, r)
	}
	return failed
}

// migrationBehind returns a clause about the migration that makes the start replan a result, or "".
func (a *analysis) migrationBehind(stored *plan.Plan, result *plan.Node) string {
	for _, r := range a.intent.remedied {
		if slices.Contains(resultsFailedBy(stored, a.facts.Last.Manifest, r), result) {
			return ", because " + cmp.Or(r.Change, r.Error)
		}
	}
	return ""
}

// knownMigration is like migrationBehind for a result that has failed before.
func knownMigration(f *pb.ResultFailure) string {
	switch f.Cause {
	case pb.Rejection_DROPPED_COLUMN, pb.Rejection_CHANGED_TABLE, pb.Rejection_RETYPED_COLUMN:
		reason, _, _ := strings.Cut(f.Error, "\n")
		return ", because " + reason
	}
	return ""
}

// explainUnbound adds the errors of the unbound results to the items of an edit.
func (a *analysis) explainUnbound(items []edit.Item) []edit.Item {
	items = slices.Clone(items)
	for _, r := range a.facts.Last.Manifest.GetResults() {
		why, isUnbound := a.facts.Unbound[resultOf(r)]
		for i := 0; isUnbound && i < len(items); i++ {
			if item := &items[i]; item.Name == r.Name && item.Kind == checkpoint.KindOfResult(r) && item.Outcome == edit.Removed {
				item.Reason = "it no longer compiles, and is set aside: " + why
			}
		}
	}
	return items
}

// unboundNodes returns the operators that the unbound results have in a stored plan.
func (a *analysis) unboundNodes(stored *plan.Plan) (nodes []*plan.Node) {
	if len(a.facts.Unbound) == 0 {
		return nil
	}
	for _, n := range stored.Nodes {
		result, isResult := planner.ResultOf(n)
		if _, isUnbound := a.facts.Unbound[result]; isResult && isUnbound {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// dispensableResults returns the operators of the results whose removal the edit need not check: an
// undone view has never served, and protectState decides on an unbound result. If a request makes a
// view unbound, its client must accept any loss.
func (a *analysis) dispensableResults() (operators []string) {
	for _, n := range a.facts.Stored.Nodes {
		if n.View != nil && slices.Contains(a.intent.clients.undone, n.View.Name) {
			operators = append(operators, n.Name)
		}
	}
	if len(a.intent.clients.applied) == 0 {
		for _, n := range a.unboundNodes(a.facts.Stored) {
			operators = append(operators, n.Name)
		}
	}
	return operators
}
