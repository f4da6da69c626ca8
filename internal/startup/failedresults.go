package startup

import (
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// A result fails by ending the term with a pb.Rejection, as a table of a mirror does. The next
// start compiles the job without it, which is an ordinary edit. Later starts leave it out too,
// until one has a reason to build it again.

// A short run may be one of thousands a day, so it tries a result that has failed repeatedly only
// after a wait, which doubles.
const (
	firstRetryWait = 10 * time.Minute
	lastRetryWait  = 24 * time.Hour
)

// DueForRetry returns Flags.Retry for the first start of a process. The job cannot tell whether a
// cause such as bad input is gone, but a user who restarts it has probably dealt with that. last
// may be nil.
func DueForRetry(flags Flags, last *pb.Manifest, now time.Time) (names []string) {
	if flags.Drain || flags.wasStandby() {
		return nil
	}
	for _, r := range checkpoint.FailedResults(last) {
		wait := time.Duration(0)
		if flags.UntilIdle && r.Failures > 1 {
			wait = min(firstRetryWait<<min(r.Failures-2, 10), lastRetryWait)
		}
		if flags.MaxBad > r.Failure.MaxBad || now.Sub(time.UnixMicro(r.Failure.AtUs)).Abs() >= wait {
			names = append(names, r.Name)
		}
	}
	return names
}

// OperatorErrors returns the rejections that concern results, as opposed to the tables of mirrors.
func (f Flags) OperatorErrors() (all []*pb.Rejection) {
	for _, r := range f.Rejections {
		if r.Cause == pb.Rejection_OPERATOR {
			all = append(all, r)
		}
	}
	return all
}

// continuesFailures reports whether a start from last, which may be nil, has failed results to deal
// with.
func (f Flags) continuesFailures(last *pb.Manifest) bool {
	return last != nil && !f.Fresh && (checkpoint.HasFailedResults(last) || f.OperatorErrors() != nil)
}

// newFailures returns the records of the results that the errors of the last term have failed.
func newFailures(flags Flags, last *pb.Manifest, now time.Time) (failed []*pb.Result, _ error) {
	if flags.OperatorErrors() == nil {
		return nil, nil
	}
	was, err := CommittedPlan(last)
	if err != nil {
		return nil, err
	}
	seen := map[*plan.Node]bool{}
	for _, rejection := range flags.OperatorErrors() {
		for _, n := range resultsAfter(was, rejection.Operator) {
			if seen[n] || checkpoint.RecordOf(last, n.Name) == nil {
				continue
			}
			seen[n] = true
			failure := &pb.ResultFailure{Error: rejection.Error, AtUs: now.UnixMicro(), MaxBad: flags.MaxBad}
			failure.Views = viewsReadBy(was, n)
			failure.Definition = definitionOf(was, failure.Views)
			failure.Inputs, _ = requiredInputs(last, was, n) // CanSetAside has checked them
			failed = append(failed, checkpoint.Failed(last, n, failure))
		}
	}
	return failed, nil
}

// viewsReadBy returns the materialized views that the SQL of a result reads, including itself.
func viewsReadBy(p *plan.Plan, result *plan.Node) (views []string) {
	relations := map[string]*plan.Relation{}
	var queue []string
	for _, r := range p.Relations {
		relations[r.ID] = r
		if slices.Contains(r.Nodes, result.Name) {
			queue = append(queue, r.ID)
		}
	}
	for ; len(queue) > 0; queue = queue[1:] {
		r := relations[queue[0]]
		if r == nil {
			continue
		}
		delete(relations, r.ID)
		queue = append(queue, r.Reads...)
		if r.Kind == plan.MaterializedRelation {
			views = append(views, r.Name)
		}
	}
	return views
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
		if s.View == "" || slices.Contains(views, s.View) {
			texts = append(texts, strings.TrimSpace(s.Text))
		}
	}
	slices.Sort(texts)
	return plan.Hash(texts)
}

// isRedefined reports whether an outline has changed or removed a failed result.
func isRedefined(r *pb.Result, outline *plan.Plan) bool {
	return r.Failure.Definition != definitionOf(outline, r.Failure.Views)
}

// stillFailed returns the failed results of last that a start of an outline does not build again.
func stillFailed(outline *plan.Plan, flags Flags, last *pb.Manifest) (failed []*pb.Result) {
	if len(flags.Resnapshot) > 0 { // it changes their input
		return nil
	}
	isRetried := map[string]bool{} // by error, which a result shares with its readers
	for _, r := range checkpoint.FailedResults(last) {
		if slices.Contains(flags.Rebuild, r.Name) || slices.Contains(flags.Retry, r.Name) {
			isRetried[r.Failure.Error] = true
		}
	}
	for _, r := range checkpoint.FailedResults(last) {
		if !isRetried[r.Failure.Error] && !isRedefined(r, outline) {
			failed = append(failed, r)
		}
	}
	return failed
}

// withoutFailedResults returns the outline that a start from last compiles. last may be nil.
func withoutFailedResults(outline *plan.Plan, flags Flags, last *pb.Manifest) (*plan.Plan, error) {
	if !flags.continuesFailures(last) {
		return outline, nil
	}
	failed, err := newFailures(flags, last, time.Time{})
	if err != nil {
		return nil, err
	}
	var views, sinks []string
	for _, r := range append(failed, stillFailed(outline, flags, last)...) {
		if r.Sink {
			sinks = append(sinks, r.Operator)
		} else {
			views = append(views, r.Name)
		}
	}
	return planner.WithoutResults(outline, views, sinks), nil
}

// setAside returns the operators of the results in the plan of old that have just failed. Their
// removal is no loss.
func setAside(flags Flags, old *pb.Manifest) (operators []string, _ error) {
	failed, err := newFailures(flags, old, time.Time{})
	for _, r := range failed {
		operators = append(operators, r.Operator)
	}
	return operators, err
}
