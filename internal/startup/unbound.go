package startup

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/edit"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// A client view is unbound if its query no longer compiles, because an edit or a migration has removed something
// that it reads. The job sets it aside, and each later start compiles it again.

// compile is planner.Compile, but continues without the stored statements of clients that have mistakes. It returns
// the errors of these views by name. An index or a comment that no longer fits its view is dropped.
func (d *describer) compile(env *Env, intent Intent, outline *plan.Plan, req planner.Start) (p *plan.Plan,
	unbound map[string]string, err error) {
	unbound = map[string]string{}
	for _, s := range outline.Script {
		why, isMisfit := intent.misfits[s.View]
		if isMisfit && !intent.clients.hasApplied(s) && !slices.Contains(outline.Omitted, s.View) {
			unbound[s.View] = why
			outline = new(*outline)
			outline.Omitted = append(slices.Clip(outline.Omitted), s.View)
		}
	}
	for {
		p, err = planner.Compile(outline, req)
		if err == nil {
			err = intent.checkRetriesNotWidened(d.old, p)
		}
		mistakes, ok := errors.AsType[planner.ClientErrors](err)
		if !ok || d.ctx.Err() != nil {
			return p, unbound, err
		}
		outline = new(*outline)
		outline.Script, outline.Omitted = slices.Clone(outline.Script), slices.Clone(outline.Omitted)
		for _, m := range mistakes {
			s := m.Statement
			switch {
			case intent.clients.hasApplied(s):
				return nil, nil, err
			case base.KindOf(d.failure) == base.Retry: // the view is fine, and the start waits for its source
				return nil, nil, d.failure
			case s.View != "":
				unbound[s.View] = checkpoint.StorableError(m.Message)
				outline.Omitted = append(outline.Omitted, s.View)
			case s.IsPlainView(): // It stays, and its readers get the error.
				outline.Omitted = append(outline.Omitted, s.Client.View)
			default:
				env.noticeOnce(fmt.Sprintf("Dropping %q, which a client has added: %s.", s.Text, m.Message))
				outline.Script = slices.DeleteFunc(outline.Script, func(other plan.Statement) bool { return other == s })
			}
		}
		d.failure = nil
	}
}

// misfit is the error of an operator that has compiled, but does not fit the columns of the sources.
// Only client views need the operator, so another attempt can treat these as unbound.
type misfit struct {
	error
	views map[string]string // as in Intent.misfits, including those of earlier attempts
}

func (m misfit) Unwrap() error { return m.error }

// blameClientViews turns the error of a start into a misfit if possible.
func (a *analysis) blameClientViews(err error) error {
	mistake, ok := errors.AsType[*planner.NodeError](err)
	if !ok || !a.Plan.TakesRequests() {
		return err
	}
	views, isFromClient := map[string]string{}, a.Plan.Script.ClientViews()
	for _, n := range resultsAfter(a.Plan, mistake.Node) {
		if n.View == nil || !isFromClient[n.View.Name] {
			return err
		}
		views[n.View.Name] = checkpoint.StorableError(mistake.Reason)
	}
	maps.Copy(views, a.intent.misfits)
	if len(views) == len(a.intent.misfits) {
		return err
	}
	return misfit{err, views}
}

// findUnboundBuilds returns a rejection for each view that has lost its input during its first build,
// so that its statement is undone.
func (a *analysis) findUnboundBuilds() (all []*pb.Rejection) {
	if len(a.intent.clients.applied) > 0 { // The request that removes the input may yet be refused.
		return nil
	}
	for _, n := range a.unboundNodes() {
		builds := func(u plan.Undo) bool { return slices.Contains(u.Built, n.View.Name) }
		if slices.ContainsFunc(a.intent.clients.undos, builds) && isBuildingAny(a.resumed, a.stored, []string{n.View.Name}) {
			all = append(all, checkpoint.NewRejection(n.Name, pb.Rejection_SOURCE, a.facts.Unbound[n.View.Name]))
		}
	}
	return all
}

// unboundResults returns the records of the views that the start has found unbound.
func (a *analysis) unboundResults() (failed []*pb.Result) {
	last, stored := a.facts.Last.Manifest, a.intent.clients.stored
	for _, name := range slices.Sorted(maps.Keys(a.facts.Unbound)) {
		r := checkpoint.RecordOfView(last, name)
		switch {
		case r == nil: // an undo has brought the view back, and nothing is left of it that a reader could see
			continue
		case r.Failure != nil:
			r = proto.CloneOf(r)
		default:
			n := stored.Node(r.Operator)
			failure := &pb.ResultFailure{Views: stored.ViewsReadBy(n.Name)}
			failure.LosesInput = !Containment{Plan: stored}.canBuildLater(last, n, a.unboundNodes())
			failure.Inputs, _ = requiredInputs(last, stored, n, false) // if it cannot list them, LosesInput is set
			r = checkpoint.Failed(last, stored, n, failure, a.facts.Now)
		}
		r.Failure.Cause, r.Failure.Error = pb.Rejection_UNBOUND, a.facts.Unbound[name]
		if a.resumed == nil || a.isDamaged() {
			r.Rows.Stage, r.Failure.LosesInput = nil, false
			a.thenNotice("Warning: the client view %q does not compile, and is set aside: %s", name, r.Failure.Error)
		}
		failed = append(failed, r)
	}
	return failed
}

// explainUnbound adds the errors of the unbound views to the items of an edit.
func (a *analysis) explainUnbound(items []edit.Item) []edit.Item {
	items = slices.Clone(items)
	for i, item := range items {
		why, isUnbound := a.facts.Unbound[item.Name]
		if isUnbound && item.Kind == "view" && item.Outcome == edit.Removed {
			items[i].Reason = "this client view no longer compiles, and is set aside: " + why
		}
	}
	return items
}

// unboundNodes returns the operators that the unbound views have in the stored plan.
func (a *analysis) unboundNodes() []*plan.Node {
	return a.storedViews(slices.Collect(maps.Keys(a.facts.Unbound)))
}

func (a *analysis) storedViews(names []string) (nodes []*plan.Node) {
	if len(names) == 0 {
		return nil
	}
	for _, n := range a.intent.clients.stored.Nodes {
		if n.View != nil && slices.Contains(names, n.View.Name) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// dispensableViews returns the operators of the client views whose removal the edit need not check:
// an undone view has never served, and protectState decides on an unbound one. If a request makes a
// view unbound, its client must accept any loss.
func (a *analysis) dispensableViews() (operators []string) {
	nodes := a.storedViews(a.intent.clients.undone)
	if len(a.intent.clients.applied) == 0 {
		nodes = append(nodes, a.unboundNodes()...)
	}
	for _, n := range nodes {
		operators = append(operators, n.Name)
	}
	return operators
}
