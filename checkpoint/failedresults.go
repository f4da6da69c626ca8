package checkpoint

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/plan"
)

// A failed result has no operators and no state. Only its record stays, with the error and the last
// rows of a view. Each start decides anew whether to plan it.

const (
	// Each attempt builds a result from the beginning, so the wait between two attempts doubles.
	firstRetryWait = time.Minute
	lastRetryWait  = 6 * time.Hour
	// forgetFailures is the time without a failure after which the wait is short again.
	forgetFailures = 24 * time.Hour

	// maxWarnedTables is the number of mirrored tables that get a warning each.
	maxWarnedTables = 4
)

// MaxCrashes is the number of processes that may die in a row during a build, without a checkpoint
// between them, before the build fails.
const MaxCrashes = 5

// NewRejection returns a rejection whose text may be stored.
func NewRejection(operator string, cause pb.Rejection_Cause, text string) *pb.Rejection {
	return &pb.Rejection{Operator: operator, Cause: cause, Error: StorableError(text)}
}

// StorableError returns the text of an error without secrets, and within the length that a manifest stores.
func StorableError(text string) string { return fmt.Sprintf("%.*s", maxFailureText, storable(text)) }

func storable(text string) string { return strings.ToValidUTF8(secret.Redact(text), "\uFFFD") }

// CrashLoop returns the rejection of a build that has reached MaxCrashes.
func CrashLoop() *pb.Rejection {
	return &pb.Rejection{Cause: pb.Rejection_CRASHES, Error: fmt.Sprintf("%d processes in a row have ended during its "+
		"build without a checkpoint, perhaps because they ran out of memory", MaxCrashes)}
}

// FailedResults returns the records of the results that the job has set aside. The manifest may be
// nil.
func FailedResults(manifest *pb.Manifest) (failed []*pb.Result) {
	for _, r := range manifest.GetResults() {
		if r.Failure != nil {
			failed = append(failed, r)
		}
	}
	return failed
}

// Failed returns the record that a result of the manifest's plan has after a failure, with the
// rows that readers see. These refer to the objects of the manifest.
func Failed(manifest *pb.Manifest, p *plan.Plan, n *plan.Node, failure *pb.ResultFailure, now time.Time) *pb.Result {
	r := proto.CloneOf(RecordOf(manifest, n.Name))
	r.Failure = failure
	if now.Sub(time.UnixMicro(r.FailedUs)) > forgetFailures {
		r.Failures = 0
	}
	r.Failures++
	r.FailedUs = now.UnixMicro()
	if n.View != nil {
		r.Rows = LastRows(manifest, p, n) // even without rows, readers need its columns
		r.Awaits, r.Indexes = nil, nil
	}
	return r
}

// RetryAt returns when the wait after the last failure of a result ends.
func RetryAt(r *pb.Result) time.Time {
	return time.UnixMicro(r.FailedUs).Add(min(firstRetryWait<<min(r.Failures-1, 16), lastRetryWait))
}

// IsDeclined reports whether a failed result is a table that its mirror does not even try to copy,
// for example because it has no key. Each listing of the tables decides that anew.
func IsDeclined(r *pb.Result) bool { return r.Mirror != "" && r.Failure.Definition == "" }

// RecordFailures follows RecordResults in the first manifest after last, which may be nil. It adds
// the failed results that the plan lacks. If the plan builds a failed view again, readers keep its
// last rows meanwhile. The rows in failed must refer to the objects of last.
func RecordFailures(manifest, last *pb.Manifest, failed []*pb.Result) {
	if len(failed) == 0 {
		return
	}
	type key struct{ kind, name string }
	planned := map[key]*pb.Result{}
	for _, r := range manifest.Results {
		planned[key{KindOfResult(r), r.Name}] = r
	}
	objects := newObjectIndex(manifest)
	for _, r := range failed {
		r = proto.CloneOf(r)
		rows := r.Rows
		for _, p := range rows.GetStage().GetPartitions() {
			for _, ref := range p.Refs {
				ref.Object = objects.intern(last.Objects[ref.Object])
			}
		}
		again := planned[key{KindOfResult(r), r.Name}]
		if again == nil {
			if r.Mirror == "" { // otherwise the table has been dropped or excluded
				manifest.Results = append(manifest.Results, r)
			}
			continue
		}
		again.Failures, again.FailedUs = r.Failures, r.FailedUs
		if again.Failure.GetError() == r.Failure.Error { // a mirror still sets its table aside for this error
			again.Failure = r.Failure
		}
		if rows.GetStage() != nil && Building(manifest, again.Operator) && LacksRows(again) {
			again.Rows = rows
		}
	}
	dropUnreferenced(manifest)
}

// KindOfResult returns "view", "sink" or, in a mirror, "table".
func KindOfResult(r *pb.Result) string {
	switch {
	case r.Mirror != "":
		return "table"
	case r.Sink:
		return "sink"
	}
	return "view"
}

// FailureWarnings describes failed results with their remedies. A warning has several lines if its
// error has. After the first few mirrored tables, it only counts the others.
func FailureWarnings(failed []*pb.Result) (warnings []string) {
	tables := 0
	for _, r := range failed {
		if r.Mirror == "" {
			warnings = append(warnings, fmt.Sprintf("The %s %q has failed, and the job continues without it: %s\n%s",
				KindOfResult(r), r.Name, r.Failure.Error, remedyFor(r)))
		} else if tables++; tables <= maxWarnedTables { // its error ends with the remedy
			warnings = append(warnings, fmt.Sprintf("The table %q is set aside: %s", r.Name, r.Failure.Error))
		}
	}
	if tables > maxWarnedTables {
		warnings = append(warnings,
			fmt.Sprintf("In all, %d tables are set aside. sabot status --tables has the reasons.", tables))
	}
	return warnings
}

func remedyFor(r *pb.Result) string {
	if r.Failure.LosesInput {
		return fmt.Sprintf("The job does not try it again, because its earlier input may be gone: any other remedy applies "+
			"only after you restore the savepoint that keeps its state. To build it from the input that remains instead, "+
			"start the job with --rebuild %s --allow-state-loss.%s", r.Name, RebuildCaution(r))
	}
	return fmt.Sprintf("Change its query, or fix the cause. The job then builds it again at its next retry, or at once "+
		"if you start it with --rebuild %s.", r.Name)
}

// RebuildCaution returns a sentence that must follow the advice to accept the loss of a failed result's
// state, with a leading space, or "".
func RebuildCaution(r *pb.Result) string {
	if !r.Sink {
		return ""
	}
	return " A sink that appends then gets those rows a second time, unless you give it another destination."
}

// FailureReason returns the first line of the error of a failed result, and "" for any other. If that line
// introduces a paragraph, such as the SQL that fixes the error, it includes the paragraph.
func FailureReason(r *pb.Result) string {
	reason, rest, _ := strings.Cut(r.Failure.GetError(), "\n")
	if strings.HasSuffix(reason, ":") {
		paragraph, _, _ := strings.Cut(strings.TrimSpace(rest), "\n\n")
		reason += " " + strings.ReplaceAll(paragraph, "\n", " ")
	}
	return reason
}

// HasFailedResults reports whether a manifest, which may be nil, has a result that is set aside.
func HasFailedResults(manifest *pb.Manifest) bool {
	return slices.ContainsFunc(manifest.GetResults(), hasFailed)
}

func hasFailed(r *pb.Result) bool { return r.Failure != nil }
