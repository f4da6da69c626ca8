package startup

import (
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
)

// The error of a source stops the job, unless it concerns only client views. Clients cannot pass
// --resnapshot, so the job applies that remedy by itself after a migration. If that is no remedy,
// it sets the views aside.

func concernsSource(r *pb.Rejection) bool {
	return r.Cause == pb.Rejection_SOURCE || r.Cause == pb.Rejection_CHANGED_TABLE
}

// areClientViews reports whether there are results, and clients have created all of them.
func areClientViews(p *plan.Plan, results []*plan.Node) bool {
	isFromClient := p.Script.ClientViews()
	for _, n := range results {
		if n.View == nil || !isFromClient[n.View.Name] {
			return false
		}
	}
	return len(results) > 0
}

// clientSourceRejections returns a rejection for each source that could not be described, unless
// one of them may yet respond.
func (a *attempt) clientSourceRejections() (all []*pb.Rejection) {
	for _, name := range slices.Sorted(maps.Keys(a.input.Failed)) {
		err := a.input.Failed[name]
		if base.KindOf(err) == base.Retry {
			return nil
		}
		all = append(all, checkpoint.NewRejection(name, pb.Rejection_SOURCE, err.Error()))
	}
	return all
}

// withNewSnapshot returns the flags of a start that reads a changed table again, instead of setting
// its readers aside. It returns false if there is no such table, or if a new snapshot cannot help.
func (f Flags) withNewSnapshot(stored *plan.Plan) (Flags, bool) {
	if stored == nil || len(f.Rejections) != 1 || f.Rejections[0].Cause != pb.Rejection_CHANGED_TABLE {
		return f, false
	}
	r, source := f.Rejections[0], stored.Node(f.Rejections[0].Operator)
	hasBeenTried := slices.ContainsFunc(f.earlierRejections, func(e *pb.Rejection) bool { return e.Error == r.Error })
	if hasBeenTried || source == nil || !isRepeatable(source) {
		return f, false
	}
	f.Rejections, f.Resnapshot = nil, []string{plan.TableOfSource(r.Operator)}
	return f, true
}
