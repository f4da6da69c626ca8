package during

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Kind implements operator.Kind for plan.KindDuring.
type Kind struct{}

// A stored row begins with its number of copies and its period.
const (
	copiesColumn = iota
	stampColumn
	untilColumn
	outcomeColumn
	ownColumns
)

var ownFields = []arrow.Field{
	operator.CopiesColumn,
	{Name: ":stamp", Type: types.Int64}, {Name: ":until", Type: types.Int64}, {Name: ":outcome", Type: types.Int64},
}

const rowsTable = "during"

// Bind implements operator.Kind.
func (Kind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	reads := slices.Concat(in[0].Key, n.During.Columns())
	out := operator.RowType{Columns: in[0].Columns, Reads: [][]string{reads}, Passes: true}
	out.Traits = operator.Traits{Changelog: true, Unique: in[0].Unique, Firings: in[0].Firings}
	for _, name := range reads {
		if _, err := in[0].Field(name); err != nil {
			return out, err
		}
	}
	kept := plan.Retention{Rows: "each row, until the clock has passed its period", Bound: plan.BoundedByTime}
	if n.During.Where == nil {
		kept = plan.Retention{Rows: "each row whose values can still change", Bound: in[0].Size()}
	}
	out.Keeps = []plan.Retention{kept}
	if limitsClock(n.During) {
		out.Extent = min(in[0].Size(), plan.BoundedByTime)
	}
	_, err := newSchedule(n.During, in[0].Columns)
	return out, err
}

// limitsClock reports whether the condition has the form that ends each row at some time, as in
// at > now() - '1 day'.
func limitsClock(s *plan.DuringSpec) bool {
	if s.Where == nil {
		return false
	}
	readsClock := func(e plan.Expr) bool { return slices.Contains(e.Columns(), s.Stamp) }
	for _, e := range s.Where.Conjuncts() {
		isLess, isGreater := e.Op == plan.OpLt || e.Op == plan.OpLe, e.Op == plan.OpGt || e.Op == plan.OpGe
		switch {
		case isLess && readsClock(e.Args[0]), isGreater && readsClock(e.Args[1]), e.Op == plan.OpEq && readsClock(e):
			return true
		}
	}
	return false
}

// Tables implements operator.Kind.
func (Kind) Tables(n *operator.Node) ([]*pb.Table, error) {
	rows := operator.TableOf(n, rowsTable, "", "rows")
	rows.Columns = append(operator.ColumnsOf(ownFields),
		rowstore.NewColumnar(n.In[0].Columns.Fields(), ownColumns).Columns()...)
	rows.Terms = []*pb.Term{{Name: "period", Value: describe(n.Spec.During)}}
	steps := operator.TableOf(n, operator.TimersTable, operator.ClockTimers, "timers of processing time")
	steps.Timers = []*pb.Timer{{Name: "until", ProcessingTime: true}}
	steps.Needs = rows.Name
	return []*pb.Table{rows, steps}, nil
}

func describe(spec *plan.DuringSpec) (text string) {
	if spec.Where != nil {
		return spec.Where.Text()
	}
	for _, w := range spec.Watches {
		text += "[" + w.Value.Text() + "]"
	}
	return text
}

// Open implements operator.Kind.
func (k Kind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	s, err := newSchedule(n.Spec.During, n.In[0].Columns)
	if err != nil {
		return nil, err
	}
	tables, _ := k.Tables(n)
	d := &during{lane: lane, in: n.In[0], schedule: s, keys: lane.Store.Keys(), out: rowstore.NewChangeBuilder(n.Out)}
	d.rows = rowstore.NewPacked(n.In[0].Columns.Fields(), ownColumns)
	d.table = d.keys.Ordered(d.rows.Spec(n.Spec.Name, ownFields...))
	d.timers = d.keys.Timers(tables[1].Name, true)
	return d, nil
}

// View implements operator.Kind.
func (Kind) View(n *plan.Node, t *pb.Table) (*operator.View, error) {
	switch t.Kind {
	case rowsTable:
		return rowstore.ViewRows(t, ownColumns, false)
	case operator.TimersTable:
		s, err := operator.NewStoredTable(t)
		if err != nil {
			return nil, err
		}
		return s.ViewTimers(), nil
	}
	return nil, operator.UnknownTable(n, t)
}
