package rank

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/plan"
)

// top keeps the first n rows of each key in an order.
//
// An entry of the key holds each row that may be among them: over rows that are never retracted, only the
// n best, and over a changelog all. A list has the entries of a key in order, as far as they matter.
//
// Changes are emitted at the next Flush, by comparing the result of each changed key with that of the last
// one. If all rows of a key have the same event time, because the key contains the end of a window, the
// result is emitted once instead, when the watermark has passed that time.
type top struct {
	n        int
	ties     bool // rows that the order's columns do not tell apart from the last one belong to the result
	ranked   bool // the output has a column with the rank
	retracts bool // the input is a changelog

	keys  *objstate.Keys
	rows  *rowstore.Set
	order *rowstore.Order
	best  slotLists
	state []topKey               // by slot of the key
	leads []int64                // by entry in a list: its lead, which is nearer than the row
	dated *objstate.TimedEntries // nil: changes are emitted at each Flush
	low   base.Time
	out   *rowstore.ChangeBuilder

	leader *leader // see Choose

	topChanges
	sel, late []int32
	slots     []uint32
	found     []uint32 // scratch of refill
}

// topKey is the operator's data about a key in memory.
type topKey struct {
	bar    int64  // lead above which no row matters
	round  uint32 // in which the key has changed last
	copied bool   // some row may have several copies
	part   bool   // the list lacks some of the entries, which all come after it
}

const (
	timeOfRow, copiesOfRow = 0, 1 // columns of the entries before those of the rows
)

func newTop(spec *plan.TopSpec, n *operator.Node, lane operator.Lane, dated bool) *top {
	in := n.In[0]
	t := &top{
		n:          spec.N,
		ties:       spec.Ties,
		ranked:     spec.Rank != "",
		retracts:   in.Changelog,
		keys:       lane.Store.Keys(),
		low:        lane.Store.Watermark(),
		out:        rowstore.NewChangeBuilder(n.Out),
		topChanges: topChanges{held: operator.NewRounds(func() *topRound { return &topRound{} })},
	}
	rows, time := rowstore.NewPacked(in.Columns.Fields(), copiesOfRow+1), timeOfRow
	if !in.Timed {
		time = -1
	}
	table := rows.Spec(n.Spec.Name, operator.TimeColumn, operator.CopiesColumn)
	if dated {
		t.dated = t.keys.TimedEntries(table, datedWidth, 0)
		t.rows = rowstore.NewSet(rows, t.dated.Entries, time, objstate.TimeSuffix(0))
	} else {
		t.rows = rowstore.NewSet(rows, t.keys.Entries(table), time, nil)
	}
	t.order = rowstore.NewOrder(spec.By, rows, time, spec.Latest)
	t.leader = newLeader(spec, in)
	if n.Enabled.Has(operator.EmitDictionaries) {
		t.out.EnableDictionaries()
	}
	return t
}

// datedWidth is the width of the narrowest periods of rows that expire with a window.
const datedWidth = base.Time(60_000_000)

// Batch implements Operator.
func (t *top) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	if err := t.take(b, out); err != nil || !t.isFull() {
		return err
	}
	_, err := t.held.FlushSome(func(r *topRound) error { return t.emitRound(r, out) })
	return err
}

// isFull reports whether so much has changed that the oldest changes must be emitted.
func (t *top) isFull() bool {
	r, _ := t.held.Current()
	return t.held.Grown(len(r.changed) + len(r.dying))
}

// take adds and retracts the rows of a batch.
func (t *top) take(b *batch.Batch, out operator.Collector) error {
	defer b.Release()
	t.sel, t.late = operator.Selected(b, t.sel), nil
	t.slots = t.keys.Slots(b.Hashes, b.Keys, b.Sel, t.slots)
	t.rows.BindRows(b)
	t.order.Bind(b, t.sel)
	for k, slot := range t.slots {
		row, lead := t.sel[k], t.order.AbbreviatedKeys[k]
		if !t.keys.Cached(slot) {
			t.recall(slot)
		}
		if lead > t.state[slot].bar {
			continue
		}
		if t.dated != nil && !t.rows.SetDue(b.Times[row], t.low) {
			t.late = append(t.late, row)
			continue
		}
		if b.Signs != nil && b.Signs[row] < 0 {
			if err := t.retract(slot, row); err != nil {
				return err
			}
			continue
		}
		t.insert(slot, row, lead)
	}
	if len(t.late) > 0 {
		b.Retain()
		if err := out.Late(batch.Select(b, t.late)); err != nil {
			return err
		}
	}
	return nil
}

