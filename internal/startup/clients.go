package startup

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/control/clientview"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// A start takes the statements of clients from the stored plan, applies the pending requests to them, and adds
// them to the outline. The rest is an ordinary edit. If that fails, the start blames a request, and begins again
// with that request refused. So no request can keep the job from running.

// clientEdit holds the statements of clients for one attempt to start.
type clientEdit struct {
	stored *plan.Plan // of the last manifest; nil if that has no client views
	script plan.Script
	undos  []plan.Undo

	applied  []request.Request
	refused  []string // the reasons, quoted because they may repeat a client's text
	outcomes []*pb.Outcome
	deferred bool     // further requests must wait for the next start
	touched  []string // views whose statements a request or an undo has changed
	retried  []string // views that a client has asked to build again
	undone   []string // views that are removed, because their first build has failed or was canceled

	defaults     *connectors.Defaults // under which the requests are settled; nil if there are none
	usesDefaults bool                 // as in clientview.Change

	remedied []*pb.Rejection // of indexes whose statements are undone, so that their views can stay
}

// storedClients returns the statements of clients that a start from last, which may be nil, begins with.
func storedClients(env *Env, intent Intent, last *pb.Manifest) (e clientEdit, err error) {
	outline := env.Job.Outline
	if checkpoint.SourceOf(last, plan.RequestsSource) == nil {
		return e, nil
	}
	if e.stored, err = checkpoint.PlanOf(last); err != nil {
		if intent.StartOver { // it is also the remedy for a plan that is lost
			return clientEdit{}, nil
		}
		return e, err
	}
	views := map[string]bool{} // of either kind
	for _, s := range e.stored.Script {
		if s.IsClientView() {
			views[s.Client.View] = true
		}
	}
	if !outline.TakesRequests() {
		if len(views) == 0 || intent.AllowStateLoss || intent.StartOver {
			return e, nil
		}
		why := "the script no longer has SET client_views = true, which drops the views that clients have created: " +
			strings.Join(slices.Sorted(maps.Keys(views)), ", ")
		return e, (&Facts{Outline: outline, Bucket: env.Bucket}).cannotResume([]string{why}, LossHelp)
	}
	for _, s := range outline.Script {
		if views[s.View] {
			delete(views, s.View)
			env.noticeOnce(fmt.Sprintf("The script takes over the view %q, which a client has created.", s.View))
		}
	}
	isTakenOver := func(s plan.Statement) bool { return !views[s.Client.View] && !s.IsSchema() }
	e.script = slices.DeleteFunc(e.stored.Script.OfClients(), isTakenOver)
	for _, undo := range e.stored.Undos {
		// Once a client has been told of its success, a later build must not undo its request.
		if isBuildingAny(last, e.stored, undo.Built) {
			e.undos = append(e.undos, undo)
		}
	}
	return e, nil
}

func isBuildingAny(manifest *pb.Manifest, p *plan.Plan, views []string) bool {
	return slices.ContainsFunc(views, func(view string) bool { return clientview.Progress(manifest, p, view) != "" })
}

// undoFailedBuilds reverts the requests whose views the rejections have failed in their first build. It reports
// whether there are any.
func (e clientEdit) undoFailedBuilds(intent Intent, last *pb.Manifest) (_ clientEdit, found bool) {
	if e.stored == nil || intent.Rejections == nil {
		return e, false
	}
	causes := map[string]*pb.Rejection{} // by view
	for _, r := range intent.Rejections {
		for _, n := range buildsFailedBy(e.stored, last, r) {
			if n.View != nil && clientview.Progress(last, e.stored, n.View.Name) != "" {
				causes[n.View.Name] = cmp.Or(causes[n.View.Name], r)
			}
		}
	}
	undos := e.undos
	e.undos = nil
	for _, undo := range undos {
		failed := slices.IndexFunc(undo.Built, func(view string) bool { return causes[view] != nil })
		earlier := request.Clients.OutcomeOf(last, undo.Request)
		if failed < 0 || earlier == nil { // Without an outcome, no client can learn of the undo.
			e.undos = append(e.undos, undo)
			continue
		}
		view := undo.Built[failed]
		refusal := refusalOf(sqlstate.DataException, fmt.Sprintf("the view %q has failed while it was built, so the "+
			"statement is undone: %s", view, causes[view].Error))
		if n := e.stored.Node(causes[view].Operator); n != nil && n.Index != nil {
			e.remedied = append(e.remedied, causes[view])
			if e.stored.UniqueCheckOf(n) != nil {
				refusal = refusalOf(sqlstate.UniqueViolation, causes[view].Error)
			}
		}
		e.revert(undo, earlier, refusal)
		found = true
	}
	return e, found
}

