package operators

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
	"github.com/sabot-stream/sabot/plan"
)

// keyWindowKind aggregates the rows of each key in windows of which it has one at a time: those of
// processing time, and those by count. Its results have the columns of other windows.
type keyWindowKind struct {
	windowKind
	clock bool
}

// Tables implements Kind.
func (k keyWindowKind) Tables(n *Node) ([]*pb.Table, error) {
	w := n.Spec.Window
	t := tableOf(n, "key window", "", "windows")
	t.Terms = []*pb.Term{{Name: "rows", Value: fmt.Sprint(w.Rows)}}
	part, label := eventTimers, "ends of windows"
	if k.clock {
		t.Terms = []*pb.Term{{Name: "size", Value: w.Size.String()}}
		part = clockTimers
	}
	t.Evolution = pb.Evolution_TRUNCATED
	var err error
	if t.Columns, err = accumulatorColumns(w.Aggs, n.In[0].Columns, aggregated{inWindow: true, timed: n.In[0].Timed}); err != nil {
		return nil, err
	}
	t.Columns = append(t.Columns, columnsOf(keyWindowColumns())...)
	ends := tableOf(n, timersTable, part, label)
	ends.Timers = []*pb.Timer{{Name: "end", ProcessingTime: k.clock}}
	ends.Needs = t.Name
	return []*pb.Table{t, ends}, nil
}

// Open implements Kind.
func (k keyWindowKind) Open(n *Node, lane Lane) (Operator, error) {
	if k.clock {
		return newClockWindows(windowConfig(n), lane)
	}
	return newCountWindows(windowConfig(n), lane)
}

// View implements Kind.
func (keyWindowKind) View(n *plan.Node, t *pb.Table) (*View, error) {
	s, err := storedOf(t)
	if err != nil {
		return nil, err
	}
	switch {
	case n.Window == nil:
	case t.Kind == timersTable:
		return s.viewTimers(), nil
	case t.Kind == "key window":
		k := keyWindowRows{first: s.columnOf("first"), last: s.columnOf("last")}
		if k.aggs, err = s.aggregates(n.Window.Aggs); err != nil {
			return nil, err
		}
		bounds := []arrow.Field{{Name: "window_start", Type: types.Timestamp}, {Name: "window_end", Type: types.Timestamp}}
		return &View{Values: append(bounds, k.aggs.fields()...), Rows: k}, nil
	}
	return nil, unknownTable(n, t)
}

// keyWindowRows shows the open window of each key.
type keyWindowRows struct {
	aggs        shownAggregates
	first, last int // columns
}

// Dead implements RowView.
func (k keyWindowRows) Dead(Instant) base.Time { return base.NoTime }

// Live implements RowView.
func (k keyWindowRows) Live([]byte, *segment.Rows, int, Instant) bool { return true }

// Suffix implements RowView.
func (k keyWindowRows) Suffix(any) []byte { return nil }

// Show implements RowView.
func (k keyWindowRows) Show(b *batch.Builder, col int, _ []byte, rows *segment.Rows, i int, _ Instant) error {
	b.AppendInt(col, rows.Cols[k.first].Ints[i])
	b.AppendInt(col+1, rows.Cols[k.last].Ints[i])
	k.aggs.show(b, col+2, rows, i)
	return nil
}
