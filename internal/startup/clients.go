package startup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/control/clientview"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// A start takes the statements of clients from the stored plan, applies the pending requests to them, and adds
// them to the outline. The rest is an ordinary edit. If that fails, the start blames a request, and begins again
// with that request refused. So no request can keep the job from running.

// clientEdit holds the statements of clients for one attempt to start.
type clientEdit struct {
	stored   *plan.Plan // of the last manifest; nil if that has no client views
	script   plan.Script
	outcomes []plan.Outcome

	applied  []clientview.Request
	refused  []string // the reasons, quoted because they may repeat a client's text
	settled  uint64   // the number of the last request that is applied or refused; 0: none in this start
	deferred bool     // further requests must wait for the next start
	touched  []string // views whose statements a request or an undo has changed
	retried  []string // views that a client has asked to build again
	undone   []string // views that are removed, because their first build has failed
}

// prepareWithClients is prepare for a job that may have client views.
func prepareWithClients(ctx context.Context, env *Env, flags Flags, last checkpoint.Head) (Decision, error) {
	stored, err := storedClients(env, flags, last.Manifest)
	if err != nil {
		return Decision{Plan: env.Job.Outline, Flags: flags}, err
	}
	if again, ok := flags.withNewSnapshots(stored.stored); ok {
		d, err := prepare(ctx, env, again, last, stored.withRequests(env.Job.Outline, again, last.Manifest))
		if err == nil || ctx.Err() != nil || base.KindOf(err) == base.Retry {
			return d, err
		}
		env.Log.Warn("could not read a changed table again", "error", err)
	}
	if reverted, ok := stored.undoFailedBuilds(flags, last.Manifest); ok {
		d, err := prepare(ctx, env, flags, last, reverted)
		if err == nil || isFinal(ctx, err) {
			return d, err
		}
		// The earlier definition cannot be built without loss, so the view is set aside instead.
		env.Log.Warn("could not undo the statement of a client", "error", err)
	}
	for {
		e := stored.withRequests(env.Job.Outline, flags, last.Manifest)
		d, err := prepare(ctx, env, flags, last, e)
		if err == nil {
			e.noticeRefusals(env)
		}
		if err == nil || isFinal(ctx, err) {
			return d, err
		}
		var canRetry bool
		if flags, canRetry = e.blame(flags, err); !canRetry {
			return d, err
		}
	}
}

// isFinal reports whether another attempt with other client views is pointless after an error.
func isFinal(ctx context.Context, err error) bool {
	_, isRejected := errors.AsType[rejected](err)
	return isRejected || ctx.Err() != nil
}

