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
	"github.com/sabot-stream/sabot/internal/planner"
)

// If a migration changes a column or the key of a captured table, the job takes the first of these
// steps that works, however the table is declared and whoever reads it:
//
//	read the table again, and rebuild the results whose columns have changed
//	set aside the results that read the column
//	stop, because either step would lose state
//
// Other errors of a source, such as a refused login or a lost log, may be mistakes of the job's
// owner; see needsOwner.

// needsOwner reports whether the owner of the job must decide how to continue after a rejection,
// which fails the given results.
func needsOwner(p *plan.Plan, r *pb.Rejection, results []*plan.Node) bool {
	if r.Cause != pb.Rejection_SOURCE && r.Cause != pb.Rejection_LOST_INPUT {
		return false
	}
	n := p.Node(r.Operator)
	if n != nil && n.Mirror != nil && n.Mirror.Role == plan.MirrorQuery && !p.Node(n.Mirror.Name).Mirror.OnDemand {
		return false // An error of the whole database also reaches the mirror's own sources.
	}
	isFromClient := p.Script.ClientViews()
	for _, n := range results {
		if n.View == nil || !isFromClient[n.View.Name] {
			return true
		}
	}
	return false
}

// yieldsToSnapshot reports whether a new snapshot of a table may remedy a rejection.
func yieldsToSnapshot(p *plan.Plan, r *pb.Rejection) bool {
	if r.Cause != pb.Rejection_CHANGED_TABLE && r.Cause != pb.Rejection_LOST_INPUT {
		return false
	}
	source := p.Node(r.Operator)
	if source == nil || !isRepeatable(source) || needsOwner(p, r, resultsAfter(p, r.Operator)) {
		return false
	}
	// The snapshot skips the unread changes in all sources of the table.
	return !slices.ContainsFunc(p.Nodes, func(n *plan.Node) bool {
		return n.IsTwinOf(source) && planner.NeedsEveryChange(p.Downstream(n))
	})
}

// CanContinue reports whether another start may overcome some rejections, by new snapshots or
// without the results that they fail.
func (c Containment) CanContinue(manifest *pb.Manifest, rejections []*pb.Rejection) bool {
	rest := slices.DeleteFunc(slices.Clone(rejections), func(r *pb.Rejection) bool { return yieldsToSnapshot(c.Plan, r) })
	return len(rest) == 0 || c.CanSetAside(manifest, rest)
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
	for _, source := range a.input.Sources {
		was, known := a.continuedCapture(source)
		if was == nil {
			continue
		}
		for _, f := range known.Fields() {
			if was.ColumnIndex(f.Name) < 0 || source.hasLost(f.Name) || source.hasColumn(f) {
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

// hasColumn reports whether the table has a column with the name and the type of f.
func (s Source) hasColumn(f arrow.Field) bool {
	now, exists := s.Schema.FieldsByName(f.Name)
	return exists && arrow.TypeEqual(now[0].Type, f.Type)
}

// withNewSnapshots returns the intent of a start that reads the changed tables again, instead of
// setting their readers aside. It returns false if that remedies no rejection. earlier lists the
// rejections of the term before, which a snapshot has not remedied.
func (in Intent) withNewSnapshots(last *pb.Manifest, earlier []*pb.Rejection) (Intent, bool) {
	if len(in.Rejections) == 0 {
		return in, false
	}
	stored, err := checkpoint.PlanOf(last)
	if err != nil { // the start reports it
		return in, false
	}
	next := in
	next.Rejections = nil
	for _, r := range in.Rejections {
		if isRepeated(r, earlier) || !yieldsToSnapshot(stored, r) {
			next.Rejections = append(next.Rejections, r)
			continue
		}
		next.remedied = append(next.remedied, r)
		if table := stored.TableReadBy(r.Operator); !slices.Contains(next.Resnapshot, table) {
			next.Resnapshot = append(slices.Clip(next.Resnapshot), table)
		}
	}
	return next, next.remedied != nil
}

func isRepeated(r *pb.Rejection, earlier []*pb.Rejection) bool {
	return slices.ContainsFunc(earlier, func(e *pb.Rejection) bool { return e.Error == r.Error })
}
