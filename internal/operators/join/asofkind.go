package join

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
)

// AsOfKind is the temporal join; see asOf.
type AsOfKind struct{}

// planAsOf plans an as-of join. It resolves columns like any other join.
func planAsOf(n *plan.Node, in []operator.RowType) (*joinPlan, error) {
	if !in[0].Timed || !in[1].Timed {
		return nil, errors.New("an as-of join needs inputs with an event time: " + operator.EventTimeHint)
	}
	return planJoin(n, in)
}

// Bind implements Kind.
func (AsOfKind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	j, err := planAsOf(n, in)
	if err = errors.Join(err, in[0].AppendOnly(), in[1].AppendOnly()); err != nil {
		return operator.RowType{}, err
	}
	out := operator.RowType{
		Columns: arrow.NewSchema(j.out.fields, nil),
		Timed:   true,
		Copies:  j.out.copies,
		Traits:  in[0].Project(j.out.namesOf(0)),
	}
	out.Keeps = []plan.Retention{{Rows: "rows until the watermark has passed them", Bound: plan.BoundedByTime}}
	latest := plan.Retention{Rows: "the latest version of each key", Bound: in[1].Size()}
	if j.age() < 0 {
		out.KeepByKey(n, in[1], latest)
	} else {
		latest.Rows, latest.Bound = latest.Rows+", up to its maximum age", plan.BoundedByTime
		out.Keeps = append(out.Keeps, latest)
	}
	for i := range in {
		out.Reads = append(out.Reads, slices.Concat(in[i].Key, j.out.reads[i]))
	}
	if n.Join.Change != "" {
		out.Reads[1] = append(out.Reads[1], n.Join.Change)
	}
	return out, nil
}

// asOfTables describes the state of an as-of join. In a timed table, each key suffix starts with
// the watermark at which the row is due.
type asOfTables struct {
	left   joinTable // rows that wait for the watermark
	right  joinTable // versions that the watermark has not passed
	latest joinTable // each key's latest version behind the watermark; timed if there is a maximum age
}

func (j *joinPlan) asOfTables(n *operator.Node) (t asOfTables) {
	table := func(side int, kind, part, rule string, own ...arrow.Field) joinTable {
		t := joinTable{Table: operator.TableOf(n, kind, part, "rows of "+j.names.names[side]), time: -1, degree: -1}
		t.Columns = operator.ColumnsOf(own)
		t.rows = rowstore.NewColumnar(j.sides[side].fields, len(own))
		t.Columns = append(t.Columns, t.rows.Columns()...)
		t.Terms = []*pb.Term{{Name: "join", Value: "as of"}, {Name: "rule", Value: rule}}
		return t
	}
	t.left = table(0, timedJoinTable, "left", "until the watermark has passed them", countField())
	t.right = table(1, timedJoinTable, "right", "until the watermark has passed them", countField())
	kind, rule := joinTableKind, "the latest row of each key"
	if age := j.age(); age >= 0 {
		kind, rule = timedJoinTable, fmt.Sprintf("%s, for %s", rule, time.Duration(age)*time.Microsecond)
	}
	t.latest = table(1, kind, "latest", rule, arrow.Field{Name: timeColumn, Type: types.Int64})
	t.latest.time = 0
	return t
}

// age returns the maximum age of a match, or -1 if there is no limit.
func (j *joinPlan) age() base.Time {
	if j.spec.Within == nil {
		return -1
	}
	return base.Time(j.spec.Within.Before.Microseconds())
}

// Tables implements Kind.
func (AsOfKind) Tables(n *operator.Node) ([]*pb.Table, error) {
	j, err := planAsOf(n.Spec, n.In)
	if err != nil {
		return nil, err
	}
	t := j.asOfTables(n)
	return []*pb.Table{t.left.Table, t.right.Table, t.latest.Table}, nil
}

// Open implements Kind.
func (AsOfKind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	return newAsOf(n, lane)
}

// View implements Kind.
func (AsOfKind) View(n *plan.Node, t *pb.Table) (*operator.View, error) {
	if (t.Kind != joinTableKind && t.Kind != timedJoinTable) || n.Join == nil {
		return nil, operator.UnknownTable(n, t)
	}
	return rowstore.ViewRows(t, 1, t.Kind == timedJoinTable) // the rows follow :count or :time
}

// UsesEventTime implements operator.TimeDependent.
func (AsOfKind) UsesEventTime(*operator.Node) bool { return true }

// Positions implements operator.Positional. A result has the position of its left row.
func (AsOfKind) Positions(*operator.Node) (uses, forwards bool) { return false, true }
