package startup

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// A view, a sink or a mirrored table fails by ending the term with a pb.Rejection. The next start
// compiles the job without it, which is an ordinary edit. Later starts leave it out too, until one
// has a reason to build it again.

// dueForRetry returns Intent.Retry for the first start of a process. The job cannot tell whether a
// cause such as bad input is gone, but a user who restarts it has probably dealt with that. last
// may be nil.
func dueForRetry(intent Intent, last *pb.Manifest, now time.Time) (names []string) {
	if intent.Drain || intent.wasStandby() {
		return nil
	}
	for _, r := range checkpoint.FailedResults(last) {
		mustWait := intent.UntilIdle && r.Failures > 1 // a short run may be one of thousands a day
		if checkpoint.IsDeclined(r) {
			continue // each listing of its mirror decides that
		}
		if r.Failure.LosesInput || isUnboundView(r) {
			continue // see LeftOut
		}
		if !mustWait || hasWaited(last, r, now) || intent.MaxBad > r.Failure.MaxBad {
			names = append(names, r.Name)
		}
	}
	return names
}

// dueInTerm returns the failed results that a running job builds again, because their wait is over.
func dueInTerm(flags Flags, last *pb.Manifest, now time.Time) (due []*pb.Result) {
	if flags.UntilIdle || flags.NoSelfHealing {
		return nil
	}
	// A start gives up all of its retries if one fails, so each error gets a start of its own.
	shared := ""
	for _, r := range checkpoint.FailedResults(last) {
		switch {
		case r.Failure.LosesInput, !hasWaited(last, r, now): // it waits for consent, or for its time
		case r.Mirror != "": // each listing of its mirror decides that
		case r.Failure.Cause == pb.Rejection_CRASHES: // another build would kill this process too
		case isUnboundView(r):
			due = append(due, r)
		case shared == "" || shared == r.Failure.Error:
			due, shared = append(due, r), r.Failure.Error
		}
	}
	return due
}

// namesToRetry returns Intent.Retry for some due results.
func namesToRetry(due []*pb.Result) (names []string) {
	for _, r := range due {
		if !isUnboundView(r) {
			names = append(names, r.Name)
		}
	}
	return names
}

// IsRetryDue reports whether a running job must end its term, so that a start can build a failed
// result again.
func IsRetryDue(flags Flags, manifest *pb.Manifest, now time.Time) bool {
	return dueInTerm(flags, manifest, now) != nil
}

// isUnboundView reports whether a failed view lacks something that it reads, so that every start
// compiles it. That is not safe for a sink, because its destination may then fail the start.
func isUnboundView(r *pb.Result) bool {
	return !r.Sink && (r.Failure.Cause == pb.Rejection_UNBOUND || r.Failure.Cause == pb.Rejection_DROPPED_COLUMN)
}

// FailuresOfRun returns the failed results for which a short run ends with an error. A table that a mirror declines, or
// has never been able to copy, only causes a warning: nothing that anyone relies on has stopped advancing.
func FailuresOfRun(manifest *pb.Manifest) []*pb.Result {
	failed := slices.DeleteFunc(checkpoint.FailedResults(manifest), checkpoint.IsDeclined)
	if len(failed) == 0 {
		return nil
	}
	p, err := checkpoint.PlanOf(manifest)
	if err != nil { // in doubt, they all count
		return failed
	}
	neverCopied := map[string]bool{}
	for _, m := range p.Mirrors {
		for _, t := range m.Copied() {
			neverCopied[t.Sink] = t.NeverCopied
		}
	}
	return slices.DeleteFunc(failed, func(r *pb.Result) bool { return r.Mirror != "" && neverCopied[r.Operator] })
}

// hasWaited reports whether the wait after a failure is over. A failure that is dated far ahead
// stems from a wrong clock.
func hasWaited(manifest *pb.Manifest, r *pb.Result, now time.Time) bool {
	if r.Failure.Cause == pb.Rejection_LOST_LOG && checkpoint.CopyWait(manifest, now) > 0 {
		return false
	}
	at := time.UnixMicro(r.FailedUs)
	return now.Sub(at).Abs() >= checkpoint.RetryAt(r).Sub(at)
}

// continuesFailures reports whether a start from last, which may be nil, has failed results to deal
// with.
func (in Intent) continuesFailures(last *pb.Manifest) bool {
	return last != nil && !in.StartOver && (checkpoint.HasFailedResults(last) || in.Rejections != nil || in.remedied != nil)
}

// rejected is the refusal of a start that has found errors of some results. The next attempt
// remedies the errors, or sets these results aside.
type rejected struct {
	all      []*pb.Rejection
	areVital bool // the results cannot be set aside
}

func (r rejected) Error() string { return r.all[0].Error }

