package startup

import (
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

// If a captured table loses a column in use, the statements that read the column fail. The job is
// compiled without them and without the column, so the other statements leave any arrangement that
// stores it. A running job only ends its term: the start finds out which columns are gone.

// droppedColumns returns planner.Start.Dropped.
func (in Intent) droppedColumns(stored *plan.Plan) map[string][]string {
	dropped := map[string][]string{}
	for _, r := range slices.Concat(in.Rejections, in.retyped) {
		if r.Column != "" {
			table := stored.TableReadBy(r.Operator)
			dropped[table] = append(dropped[table], r.Column)
		}
	}
	return dropped
}

// findDroppedColumns returns a rejection for each column that a table has lost, if the stored plan
// reads any of these.
func (a *analysis) findDroppedColumns() (all []*pb.Rejection) {
	for _, source := range a.input.Sources {
		was, known := a.continuedCapture(source)
		if was == nil {
			continue
		}
		name := source.Node.Name
		var lost []*pb.Rejection
		isInUse := false
		for _, f := range known.Fields() {
			if source.hasLost(f.Name) {
				text := fmt.Sprintf("column %q of table %q has been dropped", f.Name, source.Node.QualifiedName())
				r := &pb.Rejection{Operator: name, Cause: pb.Rejection_DROPPED_COLUMN, Column: f.Name, Error: text}
				lost = append(lost, r)
				isInUse = isInUse || was.ColumnIndex(f.Name) >= 0
			}
		}
		if isInUse {
			all = append(all, lost...)
		}
	}
	return all
}

// findReplacedColumns converts the rejections of readers that have missed a column, although the
// start finds all columns. One without an id, as in MySQL, has then been added again.
func (a *analysis) findReplacedColumns(dropped []*pb.Rejection) (all []*pb.Rejection) {
	for _, r := range dropped {
		replaced := &pb.Rejection{Operator: r.Operator, Cause: pb.Rejection_CHANGED_TABLE, Error: r.Error}
		if yieldsToSnapshot(a.facts.Stored, a.resumed, replaced) {
			all = append(all, replaced)
		}
	}
	return all
}

// continuedCapture returns the stored node and the committed columns of a captured table that SQL continues to read.
// For any other source, it returns nil.
func (a *analysis) continuedCapture(source Source) (*plan.Node, *arrow.Schema) {
	if !hasProgress(a.resumed) { // the statements have been bound to the current columns
		return nil, nil
	}
	stored, name := a.facts.Stored, source.Node.Name
	isCaptured := connectors.OfSource(source.Node.Impl).Capture != nil
	if !isCaptured || sqlInputOf(stored, name) == nil || slices.Contains(a.intent.Resnapshot, name) {
		return nil, nil
	}
	was, known := stored.Node(name), knownOf(a.resumed, name)
	if was == nil || known == nil || known.Schema == nil || was.Source.Identity != source.Node.Source.Identity {
		return nil, nil
	}
	return was, known.Schema
}

// hasLost reports whether a committed column is gone, even if another one has its name now.
func (s Source) hasLost(column string) bool {
	if _, hasID := s.recorded.IDOf(column); !hasID {
		return !s.Schema.HasField(column)
	}
	only := arrow.NewSchema([]arrow.Field{{Name: column, Type: arrow.Null}}, nil)
	change, ok := errors.AsType[*connectors.ChangeError](s.recorded.Compare(s.found, only))
	if ok && change.Kind == connectors.Replaced { // the new table's columns are matched by name
		return !s.Schema.HasField(column)
	}
	return ok && change.Kind == connectors.Dropped
}

// sqlInputOf returns the input as which SQL knows the table of a source, or nil. If an edit has named
// the source, that is the input of a twin.
func sqlInputOf(p *plan.Plan, source string) *plan.Input {
	own := p.Inputs[source]
	if own == nil || own.Table == "" {
		for _, twin := range slices.Backward(recordedInputs(p, p.TableReadBy(source))) {
			if twin.Table != "" {
				return twin
			}
		}
	}
	return own
}

// readersOfColumn returns the last operators of the statements that read a column of a source's
// table.
func readersOfColumn(p *plan.Plan, manifest *pb.Manifest, source, column string) (operators []string) {
	input := sqlInputOf(p, source)
	if input == nil {
		return nil
	}
	for _, q := range p.Queries {
		reads := func(name string) bool { return readsColumn(q, input.Table, name) }
		if !reads(column) && !slices.ContainsFunc(input.Derived[column], reads) {
			continue
		}
		last := q.Root // other statements may share it, so a result is more precise
		for _, r := range manifest.Results {
			if r.Failure == nil && r.Name == q.Name && r.Sink != q.IsView && !q.IsRecomputed {
				last = r.Operator
			}
		}
		operators = append(operators, last)
	}
	return operators
}

// readsColumn reports whether a statement needs a column of the table with an ID. A column that an
// arrangement stores only for other statements does not count.
func readsColumn(q *plan.Query, table, column string) bool {
	for _, s := range q.Scans {
		if _, isRead := s.Columns[column]; isRead && (s.Table == table || (s.Index != nil && s.Index.Table == table)) {
			return true
		}
		if s.Join != nil && slices.ContainsFunc(s.Join.Inputs, func(in plan.JoinInput) bool {
			return in.Index.Table == table && slices.Contains(in.Columns, column)
		}) {
			return true
		}
	}
	for _, a := range q.Arrangements() {
		if _, isStrict := a.Strict[column]; a.Table == table && (isStrict || slices.Contains(a.KeyOperands(), column)) {
			return true
		}
	}
	return false
}
