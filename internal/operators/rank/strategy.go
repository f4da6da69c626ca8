package rank

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
)

// strategy selects the implementation of a top-N. Its value is stored as the table's kind.
type strategy string

const (
	// topOneStrategy stores one row per key; see topOne.
	topOneStrategy strategy = "best"
	// generalStrategy stores many rows per key; see updatingTop and tiedTop.
	generalStrategy strategy = "ranked"
	// windowStrategy has a window end in its key, and append-only output; see windowTop.
	windowStrategy strategy = "dated"
	// keepFirstStrategy deduplicates with append-only output; see keepFirst.
	keepFirstStrategy strategy = "first"
	// keepLastStrategy keeps the latest row of each run; see keepLast.
	keepLastStrategy strategy = "last"
)

func strategyOf(s *plan.TopSpec, in operator.RowType) strategy {
	switch {
	case s.N == 1 && s.By == nil && !s.Latest && !s.Ties && s.Rank == "" && !in.Changelog:
		return keepFirstStrategy
	case in.Timed && slices.ContainsFunc(in.Key, func(c string) bool { return slices.Contains(in.TimeKeys, c) }):
		return windowStrategy
	case s.Within > 0:
		return keepLastStrategy
	case s.N == 1 && !s.Ties && !in.Changelog:
		return topOneStrategy
	}
	return generalStrategy
}

// periodWidth is the minimum period width for rows that expire with the watermark: one minute.
const periodWidth = base.Time(60_000_000)

// SortedOrder returns the order of a top-N that keeps its rows in a rowstore.Sorted.
func SortedOrder(s *plan.TopSpec, in operator.RowType) *rowstore.Order {
	by, comparesTies := s.By, in.Changelog || s.Ties
	if in.Columns.HasField(plan.ArrivalColumn) {
		if len(by) > 0 { // it ends with the event time
			by = append(slices.Clip(by), plan.Order{Column: plan.ArrivalColumn})
		} else { // the position must follow the event time, so it can only be the first of the other fields
			comparesTies = true
		}
	}
	order := rowstore.SortedOrder(in, by, s.Latest)
	order.Expires = strategyOf(s, in) == windowStrategy
	order.HashesTies = !order.Expires && !comparesTies
	return order
}

// orderedTable returns the order of a node's packed rows, and their table. The operator's own
// columns come first, and the last of them must be the event time.
func orderedTable(n *operator.Node, name string, own ...arrow.Field) (*rowstore.Order, objstate.Spec) {
	time, position := len(own)-1, -1
	if !n.In[0].Timed {
		time = -1
	}
	if n.Positioned {
		position, own = len(own), append(own, operator.PositionColumn)
	}
	rows := rowstore.NewPacked(n.In[0].Columns.Fields(), len(own))
	order := rowstore.NewOrder(n.Spec.Top.By, rows, time, n.Spec.Top.Latest)
	order.Position = position
	return order, rows.Spec(name, own...)
}