// findRejections returns rejected if the start must set further results aside.
func (a *analysis) findRejections() error {
	if a.facts.Stored == nil || a.resumed == nil || a.resumed.Ended || a.intent.Drain {
		return nil
	}
	var known, vague []*pb.Rejection
	for _, r := range slices.Concat(a.intent.remedied, a.intent.Rejections) {
		if r.Cause == pb.Rejection_DROPPED_COLUMN && r.Column == "" {
			vague = append(vague, r)
		} else {
			known = append(known, r)
		}
	}
	all := slices.Clone(known)
	for _, r := range a.rejectionsInFacts() {
		if !slices.ContainsFunc(known, func(k *pb.Rejection) bool { return isSameRejection(k, r) }) {
			all = append(all, r)
		}
	}
	if len(all) == len(known) && a.input.Err == nil {
		all = append(all, a.findReplacedColumns(vague)...)
	}
	if len(all) > len(known) && a.storedContainment().CanContinue(a.resumed, all) {
		return rejected{all, !a.storedContainment().CanSetAside(a.resumed, all)}
	}
	if vague != nil && hasProgress(a.resumed) && a.input.Err == nil { // the next term would end with the same error
		return explained{base.WithKind(base.Invalid, errors.New(vague[0].Error))}
	}
	return nil
}

// rejectionsInFacts returns the errors of results that the description of the input and the manifest show.
func (a *analysis) rejectionsInFacts() []*pb.Rejection {
	if a.input.Err != nil {
		return a.sourceRejections()
	}
	found := slices.Concat(a.findDroppedColumns(), a.findChangedColumns(), a.findRelabeledColumns(),
		a.findLostNames(), a.findUnboundBuilds())
	if a.resumed.Build.GetStarts() >= checkpoint.MaxCrashes && a.intent.Rebuild == nil {
		found = append(found, checkpoint.CrashLoop())
	}
	return found
}

// isSameRejection ignores the texts, which may differ at each attempt.
func isSameRejection(a, b *pb.Rejection) bool {
	return a.Operator == b.Operator && a.Cause == b.Cause && a.Column == b.Column
}

// countStart notes in the first manifest of a process that it works on a build. A process that is
// killed cannot record that, so a crash loop shows only in this count. The coordinator of a cluster
// runs no operators, and counts the workers that it loses instead.
func (a *analysis) countStart() {
	if build := a.Manifest.Build; build != nil && !a.intent.isLaterTerm && !a.intent.Cluster {
		build.Starts++
		a.MustCommit = true
	}
}

// storedContainment returns the Containment of the stored plan, with the connectors of the program.
func (a *analysis) storedContainment() Containment {
	return containmentOf(a.facts.Stored, a.facts.Outline, a.intent.Flags)
}

// newFailures returns the records of the results that the rejections fail. It omits those that the
// outline has changed, perhaps to remedy the error.
func newFailures(outline *plan.Plan, intent Intent, last *pb.Manifest) (failed []*pb.Result, _ error) {
	if intent.Rejections == nil && intent.remedied == nil {
		return nil, nil
	}
	was, err := checkpoint.PlanOf(last)
	if err != nil {
		return nil, err
	}
	containment := containmentOf(was, outline, intent.Flags)
	was = containment.Plan
	var all []*plan.Node
	causes := map[*plan.Node]*pb.Rejection{}
	for _, rejection := range slices.Concat(intent.Rejections, intent.remedied) {
		if rejection.Cause == pb.Rejection_CHANGED_DESTINATION || lacksKey(was, rejection) { // It is copied again at once.
			continue
		}
		if slices.Contains(intent.clients.remedied, rejection) {
			continue
		}
		results := resultsFailedBy(was, last, rejection)
		if slices.Contains(intent.remedied, rejection) {
			results = resultsLostTo(was, last, rejection)
		}
		for _, n := range results {
			if causes[n] == nil && checkpoint.RecordOf(last, n.Name) != nil {
				causes[n], all = rejection, append(all, n)
			}
		}
	}
	for _, n := range all {
		r := containment.failedRecord(last, causes[n], n, all, intent.rejectedAt)
		r.Failure.MaxBad = intent.MaxBad
		// No edit gives a result the changes that a new copy skips.
		isFixed := !slices.Contains(intent.remedied, causes[n]) && hasOtherDefinition(r, outline)
		if !isFixed && !isRedefined(r, outline) {
			failed = append(failed, r)
		}
	}
	return failed, nil
}

// failedRecord returns the record of one of the failed results.
func (c Containment) failedRecord(last *pb.Manifest, cause *pb.Rejection, n *plan.Node, failed []*plan.Node,
	now time.Time) *pb.Result {
	failure := &pb.ResultFailure{Error: cause.Error, Cause: cause.Cause, Views: c.Plan.ViewsReadBy(n.Name)}
	failure.Definition = definitionOf(c.Plan, failure.Views)
	failure.LosesInput = !c.canBuildLater(last, n, failed)
	if failure.LosesInput && cause.Change != "" { // The remedy in the error is for a job that has stopped.
		failure.Error = cause.Change
	}
	failure.Inputs, _ = requiredInputs(last, c.Plan, n) // or else it loses input
	r := checkpoint.Failed(last, c.Plan, n, failure, now)
	failure.Columns = columnsWithStar(c.Plan, r)
	if cause.Cause == pb.Rejection_CRASHES { // each attempt stalls the other results, so waits are longer
		r.Failures += checkpoint.MaxCrashes - 1
	}
	if n.IsMirrorSink() {
		failure.Error = tableProblem(r, cause)
	}
	return r
}

