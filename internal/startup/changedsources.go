package startup

import (
	"fmt"
	"maps"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// If a migration changes a column or the key of a captured table, the job takes the first of these
// steps that works, however the table is declared and whoever reads it:
//
//	rebuild the readers of a changed column from a new source, while the old one serves the others
//	read the table again, and rebuild the results whose columns have changed
//	set aside the results that read the column
//	stop, because each step would lose state
//
// Each step sets aside the readers of a retyped column that need every change; see losesChanges.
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

// losesChanges reports whether a reader of a retyped column is set aside although no later build can
// restore its rows. It needs every change, so it could not continue even if the job stopped for it.
// However, a stop would keep the unread rows of a stream.
func losesChanges(p *plan.Plan, cause pb.Rejection_Cause, result *plan.Node) bool {
	isStream := func(source *plan.Node) bool { return !isRepeatable(source) }
	if cause != pb.Rejection_RETYPED_COLUMN || slices.ContainsFunc(p.SourcesOf(result), isStream) {
		return false
	}
	return planner.NeedsEveryChange(upstreamOf(p, result))
}

func upstreamOf(p *plan.Plan, n *plan.Node) (nodes []*plan.Node) {
	p.WalkUpstream(n, func(x *plan.Node) bool {
		nodes = append(nodes, x)
		return true
	})
	return nodes
}

// isEssential reports whether a source in SQL cannot continue without the column of a rejection,
// because that is part of its key or of a stored history.
func isEssential(p *plan.Plan, r *pb.Rejection) bool {
	n := p.Node(r.Operator)
	if n == nil || n.Source.Capture == nil || sqlInputOf(p, r.Operator) == nil {
		return false
	}
	return n.Source.History != "" || slices.Contains(n.Source.Capture.Key, r.Column)
}

// resultsLostTo returns the results that a rejection fails in spite of any remedy.
func resultsLostTo(p *plan.Plan, manifest *pb.Manifest, r *pb.Rejection) []*plan.Node {
	recovers := func(n *plan.Node) bool { return !losesChanges(p, r.Cause, n) }
	return slices.DeleteFunc(resultsFailedBy(p, manifest, r), recovers)
}

// nodesKeptAfter returns the nodes downstream of all sources of a rejected table, apart from those
// that only the given results need.
func nodesKeptAfter(p *plan.Plan, r *pb.Rejection, without []*plan.Node) (nodes []*plan.Node) {
	isNeeded := map[int]bool{}
	for _, n := range slices.Backward(p.Nodes) {
		isNeeded[n.ID] = isNeeded[n.ID] || (n.IsResult() && !slices.Contains(without, n))
		for _, in := range n.Inputs {
			isNeeded[in] = isNeeded[in] || isNeeded[n.ID]
		}
	}
	source := p.Node(r.Operator)
	for _, n := range p.Nodes {
		if n.IsTwinOf(source) {
			nodes = append(nodes, p.Downstream(n)...)
		}
	}
	return slices.DeleteFunc(nodes, func(n *plan.Node) bool { return len(without) > 0 && !isNeeded[n.ID] })
}

// yieldsToSnapshot reports whether a new snapshot of a table may remedy a rejection.
func yieldsToSnapshot(p *plan.Plan, manifest *pb.Manifest, r *pb.Rejection) bool {
	causes := []pb.Rejection_Cause{pb.Rejection_CHANGED_TABLE, pb.Rejection_RETYPED_COLUMN, pb.Rejection_LOST_INPUT}
	if !slices.Contains(causes, r.Cause) {
		return false
	}
	source := p.Node(r.Operator)
	if source == nil || !isRepeatable(source) || needsOwner(p, r, resultsAfter(p, r.Operator)) {
		return false
	}
	// The snapshot skips the unread changes in all sources of the table.
	kept := nodesKeptAfter(p, r, resultsLostTo(p, manifest, r))
	return len(kept) > 0 && !planner.NeedsEveryChange(kept)
}

// yieldsToNewSource reports whether a source can continue without a renamed or retyped column for
// some results, while the column's readers are built again. As after any DDL, the connector then
// checks that the remaining columns have kept their values.
func yieldsToNewSource(p *plan.Plan, manifest *pb.Manifest, r *pb.Rejection) bool {
	source := p.Node(r.Operator)
	hasChanged := r.Column != "" && r.Cause != pb.Rejection_DROPPED_COLUMN
	if !hasChanged || source == nil || sqlInputOf(p, r.Operator) == nil || !isRepeatable(source) {
		return false
	}
	if len(source.Source.Capture.Key) == 0 || isEssential(p, r) { // Without a key, all columns identify a row.
		return false
	}
	readers := resultsFailedBy(p, manifest, r)
	for _, n := range readers {
		if !(Containment{Plan: p}).startsOver(n) && !losesChanges(p, r.Cause, n) {
			return false
		}
	}
	return len(readers) > 0 && len(nodesKeptAfter(p, r, readers)) > 0
}

func hasRemedy(p *plan.Plan, manifest *pb.Manifest, r *pb.Rejection) bool {
	return yieldsToNewSource(p, manifest, r) || yieldsToSnapshot(p, manifest, r)
}

// CanContinue reports whether another start may overcome some rejections, by reading tables again or
// without the results that they fail.
func (c Containment) CanContinue(manifest *pb.Manifest, rejections []*pb.Rejection) bool {
	mayRecover := func(r *pb.Rejection) bool { return hasRemedy(c.Plan, manifest, r) }
	rest := slices.DeleteFunc(slices.Clone(rejections), mayRecover)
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
			cause, change := pb.Rejection_CHANGED_TABLE, "has been renamed"
			if source.Schema.HasField(f.Name) {
				cause, change = pb.Rejection_RETYPED_COLUMN, "has changed its type"
			}
			text := fmt.Sprintf("column %q of table %q %s", f.Name, source.Node.TableName(), change)
			all = append(all, &pb.Rejection{Operator: was.Name, Cause: cause, Column: f.Name, Error: text})
		}
	}
	if all == nil {
		return nil
	}
	schemas := a.input.Schemas()
	for _, n := range a.input.Dormant { // Its recorded columns would hide the change.
		for _, twin := range a.input.Sources {
			if twin.Node.IsTwinOf(n) {
				schemas[n.Name] = twin.Schema
			}
		}
	}
	if _, err := a.bind(schemas); err == nil { // as after an enum has gained a label
		return nil
	}
	return all
}