// buildsFailedBy returns the results whose statements a rejection fails. The rows of a view are right even if its
// index fails, so the results that other statements are building from these rows continue.
func buildsFailedBy(p *plan.Plan, last *pb.Manifest, r *pb.Rejection) []*plan.Node {
	if n := p.Node(r.Operator); n != nil && n.Index != nil {
		_, view := p.IndexInputs(n)
		return []*plan.Node{view}
	}
	return resultsFailedBy(p, last, r)
}

// revert restores the statements from before a request, and replaces its outcome with a refusal.
func (e *clientEdit) revert(undo plan.Undo, earlier *pb.Outcome, refusal *plan.Refusal) {
	isTouched := func(s plan.Statement) bool { return slices.Contains(undo.Touched, s.Client.View) }
	e.script = append(slices.DeleteFunc(slices.Clone(e.script), isTouched), undo.Before...)
	e.touched = append(e.touched, undo.Touched...)
	for _, view := range undo.Built {
		if !undo.Before.ClientViews()[view] {
			e.undone = append(e.undone, view)
		}
	}
	e.outcomes = append(e.outcomes, request.Request{Number: earlier.Number, ID: earlier.Id}.Outcome(refusal))
}

func canceled() *plan.Refusal { return refusalOf(sqlstate.QueryCanceled, "the statement was canceled") }

// cancel settles a request that cancels another. It has no effect if the views of that one are
// built, or have been changed again.
func (e *clientEdit) cancel(r request.Request, last *pb.Manifest) {
	i := slices.IndexFunc(e.undos, func(u plan.Undo) bool { return u.Request == r.Cancel })
	if earlier := request.Clients.OutcomeOf(last, r.Cancel); i >= 0 && earlier != nil {
		e.revert(e.undos[i], earlier, canceled())
		e.undos = slices.Delete(slices.Clone(e.undos), i, i+1)
		e.applied = append(e.applied, r)
	}
	e.outcomes = append(e.outcomes, r.Outcome(nil))
}

// pendingOfClients returns the requests of clients that the attempt may settle.
func (a Attempt) pendingOfClients(last *pb.Manifest) []request.Request {
	isLeftOut := func(r request.Request) bool { return a.only != nil && !slices.Contains(a.only, r.ID) }
	return slices.DeleteFunc(request.Clients.Pending(a.ofClients, last), isLeftOut)
}

// withRequests applies as many of the pending requests as can share one edit.
func (e clientEdit) withRequests(outline *plan.Plan, a Attempt, intent Intent, last *pb.Manifest) clientEdit {
	pending := a.pendingOfClients(last)
	if len(pending) == 0 {
		return e
	}
	// Requests get an edit of their own. Neither the owner nor a client can then permit the other's loss.
	if e.stored == nil || e.stored.Program != outline.Program || intent.changesJob() || last.Recovery != nil {
		e.deferred = true
		return e
	}
	e.defaults = cmp.Or(a.defaults, new(e.stored.Defaults()))
	for _, r := range pending {
		var change clientview.Change
		refusal := a.refusals[r.ID]
		if slices.ContainsFunc(pending, func(later request.Request) bool { return later.Cancel == r.ID }) {
			refusal = canceled()
		}
		if refusal == nil && r.Cancel != "" {
			if len(e.applied) > 0 {
				e.deferred = true
				break
			}
			e.cancel(r, last)
			continue
		}
		if refusal == nil {
			var err error
			change, err = clientview.Apply(e.job(outline, last), r)
			refusal, _ = errors.AsType[*plan.Refusal](err)
		}
		if len(e.applied) > 0 {
			// A refusal or a lack of effect may stem from an earlier change, which the compiler may yet refuse.
			hasNoEffect := refusal != nil || len(change.Touched) == 0
			isDependent := (hasNoEffect && len(e.touched) > 0) || overlap(e.touched, change.Touched)
			if a.oneRequest || change.Renames || isDependent || r.AllowStateLoss != e.applied[0].AllowStateLoss {
				e.deferred = true
				break
			}
		}
		e.outcomes = append(e.outcomes, r.Outcome(refusal))
		if refusal != nil {
			e.refused = append(e.refused, fmt.Sprintf("%.300q", refusal.Message))
			continue
		}
		e.accept(r, change)
		// The grants of a plain view's readers can be checked only after the job has bound its names.
		lendsGrants := func(s plan.Statement) bool {
			return s.Client.Request == r.ID && s.IsPlainView() && s.Client.Follows != ""
		}
		a.oneRequest = a.oneRequest || change.Renames || slices.ContainsFunc(e.script, lendsGrants)
	}
	return e
}

// job returns the state to which the next request applies.
func (e clientEdit) job(outline *plan.Plan, last *pb.Manifest) clientview.Job {
	script := slices.Concat(outline.Script, e.script)
	return clientview.Job{Stored: e.stored, Manifest: last, Script: script, Defaults: e.defaults}
}

// changedDefaults is the error of an attempt that has applied requests before it has found these defaults.
type changedDefaults struct{ now connectors.Defaults }

func (changedDefaults) Error() string { return "the defaults of the database have changed" }

