package checkpoint

import (
	"cmp"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// ResultState says whether a view or a sink is up to date.
type ResultState string

// The states of a result.
const (
	ResultBuilding ResultState = "building" // readers see no rows, or earlier ones
	ResultServing  ResultState = "serving"
	ResultFailed   ResultState = "failed" // the job continues without it
)

// ResultSummary describes a view or a sink.
type ResultSummary struct {
	Kind     string      `json:"kind"` // view or sink
	Name     string      `json:"name"`
	State    ResultState `json:"state"`
	Progress string      `json:"progress,omitempty"` // of a build, as from DescribeWait
	Reason   string      `json:"reason,omitempty"`   // of a failure, as from FailureReason
}

// SummarizeResult describes a result of a manifest.
func SummarizeResult(manifest *pb.Manifest, r *pb.Result) ResultSummary {
	s := ResultSummary{Kind: KindOfResult(r), Name: r.Name, State: ResultServing, Progress: DescribeWait(manifest, r)}
	var failure *pb.OutputFailure
	if r.Sink && r.Mirror == "" {
		failure = FailedSinks(manifest)[r.Operator]
	}
	switch {
	case hasFailed(r):
		s.State, s.Reason = ResultFailed, FailureReason(r)
	case failure != nil:
		s.State = ResultFailed
		s.Reason, _, _ = strings.Cut(failure.Error, "\n")
	case s.Progress != "":
		s.State = ResultBuilding
	}
	return s
}

// SummarizeResults describes all views and then all sinks, in the order of their names. It omits
// mirrored tables.
func SummarizeResults(manifest *pb.Manifest) (all []ResultSummary) {
	for _, r := range manifest.Results {
		if r.Mirror == "" {
			all = append(all, SummarizeResult(manifest, r))
		}
	}
	slices.SortFunc(all, func(a, b ResultSummary) int {
		return cmp.Or(cmp.Compare(b.Kind, a.Kind), cmp.Compare(a.Name, b.Name))
	})
	return all
}