// findLostNames returns a rejection for each source whose stored rows no longer belong to their
// names. Its reader would notice too, but a view might have been built from these rows by then.
func (a *analysis) findLostNames() (all []*pb.Rejection) {
	for _, source := range a.input.Sources {
		if was, _ := a.continuedCapture(source); was != nil && a.facts.Stored.HasLostName(was, a.Plan) {
			text := fmt.Sprintf("a rename has replaced table %q or one of its columns", source.Node.TableName())
			all = append(all, checkpoint.NewRejection(was.Name, pb.Rejection_CHANGED_TABLE, text))
		}
	}
	return all
}

// findRelabeledColumns returns a rejection for each column in use whose enum has lost a label, in the
// tables that have a retyped column. A reader reports only one column, and the statements over the
// others would compare new values with the old labels.
func (a *analysis) findRelabeledColumns() (all []*pb.Rejection) {
	retyped := a.intent.retypedTables(a.facts.Stored)
	for _, source := range a.input.Sources {
		if !slices.Contains(retyped, source.Node.TableName()) {
			continue
		}
		was, known := a.continuedCapture(source)
		if was == nil {
			continue
		}
		for _, f := range known.Fields() {
			now, exists := source.Schema.FieldsByName(f.Name)
			if !exists || was.ColumnIndex(f.Name) < 0 || !losesLabel(f.Type, now[0].Type) {
				continue
			}
			text := fmt.Sprintf("the labels of column %q of table %q have changed", f.Name, source.Node.TableName())
			all = append(all, &pb.Rejection{Operator: was.Name, Cause: pb.Rejection_RETYPED_COLUMN, Column: f.Name,
				Error: text})
		}
	}
	return all
}

func losesLabel(was, now arrow.DataType) bool {
	return types.Contains(was, types.IsEnum) && !operator.Contains(was, now)
}

// hasColumn reports whether the table has a column with the name and the type of f.
func (s Source) hasColumn(f arrow.Field) bool {
	now, exists := s.Schema.FieldsByName(f.Name)
	return exists && arrow.TypeEqual(now[0].Type, f.Type)
}

// withNewCopies returns the intent of a start that reads the changed tables again, instead of setting
// their readers aside. how is newSources or newSnapshots. It returns false if that remedies no
// rejection. earlier lists the rejections of the term before, which a copy has not remedied.
func (in Intent) withNewCopies(how remedy, last *pb.Manifest, earlier []*pb.Rejection) (Intent, bool) {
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
		if isRepeated(r, earlier) || !hasRemedy(stored, last, r) {
			next.Rejections = append(next.Rejections, r)
			continue
		}
		next.remedied = append(next.remedied, r)
		// If a snapshot would skip needed changes, a new source is the only remedy.
		keepsSource := (how == newSources && yieldsToNewSource(stored, last, r)) || !yieldsToSnapshot(stored, last, r)
		if table := stored.TableReadBy(r.Operator); !keepsSource && !slices.Contains(next.Resnapshot, table) {
			next.Resnapshot = append(slices.Clip(next.Resnapshot), table)
		}
	}
	for _, r := range next.remedied {
		if !slices.Contains(next.Resnapshot, stored.TableReadBy(r.Operator)) {
			next.retyped = append(next.retyped, r)
		}
	}
	if how == newSources {
		return next, next.retyped != nil
	}
	return next, next.remedied != nil
}

// retypedTables returns edit.Facts.Retyped.
func (in Intent) retypedTables(stored *plan.Plan) (tables []string) {
	for _, r := range in.retyped {
		tables = append(tables, stored.TableReadBy(r.Operator))
	}
	return tables
}

// checkRetyped fails if a source that continues in a plan still reads a retyped column.
func (in Intent) checkRetyped(p *plan.Plan) error {
	for _, r := range in.retyped {
		if n := p.Node(r.Operator); n != nil && n.ColumnIndex(r.Column) >= 0 {
			return base.WithKind(base.Invalid, fmt.Errorf("the job's state depends on the earlier values of %q", r.Column))
		}
	}
	return nil
}

func isRepeated(r *pb.Rejection, earlier []*pb.Rejection) bool {
	return slices.ContainsFunc(earlier, func(e *pb.Rejection) bool { return e.Error == r.Error })
}
