package operators

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
	"github.com/sabot-stream/sabot/plan"
)

// sessionKind aggregates the rows of each key in session windows. Its results have the columns of
// other windows.
type sessionKind struct{ windowKind }

// Tables implements Kind.
func (sessionKind) Tables(n *Node) ([]*pb.Table, error) {
	w := n.Spec.Window
	t := tableOf(n, "session", "", "sessions")
	t.Terms = []*pb.Term{{Name: "gap", Value: w.Gap.String()}}
	t.Evolution = pb.Evolution_TRUNCATED
	var err error
	if t.Columns, err = accumulatorColumns(w.Aggs, n.In[0].Columns, inWindows); err != nil {
		return nil, err
	}
	t.Columns = append(t.Columns, columnsOf(sessionColumns(w.Lateness > 0))...)
	if w.Lateness > 0 {
		t.Columns[len(t.Columns)-1].Role = pb.Role_PANE
	}
	return []*pb.Table{t}, nil
}

// Open implements Kind.
func (sessionKind) Open(n *Node, lane Lane) (Operator, error) {
	return newSessions(windowConfig(n), lane)
}

// View implements Kind.
func (sessionKind) View(n *plan.Node, t *pb.Table) (*View, error) {
	s, err := storedOf(t)
	if err != nil {
		return nil, err
	}
	if t.Kind != "session" || n.Window == nil {
		return nil, unknownTable(n, t)
	}
	v, err := s.viewWindows(n.Window)
	if err != nil {
		return nil, err
	}
	// A session's end moves with each row, so it cannot select one.
	v.More, v.Values = nil, append([]arrow.Field{
		{Name: "window_start", Type: types.Timestamp},
		{Name: "window_end", Type: types.Timestamp},
	}, v.Values[1:]...)
	v.Rows = sessionRows{
		windowRows: v.Rows.(windowRows),
		gap:        base.Time(n.Window.Gap.Microseconds()),
		first:      s.columnOf("first"),
		last:       s.columnOf("last"),
	}
	return v, nil
}

// sessionRows shows open sessions.
type sessionRows struct {
	windowRows
	gap         base.Time
	first, last int // columns
}

// Show implements RowView.
func (k sessionRows) Show(b *batch.Builder, col int, _ []byte, rows *segment.Rows, i int, at Instant) error {
	end := base.Time(rows.Cols[k.last].Ints[i]) + k.gap
	b.AppendInt(col, rows.Cols[k.first].Ints[i])
	b.AppendInt(col+1, int64(end))
	k.aggs.show(b, col+2, rows, i)
	if k.pane >= 0 {
		next := int64(0)
		if c := &rows.Cols[k.pane]; !isNull(c, i) {
			next = c.Ints[i]
		}
		if end < at.Low { // the result with that number has been emitted
			next++
		}
		b.AppendInt(col+2+len(k.aggs), next)
	}
	return nil
}
