package rank

import (
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// topOne is top-1 over append-only input. A row can only be replaced by a better one, so it stores
// a single row per key. Changes are buffered until a flush, so intermediate winners are never
// emitted.
type topOne struct {
	operator.Forward
	keys        *objstate.Keys
	rows        *rowstore.Rows
	order       *rowstore.Order
	abbreviator *abbreviator // for Prefilter
	ranked      bool         // the output has a column with the rank, which is always 1

	abbrevs []int64  // by slot: abbreviated key of the best row
	picks   []int32  // by slot: 1 + the batch row that replaces the stored row, or 0
	rounds  []uint32 // by slot: round of the key's last change
	miniBatch[*replacedRows]

	sel, pick []int32 // selected and winning rows of the batch
	slots     []uint32
	picked    []uint32 // slots, parallel to pick
	replaced  []uint32
}

// replacedRows holds the changed keys of a round and their previously emitted rows.
type replacedRows struct {
	keys   []uint32
	before []int32 // by key: index into rows, or -1 for a new key
	rows   *rowstore.Buffer
}

func (r *replacedRows) ChangedKeys() int { return len(r.keys) }

func newTopOne(n *operator.Node, lane operator.Lane) *topOne {
	order, table := orderedTable(n, n.Spec.Name, operator.TimeColumn)
	t := &topOne{
		keys:   lane.Store.Keys(),
		rows:   order.Rows,
		order:  order,
		ranked: n.Spec.Top.Rank != "",
	}
	t.abbreviator = newAbbreviator(n.Spec.Top, n.In[0])
	t.keys.Values(table)
	t.init(n, func() *replacedRows { return &replacedRows{rows: rowstore.NewBuffer(table.Columns())} }, t.emitRound)
	return t
}

// Batch implements Operator.
func (t *topOne) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	defer b.Release()
	if err := operator.RefuseRetractions(b); err != nil {
		return err
	}
	t.sel = operator.Selected(b, t.sel)
	t.slots = t.keys.Slots(b.Hashes, b.Keys, b.Sel, t.slots)
	t.rows.Bind(b.Cols)
	t.order.Bind(b, t.sel)
	t.findWinners()
	t.recordOld()
	t.store(b)
	now, _ := t.pending.Current()
	return t.endBatch(len(now.keys), out)
}

// findWinners finds, for each key, the best row of the batch if it beats the stored row.
func (t *topOne) findWinners() {
	t.picked = t.picked[:0]
	for k, slot := range t.slots {
		abbrev := t.order.AbbreviatedKeys[k]
		if !t.keys.Cached(slot) {
			t.restore(slot)
		}
		if abbrev > t.abbrevs[slot] {
			continue
		}
		row := rowstore.Ref{At: uint32(t.sel[k])}
		switch pick := t.picks[slot]; {
		case pick > 0:
			if abbrev == t.abbrevs[slot] && t.order.Compare(row, rowstore.Ref{At: uint32(pick - 1)}) >= 0 {
				continue
			}
		case abbrev == t.abbrevs[slot] && t.keys.Has(slot) &&
			t.order.Compare(row, rowstore.Ref{Cols: t.keys.Cols, At: slot}) >= 0:
			continue
		default:
			t.picked = append(t.picked, slot)
		}
		t.abbrevs[slot], t.picks[slot] = abbrev, t.sel[k]+1
	}
}

// restore rebuilds the derived state of a key that is new or was evicted.
func (t *topOne) restore(slot uint32) {
	if n := int(slot) + 1; n > len(t.abbrevs) {
		n += n / 2
		t.abbrevs, t.picks = operator.Resized(t.abbrevs, n), operator.Resized(t.picks, n)
		t.rounds = operator.Resized(t.rounds, n)
	}
	t.keys.MarkCached(slot)
	t.rounds[slot], t.abbrevs[slot] = 0, 1<<63-1
	if t.keys.Has(slot) {
		t.abbrevs[slot] = t.order.AbbreviatedKey(rowstore.Ref{Cols: t.keys.Cols, At: slot})
	}
}

// recordOld saves the rows that are about to be replaced, unless an open round already has their
// key.
func (t *topOne) recordOld() {
	t.replaced = t.replaced[:0]
	now, number := t.pending.Current()
	for _, slot := range t.picked {
		if !t.pending.NeedsEntry(t.rounds[slot]) {
			continue
		}
		t.rounds[slot] = number
		before := int32(-1)
		if t.keys.Has(slot) {
			before = int32(now.rows.N + len(t.replaced))
			t.replaced = append(t.replaced, slot)
		}
		now.keys, now.before = append(now.keys, slot), append(now.before, before)
	}
	now.rows.Add(t.keys.Cols, t.replaced)
}

// store writes the winning rows to the table.
func (t *topOne) store(b *batch.Batch) {
	t.pick = t.pick[:0]
	for _, slot := range t.picked {
		t.pick = append(t.pick, t.picks[slot]-1)
		t.picks[slot] = 0
	}
	if t.order.Time >= 0 {
		times := t.keys.Cols[t.order.Time].Ints
		for k, slot := range t.picked {
			times[slot] = b.Times[t.pick[k]]
			t.order.PutPosition(t.keys.Cols, t.pick[k], slot)
		}
	}
	t.rows.Put(t.keys.Cols, t.pick, t.picked)
	t.keys.Touch(t.picked...)
}

// flushRows is the approximate number of changes that are emitted together.
const flushRows = 1024

// emitRound emits the changes of a round and clears it.
func (t *topOne) emitRound(r *replacedRows, out operator.Collector) error {
	var minus, plus, old []uint32
	for from := 0; from < len(r.keys); from += flushRows {
		minus, plus, old = minus[:0], plus[:0], old[:0]
		for k := from; k < min(from+flushRows, len(r.keys)); k++ {
			slot, before := r.keys[k], r.before[k]
			if before >= 0 {
				if rowstore.SameRow(r.rows.Cols, uint32(before), t.keys.Cols, slot, t.rows.First) {
					continue
				}
				minus, old = append(minus, slot), append(old, uint32(before))
			}
			plus = append(plus, slot)
		}
		if err := t.emit(r.rows.Cols, old, minus, -1, out); err != nil {
			return err
		}
		if err := t.emit(t.keys.Cols, plus, plus, 1, out); err != nil {
			return err
		}
	}
	r.keys, r.before = r.keys[:0], r.before[:0]
	r.rows.Reset()
	return nil
}

// emit appends stored rows to the output. keys holds their key slots.
func (t *topOne) emit(cols []objstate.Column, rows, keys []uint32, sign int8, out operator.Collector) error {
	t.rows.AppendTo(t.out.Builder, 0, cols, rows)
	if t.ranked {
		for range rows {
			t.out.AppendInt(len(t.rows.Fields), 1)
		}
	}
	return t.out.AddAll(t.keys, keys, sign, out)
}