// recall makes the list of a key that has come into memory.
func (t *top) recall(slot uint32) {
	if n := int(slot) + 1; n > len(t.state) {
		t.state = operator.Resized(t.state, n+n/2)
	}
	t.keys.MarkCached(slot)
	t.state[slot] = topKey{bar: math.MaxInt64}
	t.refill(slot, t.room())
}

// room is the number of entries that a list of a changelog has after it was shortened: enough for many
// retractions.
func (t *top) room() int { return 2*t.n + 16 }

func (t *top) row(entry uint32) rowstore.Ref {
	return rowstore.Ref{Cols: t.rows.Entries.Cols, At: entry}
}

func (t *top) copies(entry uint32) *int64 { return &t.rows.Entries.Cols[copiesOfRow].Ints[entry] }

// insert adds a row, unless it cannot belong to the result.
func (t *top) insert(slot uint32, row int32, lead int64) {
	if t.retracts {
		t.note(slot) // first, because it may make the list anew
	}
	list, r := t.best.of(slot), rowstore.Ref{At: uint32(row)}
	at, equal := t.search(list, r, lead)
	if !t.retracts {
		if at == len(list) && t.full(slot, list, r) {
			return
		}
		t.note(slot)
	}
	var entry uint32
	switch {
	case equal:
		entry = list[at]
	case !t.retracts: // nobody will look for the row, so there is no need to hash it
		entry = t.rows.AddNew(slot, row, lead)
	default:
		if entry = t.rows.FindOne(slot, row); entry == objstate.NoSlot {
			entry = t.rows.Add(slot, row)
		}
	}
	t.rows.Entries.Touch(entry)
	copies := t.copies(entry)
	if *copies++; *copies > 1 {
		t.state[slot].copied = true
	}
	if *copies == 1 && (at < len(list) || !t.state[slot].part) {
		t.list(slot, at, entry, lead)
	}
	t.trim(slot)
}

// list inserts an entry at a position of a list.
func (t *top) list(slot uint32, at int, entry uint32, lead int64) {
	if n := int(entry) + 1; n > len(t.leads) {
		t.leads = operator.Resized(t.leads, n+n/2)
	}
	t.leads[entry] = lead
	t.best.insert(slot, at, entry)
}

// search returns the position of a row with the given lead in a list, and whether the row is there.
func (t *top) search(list []uint32, r rowstore.Ref, lead int64) (at int, found bool) {
	return slices.BinarySearchFunc(list, r, func(entry uint32, r rowstore.Ref) int {
		if d := cmp.Compare(t.leads[entry], lead); d != 0 {
			return d
		}
		return t.order.Compare(t.row(entry), r)
	})
}

// full reports whether a list has n rows that all come before r.
func (t *top) full(slot uint32, list []uint32, r rowstore.Ref) bool {
	last := t.nth(slot, list)
	return last >= 0 && !(t.ties && t.order.CompareBy(t.row(list[last]), r) == 0)
}

// nth returns the position of the n-th row in a list, or -1 if there are fewer.
func (t *top) nth(slot uint32, list []uint32) int {
	if !t.state[slot].copied {
		if len(list) < t.n {
			return -1
		}
		return t.n - 1
	}
	n := int64(t.n)
	for i, entry := range list {
		if n -= *t.copies(entry); n <= 0 {
			return i
		}
	}
	return -1
}

// trim drops the end of a list that does not matter. Without retractions its rows will never matter
// again, and of a changelog they stay in their entries.
func (t *top) trim(slot uint32) {
	list := t.best.of(slot)
	if t.retracts {
		if n := len(list); n > 2*t.room() && n&(n-1) == 0 { // rarely, because many rows may be ties
			if end := max(t.end(slot, list), t.room()); end < n {
				t.best.cut(slot, end)
				t.state[slot].part = true
			}
		}
		return
	}
	last := t.nth(slot, list)
	if last < 0 {
		return
	}
	for n := len(list) - 1; n > last && !(t.ties && t.order.CompareBy(t.row(list[last]), t.row(list[n])) == 0); n-- {
		t.rows.Entries.Touch(list[n])
		*t.copies(list[n]) = 0
		t.drop(slot, list[n])
		t.best.cut(slot, n)
	}
	t.state[slot].bar = t.leads[list[last]]
}

