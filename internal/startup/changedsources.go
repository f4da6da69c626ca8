package startup

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// If a migration changes a column or the key of a captured table, or the table's log is lost, the job
// takes the first of these steps that works, however the table is declared and whoever reads it:
//
//	rebuild the readers of a changed column from a new source, while the old one serves the others
//	read the table again, and rebuild the results whose columns have changed
//	set aside the affected results; see Containment
//
// The first two steps skip changes, so they set aside the affected results that need every change.

// isEssential reports whether a source in SQL cannot continue without the column of a rejection,
// because that is part of its key or of a stored history.
func isEssential(p *plan.Plan, r *pb.Rejection) bool {
	n := p.Node(r.Operator)
	if n == nil || n.Source.Capture == nil || sqlInputOf(p, r.Operator) == nil {
		return false
	}
	return n.Source.History != "" || slices.Contains(n.Source.Capture.Key, r.Column)
}

// resultsLostTo returns the results that a rejection fails in spite of any remedy, because they need
// every change of its table.
func resultsLostTo(p *plan.Plan, manifest *pb.Manifest, r *pb.Rejection) (lost []*plan.Node) {
	followsTable := map[*plan.Node]bool{}
	for _, n := range nodesKeptAfter(p, r, nil) {
		followsTable[n] = true
	}
	for _, result := range resultsFailedBy(p, manifest, r) {
		var path []*plan.Node
		p.WalkUpstream(result, func(n *plan.Node) bool {
			if followsTable[n] {
				path = append(path, n)
			}
			return followsTable[n]
		})
		if !result.IsMirrored() && planner.NeedsEveryChange(path) {
			lost = append(lost, result)
		}
	}
	return lost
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
	causes := []pb.Rejection_Cause{pb.Rejection_CHANGED_TABLE, pb.Rejection_RETYPED_COLUMN, pb.Rejection_LOST_INPUT,
		pb.Rejection_LOST_LOG}
	if !slices.Contains(causes, r.Cause) {
		return false
	}
	source := p.Node(r.Operator)
	if source == nil || !isRepeatable(source) {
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
	readers, lost := resultsFailedBy(p, manifest, r), resultsLostTo(p, manifest, r)
	for _, n := range readers {
		if !startsOver(n) && !slices.Contains(lost, n) {
			return false
		}
	}
	return len(readers) > 0 && len(nodesKeptAfter(p, r, readers)) > 0
}

// hasRemedy reports whether the job may read a table again to overcome a rejection.
func (c Containment) hasRemedy(manifest *pb.Manifest, r *pb.Rejection) bool {
	if !yieldsToNewSource(c.Plan, manifest, r) && !yieldsToSnapshot(c.Plan, manifest, r) {
		return false
	}
	return !c.NoSelfHealing || (!concernsSource(r) && resultsLostTo(c.Plan, manifest, r) == nil)
}

// CanContinue reports whether another start may overcome some rejections, by reading tables again or
// without the results that they fail.
func (c Containment) CanContinue(manifest *pb.Manifest, rejections []*pb.Rejection) bool {
	var rest []*pb.Rejection
	for _, r := range rejections {
		if !c.hasRemedy(manifest, r) && !c.mayReplaceState(manifest, r) {
			rest = append(rest, r)
		}
	}
	return len(rest) == 0 || c.CanSetAside(manifest, rest)
}

// sourceRejections returns a rejection for each source that could not be described, unless
// one of them may yet respond.
func (a *analysis) sourceRejections() (all []*pb.Rejection) {
	for _, name := range slices.Sorted(maps.Keys(a.input.Failed)) {
		err := a.input.Failed[name]
		if base.KindOf(err) == base.Retry {
			return nil
		}
		r := checkpoint.NewRejection(name, pb.Rejection_SOURCE, err.Error())
		// A source checks its log before the reader does if its columns have changed too.
		if change, ok := errors.AsType[*connectors.ChangeError](err); ok && change.LosesLog() {
			r.Cause, r.Change = pb.Rejection_LOST_LOG, checkpoint.StorableError(change.Error())
		}
		all = append(all, r)
	}
	return all
}

// excludedFrom returns the columns that a mirror of p withholds from the table of a source.
func excludedFrom(p *plan.Plan, source *plan.Node) []plan.ExcludedColumn {
	if source.Mirror == nil {
		return nil
	}
	t, _ := p.MirrorOf(source.Mirror.Name).Table(source.Mirror.Schema, source.Mirror.Table)
	return t.Excluded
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
			isThisColumn := func(c plan.ExcludedColumn) bool { return c.Name == f.Name }
			cause, change := pb.Rejection_CHANGED_TABLE, "has been renamed"
			if source.Schema.HasField(f.Name) {
				cause, change = pb.Rejection_RETYPED_COLUMN, "has changed its type"
			} else if slices.ContainsFunc(excludedFrom(a.input.Plan, source.Node), isThisColumn) {
				change = "has been excluded"
			}
			text := fmt.Sprintf("column %q of table %q %s", f.Name, source.Node.QualifiedName(), change)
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
			text := fmt.Sprintf("a rename has replaced table %q or one of its columns", source.Node.QualifiedName())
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
			text := fmt.Sprintf("the labels of column %q of table %q have changed", f.Name, source.Node.QualifiedName())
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
func (in Intent) withNewCopies(how remedy, outline *plan.Plan, last *pb.Manifest, earlier []*pb.Rejection) (
	Intent, bool) {
	if len(in.Rejections) == 0 {
		return in, false
	}
	stored, err := checkpoint.PlanOf(last)
	if err != nil { // the start reports it
		return in, false
	}
	containment := containmentOf(stored, outline, in.Flags)
	stored = containment.Plan
	next := in
	next.Rejections = nil
	for _, r := range in.Rejections {
		isFutile := isRepeated(r, earlier)
		if r.Cause == pb.Rejection_LOST_LOG { // Two failovers may well cause the same error.
			isFutile = checkpoint.CopyWait(last, in.rejectedAt) > 0
		}
		if isFutile || !containment.hasRemedy(last, r) {
			next.Rejections = append(next.Rejections, r)
			continue
		}
		next.remedied = append(next.remedied, r)
		// If a snapshot would skip needed changes, a new source is the only remedy.
		keepsSource := (how == newSources && yieldsToNewSource(stored, last, r)) || !yieldsToSnapshot(stored, last, r)
		if table := subjectOfCopy(stored, r); !keepsSource && !slices.Contains(next.Resnapshot, table) {
			next.Resnapshot = append(slices.Clip(next.Resnapshot), table)
		}
	}
	for _, r := range next.remedied {
		if !slices.Contains(next.Resnapshot, subjectOfCopy(stored, r)) {
			next.retyped = append(next.retyped, r)
		}
	}
	if how == newSources {
		return next, next.retyped != nil
	}
	return next, next.remedied != nil
}

// subjectOfCopy returns the argument of --resnapshot that would remedy a rejection.
func subjectOfCopy(stored *plan.Plan, r *pb.Rejection) string {
	if n := stored.Node(r.Operator); n != nil && n.Mirror != nil && r.Cause == pb.Rejection_LOST_LOG {
		return n.Mirror.Name
	}
	return stored.TableReadBy(r.Operator)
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
