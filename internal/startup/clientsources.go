package startup

import (
	"fmt"
	"maps"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
)

// The error of a source stops the job, unless it concerns only client views, or is a migration
// under the queries of a mirror. Nobody is there to pass --resnapshot, so the job applies that
// remedy by itself after a migration. If that is no remedy, it sets the views aside.

func concernsSource(r *pb.Rejection) bool {
	return r.Cause == pb.Rejection_SOURCE || r.Cause == pb.Rejection_CHANGED_TABLE
}

// queriesMirror reports whether a node, which may be nil, reads a table of a mirror that also has a destination.
func queriesMirror(p *plan.Plan, n *plan.Node) bool {
	return n != nil && n.Mirror != nil && n.Mirror.Role == plan.MirrorQuery && !p.Node(n.Mirror.Name).Mirror.OnDemand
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
func (a *analysis) clientSourceRejections() (all []*pb.Rejection) {
	for _, name := range slices.Sorted(maps.Keys(a.input.Failed)) {
		err := a.input.Failed[name]
		if base.KindOf(err) == base.Retry {
			return nil
		}
		all = append(all, checkpoint.NewRejection(name, pb.Rejection_SOURCE, err.Error()))
	}
	return all
}

// findChangedColumns returns a rejection for each column in use that a migration has renamed or
// retyped, if the plan no longer fits its tables. An edit would fail before any reader could report it.
func (a *analysis) findChangedColumns() (all []*pb.Rejection) {
	hasClientViews := len(a.facts.Stored.Script.ClientViews()) > 0
	for _, source := range a.input.Sources {
		was, known := a.continuedCapture(source)
		if was == nil || (!hasClientViews && !queriesMirror(a.facts.Stored, was)) {
			continue
		}
		for _, f := range known.Fields() {
			now, exists := source.Schema.FieldsByName(f.Name)
			if was.ColumnIndex(f.Name) < 0 || source.hasLost(f.Name) || (exists && arrow.TypeEqual(now[0].Type, f.Type)) {
				continue
			}
			text := fmt.Sprintf("column %q of table %q has been renamed, or has changed its type", f.Name,
				source.Node.TableName())
			all = append(all, &pb.Rejection{Operator: was.Name, Cause: pb.Rejection_CHANGED_TABLE, Column: f.Name, Error: text})
		}
	}
	if all == nil {
		return nil
	}
	if _, err := a.bind(a.input.Schemas()); err == nil { // as after an enum has gained a label
		return nil
	}
	return all
}

// withNewSnapshots returns the intent of a start that reads the changed tables again, instead of
// setting their readers aside. It returns false unless that may remedy all rejections. earlier
// lists the rejections of the term before, which a snapshot has not remedied.
func (in Intent) withNewSnapshots(earlier []*pb.Rejection) (Intent, bool) {
	stored := in.clients.stored
	if stored == nil || len(in.Rejections) == 0 {
		return in, false
	}
	var tables []string
	for _, r := range in.Rejections {
		source := stored.Node(r.Operator)
		hasBeenTried := slices.ContainsFunc(earlier, func(e *pb.Rejection) bool { return e.Error == r.Error })
		if r.Cause != pb.Rejection_CHANGED_TABLE || hasBeenTried || source == nil || !isRepeatable(source) {
			return in, false
		}
		tables = append(tables, source.TableName())
	}
	in.Rejections = nil
	in.Resnapshot = slices.Compact(slices.Sorted(slices.Values(slices.Concat(in.Resnapshot, tables))))
	return in, true
}
