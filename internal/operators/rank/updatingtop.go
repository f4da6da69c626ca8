package rank

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// updatingTop is the top-N without ties. It stores rows in order, and the result of a key is its
// first rows. In a changelog, a retraction may promote any row, so it stores them all. Of
// append-only input, it stores only the result; see appendonly.go.
//
// Changes are buffered and sorted. For each changed key, the operator then reads the first stored rows, which
// are the old result, and merges them with the changes to get the new one.
//
// An unordered list would have to be loaded and scanned to find the successor of a retracted row.
// The price of blind writes is that a retraction of a row that was never inserted may go unnoticed.
type updatingTop struct {
	operator.Forward
	ranking
	bounds  *rankBounds // nil if the input is a changelog
	store   *objstate.Store
	rows    *rowstore.Sorted
	pending *objstate.Changes
	most    int         // the number of pending changes at which they are applied
	isLarge func() bool // the job takes large steps
	// thresholds is indexed by key slot, and serves only changelogs. If a key is marked as cached,
	// the rows with a greater prefix are outside its result.
	thresholds []uint64

	// Scratch space.
	all                 operator.Selection
	candidates          []candidate
	admitted            []int32
	written, slots, old []uint32
	reaching            []*objstate.KeyChanges
}

const (
	// Applying maxPendingChanges takes some ten milliseconds, by which it may delay a checkpoint.
	maxPendingChanges = 1 << 17
	// largePendingChanges replaces it while the job is behind.
	largePendingChanges = 1 << 20
	// Reading a result of up to shortResult rows is cheaper than remembering its threshold.
	shortResult = 16
)

func newUpdatingTop(n *operator.Node, lane operator.Lane) *updatingTop {
	spec, keys := n.Spec.Top, lane.Store.Keys()
	t := &updatingTop{store: lane.Store, rows: rowstore.NewSorted(keys, n.Spec.Name, SortedOrder(spec, n.In[0]))}
	t.pending, t.most = t.rows.Changes(), maxPendingChanges
	t.isLarge = lane.TakesLargeSteps
	t.ranking = newRanking(spec, keys, t.rows.Cols, t.rows.Order, rowstore.NewChangeBuilder(n.Out))
	if !n.In[0].Changelog {
		t.bounds = newRankBounds(n, keys, t.rows.Order)
		// Each round reads the whole result, so a large limit needs larger rounds.
		t.most = max(t.most, 4*min(spec.N, math.MaxInt/4))
	}
	return t
}

// Batch implements Operator.
func (t *updatingTop) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	defer b.Release()
	rows := t.all.Of(b)
	if t.bounds != nil {
		if err := operator.RefuseRetractions(b); err != nil {
			return err
		}
		t.admitted = t.bounds.admit(b, rows, t.admitted[:0])
		rows = t.admitted
	}
	t.rows.Bind(b, rows)
	t.written = t.rows.Stage(t.pending, b, t.written)
	most := t.most
	if t.isLarge() && t.bounds == nil { // Bounds tighten only when changes are applied.
		most = largePendingChanges
	}
	if int64(t.pending.Len()) < max(int64(t.longest), min(int64(most), t.store.RowBudget())) {
		return nil
	}
	return t.Flush(out)
}

// Flush implements Flusher.
func (t *updatingTop) Flush(out operator.Collector) error {
	err := t.pending.Apply(func(keys []objstate.KeyChanges) error { return t.emitKeys(keys, out) })
	if err != nil {
		return err
	}
	return t.changes.Flush(out)
}

// FlushEarly implements EarlyFlusher.
func (t *updatingTop) FlushEarly(out operator.Collector) error { return t.Flush(out) }

// FlushSome implements Flusher. The barrier itself applies a few changes soon enough.
func (t *updatingTop) FlushSome(out operator.Collector) (more bool, err error) {
	if t.isLarge() || t.pending.Len() < max(t.longest, t.most/8) {
		return false, nil
	}
	return false, t.Flush(out)
}

// SetRoundSize sets the number of changes that are applied together. Tests use small rounds.
func (t *updatingTop) SetRoundSize(changes int) { t.most = changes }