// end returns the end of the result in a list.
func (t *top) end(slot uint32, list []uint32) int {
	last := t.nth(slot, list)
	if last < 0 {
		return len(list)
	}
	end := last + 1
	for t.ties && end < len(list) && t.order.CompareBy(t.row(list[last]), t.row(list[end])) == 0 {
		end++
	}
	return end
}

// retract takes back a row of a changelog.
func (t *top) retract(slot uint32, row int32) error {
	if !t.retracts {
		return base.WithKind(base.Invalid, errors.New("some of its rows retract earlier ones, but its input had none"))
	}
	entry := t.rows.FindOne(slot, row)
	if entry == objstate.NoSlot || *t.copies(entry) == 0 {
		return fmt.Errorf("a row is retracted that was not inserted, or twice")
	}
	t.note(slot)
	t.rows.Entries.Touch(entry)
	copies := t.copies(entry)
	*copies--
	if *copies > 0 {
		return nil
	}
	list := t.best.of(slot)
	if at, found := t.search(list, t.row(entry), t.order.AbbreviatedKey(t.row(entry))); found {
		t.best.remove(slot, at)
	}
	t.drop(slot, entry)
	return nil
}

// refill makes the list of a key from its entries. Of a changelog it may hold only the first ones, at least
// n if there are as many.
func (t *top) refill(slot uint32, n int) {
	found, last, part := t.found[:0], rowstore.Ref{}, false
	order := func(a, b uint32) int { return t.order.Compare(t.row(a), t.row(b)) }
	for entry := range t.rows.Entries.Of(slot) {
		copies := *t.copies(entry)
		t.state[slot].copied = t.state[slot].copied || copies > 1
		if copies == 0 || part && t.order.Compare(t.row(entry), last) > 0 {
			continue
		}
		if found = append(found, entry); t.retracts && len(found) == 4*n {
			slices.SortFunc(found, order)
			found, last, part = found[:2*n], t.row(found[2*n-1]), true
		}
	}
	slices.SortFunc(found, order)
	t.best.cut(slot, 0)
	for i, entry := range found {
		t.list(slot, i, entry, t.order.AbbreviatedKey(t.row(entry)))
	}
	t.found, t.state[slot].part = found, part
	if !t.retracts {
		t.trim(slot)
	}
}

// Result appends the entries of the result of a key to dst, in order. A row that occurs several times
// takes as many places.
func (t *top) Result(slot uint32, dst []uint32) []uint32 {
	list := t.best.of(slot)
	end := t.end(slot, list)
	for t.state[slot].part && (t.nth(slot, list) < 0 || t.ties && end == len(list)) {
		t.refill(slot, 2*len(list)+t.room())
		list = t.best.of(slot)
		end = t.end(slot, list)
	}
	from := len(dst)
	for _, entry := range list[:end] {
		for range *t.copies(entry) {
			if !t.ties && len(dst)-from == t.n {
				return dst
			}
			dst = append(dst, entry)
		}
	}
	return dst
}

// rank returns the rank of place i in a result, from 1. Ties have the rank of the first of them. before is
// the rank of the place before it.
func (t *top) rank(result []uint32, i int, before uint32) uint32 {
	if t.ties && i > 0 && t.order.CompareBy(t.row(result[i-1]), t.row(result[i])) == 0 {
		return before
	}
	return uint32(i) + 1
}

// Watermark implements Operator. It emits the results that no row can change any more.
func (t *top) Watermark(low base.Time, out operator.Collector) error {
	t.low = low
	if t.dated == nil {
		return nil
	}
	err := t.dated.Advance(low, func(slot, _ uint32) error {
		if !t.keys.Cached(slot) {
			t.recall(slot)
		}
		// The first entry of a key that is due brings out the whole result, for the others are due too.
		t.now = t.Result(slot, t.now[:0])
		rank := uint32(0)
		for i, entry := range t.now {
			t.rows.AppendRow(t.out.Builder, 0, t.rows.Entries.Cols, entry)
			if rank = t.rank(t.now, i, rank); t.ranked {
				t.out.AppendInt(len(t.rows.Fields), int64(rank))
			}
			at := t.rows.Entries.Cols[timeOfRow].Ints[entry]
			if err := t.out.Add(1, at, t.keys.Hash(slot), t.keys.Key(slot), out); err != nil {
				return err
			}
		}
		t.best.cut(slot, 0)
		t.state[slot] = topKey{bar: math.MaxInt64}
		return nil
	})
	if err != nil {
		return err
	}
	return t.out.Flush(out)
}
