package rank

import (
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// topOne keeps the first row of each key in an order. Its input only adds rows, so the row of a key can
// only be replaced by a better one, and one row for each key is all there is to keep.
//
// It emits changes at the next Flush: a row that was replaced twice meanwhile is retracted once.
type topOne struct {
	operator.Forward
	keys   *objstate.Keys
	rows   *rowstore.Rows
	order  *rowstore.Order
	leader *leader // see Choose
	ranked bool    // the output has a column with the rank, which is always 1
	out    *rowstore.ChangeBuilder

	leads  []int64  // by slot: the lead of the key's row
	picks  []int32  // by slot: the row of the batch that replaces it, plus one
	rounds []uint32 // by slot: the number of the round in which the key has changed last
	held   operator.Rounds[*replacedRows]

	sel, pick []int32 // rows of the batch: all selected ones, and those that replace others
	slots     []uint32
	picked    []uint32 // slots of pick
	replaced  []uint32
}

// replacedRows is the changed keys of a round, with the rows that they had when their changes were emitted
// last.
type replacedRows struct {
	keys   []uint32
	before []int32 // by key: the number of its row in rows; -1: it had none
	rows   *rowstore.Buffer
}

func (r *replacedRows) ChangedKeys() int { return len(r.keys) }

func newTopOne(n *operator.Node, lane operator.Lane) *topOne {
	t := &topOne{
		keys:   lane.Store.Keys(),
		rows:   rowstore.NewPacked(n.In[0].Columns.Fields(), 1),
		ranked: n.Spec.Top.Rank != "",
		out:    rowstore.NewChangeBuilder(n.Out),
	}
	time := 0
	if !n.In[0].Timed {
		time = -1
	}
	t.order = rowstore.NewOrder(n.Spec.Top.By, t.rows, time, n.Spec.Top.Latest)
	t.leader = newLeader(n.Spec.Top, n.In[0])
	table := t.rows.Spec(n.Spec.Name, operator.TimeColumn)
	t.keys.Values(table)
	t.held = operator.NewRounds(func() *replacedRows { return &replacedRows{rows: rowstore.NewBuffer(table.Columns())} })
	if n.Enabled.Has(operator.EmitDictionaries) {
		t.out.EnableDictionaries()
	}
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
	t.choose()
	t.save()
	t.store(b)
	if now, _ := t.held.Current(); !t.held.Grown(len(now.keys)) {
		return nil
	}
	_, err := t.held.FlushSome(func(r *replacedRows) error { return t.emitRound(r, out) })
	return err
}

// choose finds the rows of the batch that replace others.
func (t *topOne) choose() {
	t.picked = t.picked[:0]
	for k, slot := range t.slots {
		lead := t.order.AbbreviatedKeys[k]
		if !t.keys.Cached(slot) {
			t.recall(slot)
		}
		if lead > t.leads[slot] {
			continue
		}
		row := rowstore.Ref{At: uint32(t.sel[k])}
		switch pick := t.picks[slot]; {
		case pick > 0:
			if lead == t.leads[slot] && t.order.Compare(row, rowstore.Ref{At: uint32(pick - 1)}) >= 0 {
				continue
			}
		case lead == t.leads[slot] && t.keys.Has(slot) && t.order.Compare(row, rowstore.Ref{Cols: t.keys.Cols, At: slot}) >= 0:
			continue
		default:
			t.picked = append(t.picked, slot)
		}
		t.leads[slot], t.picks[slot] = lead, t.sel[k]+1
	}
}

// recall restores the operator's data about a key that has come into memory.
func (t *topOne) recall(slot uint32) {
	if n := int(slot) + 1; n > len(t.leads) {
		n += n / 2
		t.leads, t.picks, t.rounds = operator.Resized(t.leads, n), operator.Resized(t.picks, n), operator.Resized(t.rounds, n)
	}
	t.keys.MarkCached(slot)
	t.rounds[slot], t.leads[slot] = 0, 1<<63-1
	if t.keys.Has(slot) {
		t.leads[slot] = t.order.AbbreviatedKey(rowstore.Ref{Cols: t.keys.Cols, At: slot})
	}
}

// save copies the rows that are about to be replaced, unless their keys have changed before in this
// round.
func (t *topOne) save() {
	t.replaced = t.replaced[:0]
	now, number := t.held.Current()
	for _, slot := range t.picked {
		if !t.held.NeedsEntry(t.rounds[slot]) {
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

// store stores the chosen rows.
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
		}
	}
	t.rows.Put(t.keys.Cols, t.pick, t.picked)
	t.keys.Touch(t.picked...)
}

// flushRows is the number of keys whose changes are emitted together: first the retractions, and then the
// inserts.
const flushRows = 1024

// FlushEarly implements EarlyFlusher.
func (t *topOne) FlushEarly(out operator.Collector) error { return t.Flush(out) }

// FlushSome implements Flusher.
func (t *topOne) FlushSome(out operator.Collector) (more bool, err error) {
	return t.held.Prepare(func(r *replacedRows) error { return t.emitRound(r, out) })
}

// Flush implements Flusher.
func (t *topOne) Flush(out operator.Collector) error {
	if err := t.held.Flush(func(r *replacedRows) error { return t.emitRound(r, out) }); err != nil {
		return err
	}
	return t.out.Flush(out)
}

// emitRound emits and forgets the changes of a round.
func (t *topOne) emitRound(r *replacedRows, out operator.Collector) error {
	var minus, plus, old, now []uint32
	for from := 0; from < len(r.keys); from += flushRows {
		minus, plus, old, now = minus[:0], plus[:0], old[:0], now[:0]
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
		if err := t.Emit(r.rows.Cols, old, minus, -1, out); err != nil {
			return err
		}
		if err := t.Emit(t.keys.Cols, plus, plus, 1, out); err != nil {
			return err
		}
	}
	r.keys, r.before = r.keys[:0], r.before[:0]
	r.rows.Reset()
	return nil
}

// Emit appends rows of a table to the output, given the slots of their keys.
func (t *topOne) Emit(cols []objstate.Column, rows, keys []uint32, sign int8, out operator.Collector) error {
	t.rows.AppendTo(t.out.Builder, 0, cols, rows)
	if t.ranked {
		for range rows {
			t.out.AppendInt(len(t.rows.Fields), 1)
		}
	}
	return t.out.AddAll(t.keys, keys, sign, out)
}

// SetRoundSize sets the number of changed keys in a round. Tests use small rounds.
func (t *topOne) SetRoundSize(keys int) { t.held.Size = keys }