// checkDefaults fails if the requests would be applied differently under the defaults of a listing.
func (e clientEdit) checkDefaults(mirrors []plannedMirror) error {
	was, now := e.defaults, (&plan.Plan{Mirrors: describeMirrors(mirrors)}).Defaults()
	if was != nil && (was.TimeZone != now.TimeZone || !slices.Equal(was.SearchPath, now.SearchPath)) {
		return changedDefaults{now}
	}
	return nil
}

// noticeRefusals shows why requests are refused. Their clients may have stopped waiting.
func (e clientEdit) noticeRefusals(env *Env) {
	for _, reason := range e.refused {
		env.Notice("Refusing the statement of a client: " + reason)
	}
}

func (e *clientEdit) accept(r request.Request, change clientview.Change) {
	// An earlier undo of the same views would also revert this request.
	isOutdated := func(u plan.Undo) bool { return overlap(u.Touched, change.Touched) }
	e.undos = slices.DeleteFunc(slices.Clone(e.undos), isOutdated)
	if len(change.Built) > 0 {
		isUntouched := func(s plan.Statement) bool { return !slices.Contains(change.Touched, s.Client.View) }
		before := slices.DeleteFunc(slices.Clone(e.script), isUntouched)
		e.undos = append(e.undos, plan.Undo{Request: r.ID, Built: change.Built, Touched: change.Touched, Before: before})
	}
	e.script = change.Script.OfClients()
	e.applied = append(e.applied, r)
	e.usesDefaults = e.usesDefaults || change.UsesDefaults
	e.touched = append(e.touched, change.Touched...)
	e.retried = append(e.retried, change.Retried...)
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(name string) bool { return slices.Contains(b, name) })
}

// changesJob reports whether a start has a reason of its own to edit the job.
func (in Intent) changesJob() bool {
	heals := in.damage != nil || len(in.Rejections)+len(in.retyped)+len(in.Retry) > 0
	return heals || in.IsRepair() || in.AllowStateLoss || len(in.repairs.applied) > 0
}

// hasApplied reports whether a statement stems from a request of this start.
func (e clientEdit) hasApplied(s plan.Statement) bool {
	return slices.ContainsFunc(e.applied, func(r request.Request) bool { return r.ID == s.Client.Request })
}

// withStatements adds the pending requests of clients to an intent.
func (a Attempt) withStatements(in Intent, outline *plan.Plan, last *pb.Manifest) Intent {
	if !outline.TakesRequests() {
		in.clients = clientEdit{}
		return in
	}
	e := in.clients.withRequests(outline, a, in, last)
	in.clients = e
	if len(e.applied) > 0 {
		in.AllowStateLoss = e.applied[0].AllowStateLoss
		views := e.script.ClientViews() // a later statement may have dropped one
		in.Rebuild = slices.DeleteFunc(slices.Clone(e.retried), func(view string) bool { return !views[view] })
	}
	return in
}

// extend returns the outline with the statements of clients.
func (e clientEdit) extend(outline *plan.Plan) *plan.Plan {
	if !outline.TakesRequests() {
		return outline
	}
	extended := *outline
	extended.Script = slices.Concat(outline.Script, e.script)
	extended.Undos = e.undos
	return &extended
}

// blameStatements returns the next attempt after an edit that has applied requests has failed.
func (a Attempt) blameStatements(e clientEdit, err error) Attempt {
	if c, ok := errors.AsType[canceledRequest](err); ok {
		return a.refusing(c.id, canceled())
	}
	mistakes, _ := errors.AsType[planner.ClientErrors](err)
	for _, m := range mistakes {
		if e.hasApplied(m.Statement) {
			refusal := refusalOf(sqlstate.Code(m.State), m.Message)
			refusal.Position, refusal.Offset = m.Position, m.Offset
			return a.refusing(m.Statement.Client.Request, refusal)
		}
	}
	if len(e.applied) == 1 {
		return a.refusing(e.applied[0].ID, explainToClient(err))
	}
	a.oneRequest = true
	return a
}

func (a Attempt) refusing(id string, why *plan.Refusal) Attempt {
	earlier := a.refusals
	a.refusals = map[string]*plan.Refusal{id: why}
	maps.Copy(a.refusals, earlier)
	return a
}

// explainToClient converts the error of a start. Its remedies are meant for the owner of the job.
func explainToClient(err error) *plan.Refusal {
	refused, ok := errors.AsType[*ResumeError](err)
	if !ok {
		return refusalOf(sqlstate.SystemError, "the job cannot start with this change: "+err.Error())
	}
	text := "the job cannot make this change: " + strings.Join(refused.Reasons, "; ")
	if refused.isLoss {
		text += ". To accept the loss, SET allow_state_loss = on"
	}
	return refusalOf(sqlstate.WrongState, text)
}

func refusalOf(state sqlstate.Code, text string) *plan.Refusal {
	return &plan.Refusal{State: string(state), Message: checkpoint.StorableError(text)}
}