// tableProblem returns the reason and the remedy for a mirrored table that has just failed. It
// shortens the error, because each commit stores it, perhaps for many tables.
func tableProblem(r *pb.Result, rejection *pb.Rejection) string {
	reason := "it cannot be copied"
	switch rejection.Cause {
	case pb.Rejection_DESTINATION:
		reason = "its destination has rejected its rows"
	case pb.Rejection_OMITTED_ROWS:
		reason = "its query fails for some rows"
	}
	return fmt.Sprintf("%s: %.1000s. Fix the cause; the table is copied again at %s, or at once with --resnapshot %s",
		reason, rejection.Error, checkpoint.RetryAt(r).UTC().Format(time.RFC3339), r.Name)
}

// definitionOf returns a digest of a job's script without the materialized views that are not
// listed. Any other statement, such as a function or a setting, may affect a result. Without views,
// it covers the whole program.
func definitionOf(p *plan.Plan, views []string) string {
	if len(views) == 0 {
		return p.Program
	}
	var texts []string
	for _, s := range p.Script {
		isGeneral := s.View == "" && !s.IsFromClient() // a client's index or comment affects no result
		if isGeneral || slices.Contains(views, s.View) {
			texts = append(texts, strings.TrimSuffix(strings.TrimSpace(s.Text), ";")) // the last one may lack it
		}
	}
	slices.Sort(texts)
	return plan.Hash(texts)
}

// isRedefined reports whether an outline has removed a failed result, or has changed one that needs
// no consent to be built again.
func isRedefined(r *pb.Result, outline *plan.Plan) bool {
	if !r.Failure.LosesInput {
		return hasOtherDefinition(r, outline)
	}
	for _, n := range outline.Nodes {
		if result, ok := planner.ResultOf(n); ok && result == resultOf(r) {
			return false
		}
	}
	return r.Sink || !slices.ContainsFunc(outline.Script, func(s plan.Statement) bool { return s.View == r.Name })
}

func hasOtherDefinition(r *pb.Result, outline *plan.Plan) bool {
	return r.Failure.Definition != definitionOf(outline, r.Failure.Views)
}

// resultOf returns the identity that a result has in an outline.
func resultOf(r *pb.Result) planner.Result {
	if r.Sink {
		return planner.Result{Name: r.Operator, IsSink: true}
	}
	return planner.Result{Name: r.Name}
}

// LeftOut returns the records of the results that a start of an outline from last does not build,
// because they have failed. It omits the tables that mirrors decline. last may be nil.
func LeftOut(outline *plan.Plan, intent Intent, last *pb.Manifest, now time.Time) ([]*pb.Result, error) {
	if !intent.continuesFailures(last) {
		return nil, nil
	}
	isRetried := map[string]bool{} // by error, which a result shares with its readers
	for _, r := range checkpoint.FailedResults(last) {
		// A snapshot changes the input. If the job has decided on it, however, a result that still
		// fails must not prevent it.
		isDue := intent.asksForSnapshot()
		if r.Mirror != "" {
			// A running job tries it again too, since it lists the tables anyway. A short run does so only at its
			// first start, or it might never end.
			isDue = checkpoint.IsDeclined(r) || (hasWaited(last, r, now) && !intent.UntilIdle)
		}
		if isDue || slices.Contains(intent.Rebuild, r.Name) || slices.Contains(intent.Retry, r.Name) {
			isRetried[r.Failure.Error] = true
		}
	}
	failed, err := newFailures(outline, intent, last)
	for _, r := range checkpoint.FailedResults(last) {
		isDue := isRetried[r.Failure.Error] || isUnboundView(r)
		if r.Failure.LosesInput { // someone must accept that
			isDue = slices.Contains(intent.Rebuild, r.Name)
		}
		if !isDue && !isRedefined(r, outline) {
			failed = append(failed, r)
		}
	}
	return failed, err
}

// withoutResults returns the outline that a start compiles. It ignores the tables of mirrors, which
// an outline lacks.
func withoutResults(outline *plan.Plan, failed []*pb.Result) *plan.Plan {
	var results []planner.Result
	for _, r := range failed {
		if r.Mirror == "" {
			results = append(results, resultOf(r))
		}
	}
	if results == nil {
		return outline
	}
	return planner.WithoutResults(outline, results)
}

// setAside returns the operators of the results in the plan of old that have just failed. Either
// they can be built again, or protectState guards their state.
func setAside(outline *plan.Plan, intent Intent, old *pb.Manifest) (operators []string, _ error) {
	failed, err := newFailures(outline, intent, old)
	for _, r := range failed {
		operators = append(operators, r.Operator)
	}
	return operators, err
}