// emitKeys emits the differences that some changes make to the results of their keys.
func (t *updatingTop) emitKeys(keys []objstate.KeyChanges, out operator.Collector) error {
	t.reaching, t.slots = t.reaching[:0], t.slots[:0]
	for i := range keys {
		k := &keys[i]
		if t.bounds != nil || t.isWithinThreshold(k) {
			t.reaching, t.slots = append(t.reaching, k), append(t.slots, k.Slot)
		}
	}
	defer clear(t.reaching)
	for from, to := range t.rows.Steps(t.slots, nil) {
		for _, k := range t.reaching[from:to] {
			if err := t.compare(k); err != nil {
				return err
			}
			if len(t.minus.entries)+len(t.plus.entries) < flushRows && !t.rows.Overflows() {
				continue
			}
			if err := t.emit(out); err != nil {
				return err
			}
			t.rows.Shed()
		}
	}
	return t.emit(out)
}

// isWithinThreshold reports whether the changes of a changelog may reach the result of their key.
func (t *updatingTop) isWithinThreshold(k *objstate.KeyChanges) bool {
	first, _ := k.At(0)
	return !t.keys.Cached(k.Slot) || prefix(first, 0) <= t.thresholds[k.Slot]
}

// compare queues the difference between the old and the new result of a key.
func (t *updatingTop) compare(k *objstate.KeyChanges) error {
	if t.bounds != nil {
		t.compareAppended(k)
		return nil
	}
	c := t.rows.First(k.Slot)
	if first, _ := k.At(0); t.n <= shortResult && t.isBeyondResult(c, first) {
		return nil
	}
	t.old, t.now = t.old[:0], t.now[:0]
	for next := 0; min(len(t.old), len(t.now)) < t.n && (c.Valid() || next < k.Len()); {
		// order compares the next stored row with the next change.
		order, added := -1, int64(0)
		if next < k.Len() && len(t.now) < t.n {
			var suffix []byte
			suffix, added = k.At(next)
			order = 1
			if c.Valid() {
				order = bytes.Compare(c.Suffix(), suffix)
			}
		} else if !c.Valid() {
			break
		}
		var entry uint32
		var was, now int64
		if order <= 0 {
			entry, was, now = c.Row(), c.Count(), c.Count()
		} else {
			entry = k.Row(next)
		}
		if order >= 0 {
			now, next = now+added, next+1
		}
		if now < 0 {
			return rowstore.ErrNotInserted
		}
		t.old, t.now = t.appendCopies(t.old, entry, was), t.appendCopies(t.now, entry, now)
		if order <= 0 && min(len(t.old), len(t.now)) < t.n { // the next row might have to be read from a segment
			c.Next()
		}
	}
	t.diff(k.Slot, t.old, t.now)
	t.rememberThreshold(k.Slot)
	return nil
}

// isBeyondResult reports whether a suffix follows a full result, given a cursor at its first row.
func (t *updatingTop) isBeyondResult(c objstate.Cursor, suffix []byte) bool {
	for missing := int64(t.n); c.Valid(); c.Next() {
		if missing -= c.Count(); missing <= 0 {
			return bytes.Compare(c.Suffix(), suffix) < 0
		}
	}
	return false
}

// appendCopies appends an entry to a result as many times as that has room, but at most n times.
func (t *updatingTop) appendCopies(result []uint32, entry uint32, n int64) []uint32 {
	for range min(n, int64(t.n-len(result))) {
		result = append(result, entry)
	}
	return result
}

// rememberThreshold records the end of t.now, which is the result of a key.
func (t *updatingTop) rememberThreshold(slot uint32) {
	if t.n <= shortResult {
		return
	}
	threshold := operator.Element(&t.thresholds, slot)
	*threshold = math.MaxUint64
	if len(t.now) == t.n {
		*threshold = prefix(t.rows.Suffix(t.now[t.n-1]), 0)
	}
	t.keys.MarkCached(slot)
}

// result appends the entries of a key's stored result to dst in order, once per copy.
func (t *updatingTop) result(slot uint32, dst []uint32) []uint32 {
	if t.bounds != nil {
		for _, x := range t.candidatesOf(slot, nil) {
			dst = t.appendCopies(dst, x.entry, x.was)
		}
		return dst
	}
	for c := t.rows.First(slot); c.Valid(); c.Next() {
		if dst = t.appendCopies(dst, c.Row(), c.Count()); len(dst) == t.n {
			break // the next row might have to be read from a segment
		}
	}
	return dst
}

// prefix returns the first 8 bytes of a sort key as a number. Missing bytes come from padding.
func prefix(key []byte, padding uint64) uint64 {
	if len(key) >= 8 {
		return binary.BigEndian.Uint64(key)
	}
	var first [8]byte
	copy(first[:], key)
	return binary.BigEndian.Uint64(first[:]) | padding>>(8*len(key))
}
