package rank

import (
	"bytes"
	"math"
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
)

// windowTop is the top-N of a window whose rows N does not bound: it has ties, or its input is a
// changelog. It writes rows blindly, and streams them in order when the watermark passes their
// time. A row that has left the result stays until then.
type windowTop struct {
	spec      *plan.TopSpec
	retracts  bool // the input is a changelog
	keys      *objstate.Keys
	rows      *rowstore.Sorted
	due       *objstate.Expiring // the table of rows
	out       *rowstore.ChangeBuilder
	watermark base.Time

	abbreviator *abbreviator
	bounds      rankBounds // unused over a changelog

	// The result that is being emitted.
	key, peers    []byte // peers is the sort key of the last row
	emitted, rank int64

	// Scratch space.
	selected       []int32
	slots, entries []uint32
	sortKey        []byte
}

func newWindowTop(n *operator.Node, lane operator.Lane) *windowTop {
	spec, in := n.Spec.Top, n.In[0]
	t := &windowTop{
		spec:        spec,
		retracts:    in.Changelog,
		keys:        lane.Store.Keys(),
		out:         rowstore.NewChangeBuilder(n.Out),
		watermark:   lane.Store.Watermark(),
		abbreviator: newAbbreviator(spec, in),
	}
	t.bounds = rankBounds{n: spec.N, dense: spec.Dense, keys: t.keys}
	t.keys.AddSidecar(&t.bounds)
	t.rows, t.due = rowstore.NewExpiringSorted(t.keys, n.Spec.Name, SortedOrder(spec, in), periodWidth)
	return t
}

// Batch implements Operator.
func (t *windowTop) Batch(_ int, b *batch.Batch, out operator.Collector) (err error) {
	defer b.Release()
	rows, abbrevs := t.abbreviator.of(b)
	t.slots = t.keys.Slots(b.Hashes, b.Keys, b.Sel, t.slots)
	// The whole batch tightens the bounds first, so that fewer of its rows are stored in vain.
	for k, slot := range t.slots {
		if !t.retracts && !t.isLate(b.Times[rows[k]]) {
			t.bounds.add(slot, abbrevs[k])
		}
	}
	var late []int32
	t.selected = t.selected[:0]
	for k, slot := range t.slots {
		if t.isLate(b.Times[rows[k]]) {
			late = append(late, rows[k])
		} else if abbrevs[k] <= t.bounds.threshold(slot) {
			t.slots[len(t.selected)] = slot
			t.selected = append(t.selected, rows[k])
		}
	}
	t.rows.Bind(b, t.selected)
	if t.entries, err = t.rows.Apply(t.slots[:len(t.selected)], t.entries); err != nil {
		return err
	}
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
		t.bounds.Forget(slot)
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

// rankBounds holds the N least abbreviated keys that each key has had since it came into memory.
// Without retractions, a row beyond them cannot enter the result.
type rankBounds struct {
	n     int
	dense bool // equal values count as one
	keys  *objstate.Keys
	least [][]int64 // by key slot, ascending; valid if the key is marked as cached
	bytes int64
}

func (r *rankBounds) threshold(slot uint32) int64 {
	if !r.keys.Cached(slot) || len(r.least[slot]) < r.n {
		return math.MaxInt64
	}
	return r.least[slot][r.n-1]
}

func (r *rankBounds) add(slot uint32, abbrev int64) {
	if abbrev >= r.threshold(slot) {
		return
	}
	if !r.keys.Cached(slot) {
		if n := int(slot) + 1; n > len(r.least) {
			r.least = operator.Resized(r.least, n+n/2)
		}
		r.Forget(slot)
		r.keys.MarkCached(slot)
	}
	was := r.least[slot]
	if at, found := slices.BinarySearch(was, abbrev); !found || !r.dense {
		r.least[slot] = slices.Insert(was[:min(len(was), r.n-1)], at, abbrev)
		r.bytes += 8 * int64(cap(r.least[slot])-cap(was))
	}
}

// Bytes implements objstate.Sidecar.
func (r *rankBounds) Bytes() int64 { return r.bytes }

// Forget implements objstate.Sidecar.
func (r *rankBounds) Forget(slot uint32) {
	if int(slot) < len(r.least) {
		r.bytes -= 8 * int64(cap(r.least[slot]))
		r.least[slot] = nil
	}
}
