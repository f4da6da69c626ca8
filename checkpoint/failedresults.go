package checkpoint

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/plan"
)

// A failed result has no operators and no state. Only its record stays, with the error and the last
// rows of a view. Each start decides anew whether to plan it.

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

// Failed returns the record that a result of the manifest's plan has after a failure, which it
// completes with the rows that readers see. These refer to the objects of the manifest.
func Failed(manifest *pb.Manifest, n *plan.Node, failure *pb.ResultFailure) *pb.Result {
	r := proto.CloneOf(RecordOf(manifest, n.Name))
	r.Failure = failure
	r.Failures++
	if n.View == nil {
		return r
	}
	node, _ := json.Marshal(n) // a manifest has it as JSON
	table := find(manifest.Tables, func(t *pb.Table) bool { return t.Operator == n.Name })
	if Building(manifest, n.Name) {
		failure.Rows = ReplacedViewOf(manifest, r.Name)
	} else {
		failure.Rows = ReplaceView(manifest, r.Name, node, table)
	}
	if failure.Rows == nil { // readers still need its columns
		failure.Rows = &pb.ReplacedView{Name: r.Name, Node: node, Table: table, Id: r.Id}
	}
	return r
}

// RecordFailures follows RecordResults in the first manifest after last, which may be nil. It adds
// the failed results that the plan lacks. If the plan builds a failed view again, readers keep its
// last rows meanwhile. The rows in failed must refer to the objects of last.
func RecordFailures(manifest, last *pb.Manifest, failed []*pb.Result) {
	if len(failed) == 0 {
		return
	}
	objects := newObjectIndex(manifest)
	for _, r := range failed {
		r = proto.CloneOf(r)
		rows := r.Failure.Rows
		for _, p := range rows.GetStage().GetPartitions() {
			for _, ref := range p.Refs {
				ref.Object = objects.intern(last.Objects[ref.Object])
			}
		}
		again := find(manifest.Results, func(x *pb.Result) bool { return x.Name == r.Name && x.Sink == r.Sink })
		if again == nil {
			manifest.Results = append(manifest.Results, r)
			continue
		}
		again.Failures = r.Failures
		if rows.GetStage() != nil && Building(manifest, again.Operator) && ReplacedViewOf(manifest, r.Name) == nil {
			manifest.Build.Replaced = append(manifest.Build.Replaced, rows)
		}
	}
	dropUnreferenced(manifest)
}

// KindOfResult returns "view" or "sink".
func KindOfResult(r *pb.Result) string {
	if r.Sink {
		return "sink"
	}
	return "view"
}

// FailureWarning describes a failed result and its remedy. It has several lines if the error has.
func FailureWarning(r *pb.Result) string {
	return fmt.Sprintf("The %s %q has failed, and the job continues without it: %s\nTo build it again, change its query, "+
		"or fix the cause and start the job with --rebuild %s.", KindOfResult(r), r.Name, r.Failure.Error, r.Name)
}

// FailureReason returns the first line of the error of a failed result, and "" for any other.
func FailureReason(r *pb.Result) string {
	reason, _, _ := strings.Cut(r.Failure.GetError(), "\n")
	return reason
}

// HasFailedResults reports whether a manifest, which may be nil, has a result that is set aside.
func HasFailedResults(manifest *pb.Manifest) bool {
	return slices.ContainsFunc(manifest.GetResults(), hasFailed)
}

func hasFailed(r *pb.Result) bool { return r.Failure != nil }
