package rank

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/plan"
)

// leader computes the leads of rows from their first column in an order alone. See Order.
type leader struct {
	order  *rowstore.Order
	column int // of the input; -1: the lead is the event time
	cols   []arrow.Array
	all    operator.Selection
}

func newLeader(spec *plan.TopSpec, in operator.RowType) *leader {
	l, by, time := &leader{column: -1}, spec.By, -1
	if in.Timed {
		time = 0
	}
	var fields []arrow.Field
	if len(by) > 0 || !in.Timed {
		l.column = 0
		if len(by) > 0 {
			by = by[:1]
			l.column = in.Columns.FieldIndices(by[0].Column)[0]
		}
		fields = []arrow.Field{in.Columns.Field(l.column)}
	}
	l.order = rowstore.NewOrder(by, rowstore.NewColumnar(fields, 1), time, spec.Latest)
	return l
}

// columns returns the columns of the input that decide the leads.
func (l *leader) columns() []int {
	if l.column < 0 {
		return nil
	}
	return []int{l.column}
}

// of returns the selected rows of a batch and their leads.
func (l *leader) of(b *batch.Batch) (rows []int32, leads []int64) {
	l.cols = l.cols[:0]
	if l.column >= 0 {
		l.cols = append(l.cols, b.Cols[l.column])
	}
	l.order.Rows.Bind(l.cols)
	rows = l.all.Of(b)
	l.order.Bind(b, rows)
	return rows, l.order.AbbreviatedKeys
}

// FilterColumns implements operator.RuntimeFilter.
func (t *topOne) FilterColumns() []int { return t.leader.columns() }

// Prefilter implements operator.RuntimeFilter. It leaves out rows with a higher lead than the stored row of their key, or than
// another row of the batch.
func (t *topOne) Prefilter(b *batch.Batch, dst []int32) []int32 {
	rows, leads := t.leader.of(b)
	t.slots = t.keys.Slots(b.Hashes, b.Keys, rows, t.slots)
	for k, slot := range t.slots {
		if !t.keys.Cached(slot) {
			t.recall(slot)
		}
		t.leads[slot] = min(t.leads[slot], leads[k]) // a row with this lead is chosen, and about to be stored
	}
	for k, slot := range t.slots {
		if leads[k] == t.leads[slot] {
			dst = append(dst, rows[k])
		}
	}
	return dst
}

// FilterColumns implements operator.RuntimeFilter.
func (t *top) FilterColumns() []int { return t.leader.columns() }

// Prefilter implements operator.RuntimeFilter. It leaves out rows behind the last one that the key needs.
func (t *top) Prefilter(b *batch.Batch, dst []int32) []int32 {
	rows, leads := t.leader.of(b)
	t.slots = t.keys.Slots(b.Hashes, b.Keys, rows, t.slots)
	for k, slot := range t.slots {
		if !t.keys.Cached(slot) {
			t.recall(slot)
		}
		if leads[k] <= t.state[slot].bar {
			dst = append(dst, rows[k])
		}
	}
	return dst
}
