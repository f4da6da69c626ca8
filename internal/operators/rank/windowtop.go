package rank

import (
	"bytes"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
)

// windowTop is the top-N of a window. It writes rows blindly, and streams them in order when the
// watermark passes their time. A row that has left the result stays until then.
type windowTop struct {
	*rankBounds // unused over a changelog
	spec        *plan.TopSpec
	retracts    bool // the input is a changelog
	keys        *objstate.Keys
	rows        *rowstore.Sorted
	due         *objstate.Expiring // the table of rows
	out         *rowstore.ChangeBuilder
	watermark   base.Time

	// The result that is being emitted.
	key, peers    []byte // peers is the sort key of the last row
	emitted, rank int64

	// Scratch space.
	all      operator.Selection
	selected []int32
	written  []uint32
	sortKey  []byte
}

func newWindowTop(n *operator.Node, lane operator.Lane) *windowTop {
	spec, in := n.Spec.Top, n.In[0]
	t := &windowTop{
		spec:      spec,
		retracts:  in.Changelog,
		keys:      lane.Store.Keys(),
		out:       rowstore.NewChangeBuilder(n.Out),
		watermark: lane.Store.Watermark(),
	}
	t.rows, t.due = rowstore.NewExpiringSorted(t.keys, n.Spec.Name, SortedOrder(spec, in), periodWidth)
	t.rankBounds = newRankBounds(n, t.keys, t.rows.Order)
	return t
}

// Batch implements Operator.
func (t *windowTop) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	defer b.Release()
	var late []int32
	t.selected = t.selected[:0]
	for _, row := range t.all.Of(b) {
		if t.isLate(b.Times[row]) {
			late = append(late, row)
		} else {
			t.selected = append(t.selected, row)
		}
	}
	if len(t.selected) == 0 {
		return emitLate(b, late, out)
	}
	if !t.retracts {
		t.selected = t.admit(b, t.selected, t.selected[:0])
	}
	t.rows.Bind(b, t.selected)
	t.written = t.rows.Write(b, t.written)
	return emitLate(b, late, out)
}

func (t *windowTop) isLate(at int64) bool {
	return rowstore.Due(at) <= objstate.ExpiredAt(t.watermark, 0)
}

// Watermark implements Operator. It emits the results of completed windows.
func (t *windowTop) Watermark(watermark base.Time, out operator.Collector) error {
	t.watermark = watermark
	t.key = t.key[:0]
	err := t.due.Advance(watermark, func(slot, entry uint32) error { return t.emit(slot, entry, out) })
	if err != nil {
		return err
	}
	return t.out.Flush(out)
}

// emit appends the copies of a row that belong to the result. The rows of a key must arrive
// together and in order.
func (t *windowTop) emit(slot, entry uint32, out operator.Collector) error {
	if key := t.keys.Key(slot); !bytes.Equal(key, t.key) { // the next key may reuse the slot
		t.key = append(t.key[:0], key...)
		t.emitted, t.rank = 0, 0
		t.Forget(slot)
	}
	if t.rank > int64(t.spec.N) {
		return nil
	}
	order, cols := t.rows.Order, t.rows.Cols
	t.sortKey = order.AppendKeyBy(t.sortKey[:0], rowstore.Ref{Cols: cols, At: entry})
	for range t.rows.Count(entry) {
		switch {
		case t.spec.Ties && t.rank > 0 && bytes.Equal(t.sortKey, t.peers):
			// Peers share a rank.
		case t.spec.Dense:
			t.rank++
		default:
			t.rank = t.emitted + 1
		}
		if t.rank > int64(t.spec.N) {
			return nil
		}
		t.emitted++
		t.peers = append(t.peers[:0], t.sortKey...)
		order.Rows.AppendRow(t.out.Builder, 0, cols, entry)
		if t.spec.Rank != "" {
			t.out.AppendInt(len(order.Rows.Fields), t.rank)
		}
		if err := t.out.Add(1, cols[rowstore.SortedTime].Ints[entry], t.keys.Hash(slot), t.key, out); err != nil {
			return err
		}
	}
	return nil
}