// storedClients returns the statements of clients that a start from last, which may be nil, begins with.
func storedClients(env *Env, flags Flags, last *pb.Manifest) (e clientEdit, err error) {
	outline := env.Job.Outline
	if checkpoint.SourceOf(last, plan.RequestsSource) == nil {
		return e, nil
	}
	if e.stored, err = CommittedPlan(last); err != nil {
		if flags.Fresh { // it is also the remedy for a plan that is lost
			return clientEdit{}, nil
		}
		return e, err
	}
	views := e.stored.Script.ClientViews()
	if !outline.TakesRequests() {
		if len(views) == 0 || flags.AllowStateLoss || flags.Fresh {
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
	e.script = slices.DeleteFunc(e.stored.Script.OfClients(), func(s plan.Statement) bool { return !views[s.Client.View] })
	e.outcomes = slices.Clone(e.stored.Outcomes)
	for i, o := range e.outcomes {
		// Once a client has been told of its success, a later build must not undo its request.
		if o.Undo != nil && !isBuildingAny(last, e.stored, o.Undo.Built) {
			e.outcomes[i].Undo = nil
		}
	}
	return e, nil
}

func isBuildingAny(manifest *pb.Manifest, p *plan.Plan, views []string) bool {
	return slices.ContainsFunc(views, func(view string) bool { return clientview.Progress(manifest, p, view) != "" })
}

// undoFailedBuilds reverts the requests whose views the rejections have failed in their first build. It reports
// whether there are any.
func (e clientEdit) undoFailedBuilds(flags Flags, last *pb.Manifest) (_ clientEdit, found bool) {
	if e.stored == nil || flags.Rejections == nil {
		return e, false
	}
	causes := map[string]string{} // by view
	for _, r := range flags.Rejections {
		for _, n := range resultsFailedBy(e.stored, last, r) {
			if n.View != nil && clientview.Progress(last, e.stored, n.View.Name) != "" {
				causes[n.View.Name] = cmp.Or(causes[n.View.Name], r.Error)
			}
		}
	}
	e.outcomes = slices.Clone(e.outcomes)
	for i, o := range e.outcomes {
		if o.Undo == nil {
			continue
		}
		failed := slices.IndexFunc(o.Undo.Built, func(view string) bool { return causes[view] != "" })
		if failed < 0 {
			continue
		}
		isTouched := func(s plan.Statement) bool { return slices.Contains(o.Undo.Touched, s.Client.View) }
		e.script = append(slices.DeleteFunc(slices.Clone(e.script), isTouched), o.Undo.Before...)
		e.touched = append(e.touched, o.Undo.Touched...)
		for _, view := range o.Undo.Built {
			if !o.Undo.Before.ClientViews()[view] {
				e.undone = append(e.undone, view)
			}
		}
		view := o.Undo.Built[failed]
		refusal := refusalOf(sqlstate.DataException, fmt.Sprintf("the view %q has failed while it was built, so the "+
			"statement is undone: %s", view, causes[view]))
		e.outcomes[i], found = plan.Outcome{Request: o.Request, Refusal: refusal}, true
	}
	return e, found
}

// withRequests applies as many of the pending requests as can share one edit.
func (e clientEdit) withRequests(outline *plan.Plan, flags Flags, last *pb.Manifest) clientEdit {
	if last == nil { // any requests were meant for a deleted job of the same name
		for _, r := range flags.Requests {
			e.settled = max(e.settled, min(r.Number, math.MaxUint32))
		}
	}
	pending := clientview.Pending(flags.Requests, last)
	if len(pending) == 0 || !outline.TakesRequests() {
		return e
	}
	// Requests get an edit of their own. Neither the owner nor a client can then permit the other's loss.
	if e.stored == nil || e.stored.Program != outline.Program || flags.changesJob() || last.Recovery != nil {
		e.deferred = true
		return e
	}
	e.outcomes = slices.Clone(e.outcomes)
	for _, r := range pending {
		var change clientview.Change
		refusal := flags.refusals[r.ID]
		if refusal == nil {
			job := clientview.Job{Stored: e.stored, Manifest: last, Script: slices.Concat(outline.Script, e.script)}
			var err error
			change, err = clientview.Apply(job, r)
			refusal, _ = errors.AsType[*plan.Refusal](err)
		}
		if len(e.applied) > 0 {
			// A refusal may depend on an earlier request, which the compiler may yet refuse.
			isDependent := refusal != nil || len(change.Touched) == 0 || overlap(e.touched, change.Touched)
			if flags.oneRequest || isDependent || r.AllowStateLoss != e.applied[0].AllowStateLoss {
				e.deferred = true
				break
			}
		}
		e.settled = r.Number
		if refusal != nil {
			e.outcomes = append(e.outcomes, plan.Outcome{Request: r.ID, Refusal: refusal})
			e.refused = append(e.refused, fmt.Sprintf("%.300q", refusal.Message))
			continue
		}
		e.accept(r, change)
	}
	e.outcomes = e.outcomes[max(0, len(e.outcomes)-clientview.MaxOutcomes):]
	return e
}

// noticeRefusals shows why requests are refused. Their clients may have stopped waiting.
func (e clientEdit) noticeRefusals(env *Env) {
	for _, reason := range e.refused {
		env.Notice("Refusing the statement of a client: " + reason)
	}
}

func (e *clientEdit) accept(r clientview.Request, change clientview.Change) {
	for i, o := range e.outcomes {
		if o.Undo != nil && overlap(o.Undo.Touched, change.Touched) { // its undo would also revert this request
			e.outcomes[i].Undo = nil
		}
	}
	outcome := plan.Outcome{Request: r.ID}
	if len(change.Built) > 0 {
		isUntouched := func(s plan.Statement) bool { return !slices.Contains(change.Touched, s.Client.View) }
		outcome.Undo = &plan.Undo{Built: change.Built, Touched: change.Touched}
		outcome.Undo.Before = slices.DeleteFunc(slices.Clone(e.script), isUntouched)
	}
	e.outcomes = append(e.outcomes, outcome)
	e.script = change.Script.OfClients()
	e.applied = append(e.applied, r)
	e.touched = append(e.touched, change.Touched...)
	e.retried = append(e.retried, change.Retried...)
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(name string) bool { return slices.Contains(b, name) })
}

// changesJob reports whether a start has a reason of its own to edit the job.
func (f Flags) changesJob() bool {
	return f.Fresh || f.AllowStateLoss || len(f.Resnapshot)+len(f.Rebuild)+len(f.Rejections)+len(f.Retry) > 0
}

// hasApplied reports whether a statement stems from a request of this start.
func (e clientEdit) hasApplied(s plan.Statement) bool {
	return slices.ContainsFunc(e.applied, func(r clientview.Request) bool { return r.ID == s.Client.Request })
}

// extend returns the outline with the statements of clients, and the flags that their requests imply.
func (e clientEdit) extend(outline *plan.Plan, flags Flags) (*plan.Plan, Flags) {
	if !outline.TakesRequests() {
		return outline, flags
	}
	extended := *outline
	extended.Script, extended.Outcomes = slices.Concat(outline.Script, e.script), e.outcomes
	flags.clients = e
	if len(e.applied) > 0 {
		flags.AllowStateLoss = e.applied[0].AllowStateLoss
		views := e.script.ClientViews() // a later statement may have dropped one
		flags.Rebuild = slices.DeleteFunc(slices.Clone(e.retried), func(view string) bool { return !views[view] })
	}
	return &extended, flags
}

// BlameRequests returns the flags for another attempt, if the actions of a decision have failed and the requests of
// clients may be the cause.
func (d Decision) BlameRequests(flags Flags, err error) (_ Flags, canRetry bool) {
	if kind := base.KindOf(err); kind == base.Fenced || d.Flags.clients.applied == nil {
		return flags, false
	}
	flags.refusals, flags.oneRequest = d.Flags.refusals, d.Flags.oneRequest
	return d.Flags.clients.blame(flags, err)
}

// blame returns the flags for the next attempt after an error. If the requests are innocent, the attempt without
// any of them fails too, so that none is settled.
func (e clientEdit) blame(flags Flags, err error) (_ Flags, canRetry bool) {
	mistakes, _ := errors.AsType[planner.ClientErrors](err)
	for _, m := range mistakes {
		if e.hasApplied(m.Statement) {
			refusal := refusalOf(sqlstate.Code(m.State), m.Message)
			refusal.Position, refusal.Offset = m.Position, m.Offset
			return flags.refusing(m.Statement.Client.Request, refusal), true
		}
	}
	switch len(e.applied) {
	case 0:
		return flags, false
	case 1:
		return flags.refusing(e.applied[0].ID, explainToClient(err)), true
	}
	flags.oneRequest = true
	return flags, true
}

func (f Flags) refusing(request string, why *plan.Refusal) Flags {
	earlier := f.refusals
	f.refusals = map[string]*plan.Refusal{request: why}
	maps.Copy(f.refusals, earlier)
	return f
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
