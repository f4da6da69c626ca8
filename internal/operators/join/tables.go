package join

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// The table kinds. In a timed table, each key suffix starts with the row's expiry time.
const (
	joinTableKind  = "join"
	timedJoinTable = "timed join"
	ttlJoinTable   = "join with ttl" // timed, but by a ttlClock
)

// OrderTerm names the term of a table whose suffixes start with a sort key. Its value is
// rangeSide.order.
const OrderTerm = "sort order"

// The state columns that precede a side's own columns.
const (
	countColumn  = ":count"
	timeColumn   = ":time"
	degreeColumn = ":matches"
)

func countField() arrow.Field { return arrow.Field{Name: countColumn, Type: types.Int64} }

// joinTable describes the state table of one side.
type joinTable struct {
	*pb.Table
	rows         *rowstore.Rows
	time, degree int // column indices; -1 if absent
}

// tables returns the tables of both inputs.
func (j *joinPlan) tables(n *operator.Node) (out [2]joinTable) {
	for i, part := range []string{"left", "right"} {
		s := &j.sides[i]
		kind := joinTableKind
		if s.expiry.ttl > 0 {
			kind = ttlJoinTable
		} else if s.expiry.ends() {
			kind = timedJoinTable
		}
		t := joinTable{Table: operator.TableOf(n, kind, part, "rows of "+j.names.names[i]), time: -1, degree: -1}
		t.Key = operator.ColumnsOf(rowkey.Common(n.In[0].KeyFields(), n.In[1].KeyFields()))
		own := func(name string) int {
			t.Columns = append(t.Columns, operator.ColumnOf(arrow.Field{Name: name, Type: types.Int64}))
			return len(t.Columns) - 1
		}
		if s.isOrdered {
			own(countColumn)
		}
		if j.names.in[0].Timed && j.names.in[1].Timed && !s.expiry.timed {
			t.time = own(timeColumn)
		}
		if s.dependsOnMatch && !j.matchesByKey {
			t.degree = own(degreeColumn)
		}
		t.rows = rowstore.NewColumnar(s.fields, len(t.Columns))
		t.Columns = append(t.Columns, t.rows.Columns()...)
		rule := j.rule(i)
		if !s.expiry.ends() && !j.spec.Current {
			rule += ", forever"
		}
		t.Terms = []*pb.Term{{Name: "join", Value: string(j.spec.How)}, {Name: "rule", Value: rule}}
		if j.spec.Window != nil { // stored rows carry the end of their window
			t.Terms = append(t.Terms, operator.WindowTerms(j.spec.Window)...)
		}
		if j.isSorted(i) {
			t.Terms = append(t.Terms, &pb.Term{Name: OrderTerm, Value: j.ranges.sides[i].order()})
		}
		if s.retracts || j.isSorted(i) {
			t.Terms = append(t.Terms, rowstore.Fingerprinted())
		}
		out[i] = t
	}
	return out
}
