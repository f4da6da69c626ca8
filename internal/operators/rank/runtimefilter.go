package rank

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
)

// abbreviator computes abbreviated keys from the leading sort column only. This lets an upstream
// operator apply the runtime filter before it materializes the other columns.
type abbreviator struct {
	order  *rowstore.Order
	column int // input column, or -1 for the event time
	cols   []arrow.Array
}

func newAbbreviator(spec *plan.TopSpec, in operator.RowType) *abbreviator {
	l, by, time := &abbreviator{column: -1}, spec.By, -1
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

// columns returns the input columns that the abbreviator reads.
func (l *abbreviator) columns() []int {
	if l.column < 0 {
		return nil
	}
	return []int{l.column}
}

// of returns the abbreviated keys of some rows of a batch.
func (l *abbreviator) of(b *batch.Batch, rows []int32) []int64 {
	l.cols = l.cols[:0]
	if l.column >= 0 {
		l.cols = append(l.cols, b.Cols[l.column])
	}
	l.order.Rows.Bind(l.cols)
	l.order.Bind(b, rows)
	return l.order.AbbreviatedKeys
}

// FilterColumns implements operator.RuntimeFilter.
func (t *topOne) FilterColumns() []int { return t.abbreviator.columns() }

// Prefilter implements operator.RuntimeFilter. It drops rows whose abbreviated key loses to the
// stored row or to another row of the batch.
func (t *topOne) Prefilter(b *batch.Batch, dst []int32) []int32 {
	t.sel = operator.Selected(b, t.sel)
	abbrevs := t.abbreviator.of(b, t.sel)
	t.slots = t.keys.Slots(b.Hashes, b.Keys, b.Sel, t.slots)
	for k, slot := range t.slots {
		if !t.keys.Cached(slot) {
			t.restore(slot)
		}
		t.abbrevs[slot] = min(t.abbrevs[slot], abbrevs[k]) // safe, because a row with this key is about to be stored
	}
	for k, slot := range t.slots {
		if abbrevs[k] == t.abbrevs[slot] {
			dst = append(dst, t.sel[k])
		}
	}
	return dst
}
