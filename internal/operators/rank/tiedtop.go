package rank

import (
	"bytes"
	"math"
	"sort"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// tiedTop is a top-N with ties. Any number of rows may tie, so it never lists a result. It lists the
// result's peer groups, of which there are at most N. In a group that keeps its rank, it emits only the
// changed rows. It scans a group only if that enters the result, leaves it, or gets another rank.
type tiedTop struct {
	operator.Forward
	ranking
	miniBatch[*tiedRound]
	store    *objstate.Store
	rows     *rowstore.Sorted
	retracts bool       // the input is a changelog, so the rows beyond the result are stored too
	state    []tiedKey  // by key slot
	deltas   []rowDelta // by entry

	// The key that is being emitted.
	groups  peerGroups
	changed []uint32 // entries

	// Scratch space.
	all                  operator.Selection
	selected             []int32
	slots, entries, held []uint32
	reaches              []bool // by selected row: it may change the result
	sortKey              []byte
}

// tiedKey is derived per-key state.
type tiedKey struct {
	threshold uint64 // if the key is marked as cached, rows with a greater prefix are outside its result
	round     uint32 // round of the last change to its result
	changed   uint32 // 1 + the first entry in the list of deltas, or 0
}

// rowDelta is the change in the copies of an entry since its key was emitted. A listed entry is held in
// memory.
type rowDelta struct {
	copies int64
	next   uint32 // like tiedKey.changed
	listed bool
}

// tiedRound is the changed keys of a round, with the peer groups that they had before.
type tiedRound struct {
	slots  []uint32
	old    peerGroups
	ends   []int // by key: the end of its groups in old
	deltas int
}

func (r *tiedRound) ChangedKeys() int { return len(r.slots) }

func (r *tiedRound) oldGroups(k int) []peerGroup {
	if k == 0 {
		return r.old.list[:r.ends[0]]
	}
	return r.old.list[r.ends[k-1]:r.ends[k]]
}

// peerGroup stands for the rows of a key that tie.
type peerGroup struct {
	prefix []byte // of their suffixes
	rank   uint32 // 0 if the output has no rank column
	stable bool   // the old and the new result have the group, with the same rank
}

// peerGroups is a list of groups that owns their prefixes.
type peerGroups struct {
	list     []peerGroup
	prefixes []byte
}

func (g *peerGroups) clear() { g.list, g.prefixes = g.list[:0], g.prefixes[:0] }

// groupOf returns the element of a sorted list to which a suffix belongs, or nil.
func groupOf(groups []peerGroup, suffix []byte) *peerGroup {
	i := sort.Search(len(groups), func(i int) bool { return bytes.Compare(groups[i].prefix, suffix) > 0 })
	if i == 0 || !bytes.HasPrefix(suffix, groups[i-1].prefix) {
		return nil
	}
	return &groups[i-1]
}

func newTiedTop(n *operator.Node, lane operator.Lane) *tiedTop {
	spec, keys := n.Spec.Top, lane.Store.Keys()
	t := &tiedTop{store: lane.Store, retracts: n.In[0].Changelog}
	t.rows = rowstore.NewSorted(keys, n.Spec.Name, SortedOrder(spec, n.In[0]))
	t.init(n, func() *tiedRound { return &tiedRound{} }, t.emitRound)
	t.ranking = newRanking(spec, keys, t.rows.Cols, t.rows.Order, t.out)
	return t
}

// Batch implements Operator.
func (t *tiedTop) Batch(_ int, b *batch.Batch, out operator.Collector) (err error) {
	defer b.Release()
	t.selectRows(b)

	// The old groups must be read before the batch changes them.
	r, number := t.pending.Current()
	known := len(r.slots)
	for k, slot := range t.slots {
		if key := &t.state[slot]; t.reaches[k] && t.pending.NeedsEntry(key.round) {
			r.slots, key.round = append(r.slots, slot), number
		}
	}
	for from, to := range t.rows.Steps(r.slots[known:], nil) {
		for _, slot := range r.slots[known+from : known+to] {
			t.appendGroups(&r.old, slot)
			r.ends = append(r.ends, len(r.old.list))
		}
		t.rows.Shed()
	}

	t.rows.Bind(b, t.selected)
	if t.entries, err = t.rows.Apply(t.slots, t.entries); err != nil {
		return err
	}
	if n := len(t.cols[rowstore.SortedCopies].Ints); n > len(t.deltas) {
		t.deltas = operator.Resized(t.deltas, n)
	}
	for k, entry := range t.entries {
		if !t.reaches[k] {
			continue
		}
		key, d := &t.state[t.slots[k]], &t.deltas[entry]
		d.copies += operator.SignAt(b.Signs, t.selected[k])
		if !d.listed {
			t.rows.Hold(entry)
			d.listed, d.next, key.changed = true, key.changed, entry+1
			r.deltas++
		}
	}
	return t.endBatch(max(len(r.slots), r.deltas), out)
}

// selectRows sets t.selected, t.slots and t.reaches to the rows of a batch that must be stored.
func (t *tiedTop) selectRows(b *batch.Batch) {
	rows := t.all.Of(b)
	t.slots = t.keys.Slots(b.Hashes, b.Keys, b.Sel, t.slots)
	t.order.Rows.Bind(b.Cols)
	t.selected, t.reaches = t.selected[:0], t.reaches[:0]
	for k, slot := range t.slots {
		if n := int(slot) + 1; n > len(t.state) {
			t.state = operator.Resized(t.state, n+n/2)
		}
		t.sortKey = t.order.AppendKeyBy(t.sortKey[:0], rowstore.Ref{At: uint32(rows[k])})
		reaches := !t.keys.Cached(slot) || prefix(t.sortKey, 0) <= t.state[slot].threshold
		if reaches || t.retracts {
			t.slots[len(t.selected)] = slot
			t.selected, t.reaches = append(t.selected, rows[k]), append(t.reaches, reaches)
		}
	}
	t.slots = t.slots[:len(t.selected)]
}

// appendGroups appends the peer groups of a key's result. It reports whether the result is full, so that
// no later group would enter it.
func (t *tiedTop) appendGroups(to *peerGroups, slot uint32) (full bool) {
	rank := int64(1)
	for c := t.rows.First(slot); c.Valid(); {
		from := len(to.prefixes)
		to.prefixes = t.order.AppendKeyBy(to.prefixes, t.row(c.Row()))
		g := peerGroup{prefix: to.prefixes[from:]}
		if t.ranked {
			g.rank = uint32(rank)
		}
		to.list = append(to.list, g)
		for first := true; t.isIn(&c, g); first = false {
			switch {
			case !t.dense:
				rank += t.rows.Count(c.Row())
			case first:
				rank++
			default:
				c = t.after(slot, g)
				continue
			}
			if rank > int64(t.n) {
				return true
			}
			c.Next()
		}
	}
	return false
}

func (t *tiedTop) isIn(c *objstate.Cursor, g peerGroup) bool {
	return c.Valid() && bytes.HasPrefix(t.rows.Suffix(c.Row()), g.prefix)
}

// after returns a cursor at the first row that follows a group.
func (t *tiedTop) after(slot uint32, g peerGroup) objstate.Cursor {
	n := len(g.prefix)
	for n > 0 && g.prefix[n-1] == math.MaxUint8 {
		n--
	}
	if n == 0 { // nothing follows, and nothing precedes the empty suffix
		return t.rows.SeekBefore(slot, nil)
	}
	t.sortKey = append(t.sortKey[:0], g.prefix[:n]...)
	t.sortKey[n-1]++
	return t.rows.Seek(slot, t.sortKey)
}

// emitRound emits the changes of a round and clears it.
func (t *tiedTop) emitRound(r *tiedRound, out operator.Collector) error {
	deletions := t.store.RowBudget()
	for from, to := range t.rows.Steps(r.slots, nil) {
		for k := from; k < to; k++ {
			displaced, err := t.emitKey(r.slots[k], r.oldGroups(k), out)
			if err != nil {
				return err
			}
			if displaced && !t.retracts {
				deletions -= t.trim(r.slots[k], deletions)
			}
		}
		if err := t.shed(out); err != nil {
			return err
		}
	}
	err := t.emit(out)
	for _, entry := range t.held {
		t.rows.Release(entry)
	}
	t.held = t.held[:0]
	r.slots, r.ends, r.deltas = r.slots[:0], r.ends[:0], 0
	r.old.clear()
	return err
}

// roundsPerResult is the number of rounds that together hold as many changes as the longest result has rows.
// A key is emitted only after a few dozen rounds.
const roundsPerResult = 32

// emitKey emits the difference between the old and the new result of a key. It reports whether an old or a
// changed row is beyond the new result.
func (t *tiedTop) emitKey(slot uint32, old []peerGroup, out operator.Collector) (displaced bool, err error) {
	key := &t.state[slot]
	t.groups.clear()
	key.threshold = math.MaxUint64
	if t.appendGroups(&t.groups, slot) {
		key.threshold = prefix(t.groups.list[len(t.groups.list)-1].prefix, math.MaxUint64)
	}
	t.keys.MarkCached(slot)
	now := t.groups.list
	t.longest = max(t.longest, len(now))
	t.pending.Size = max(t.pending.Size, t.longest/roundsPerResult)
	for i := range old {
		g := groupOf(now, old[i].prefix)
		displaced = displaced || g == nil
		if g != nil && g.rank == old[i].rank {
			g.stable, old[i].stable = true, true
		}
	}
	t.changed = t.changed[:0]
	for ; key.changed != 0; key.changed = t.deltas[key.changed-1].next {
		t.changed = append(t.changed, key.changed-1)
	}

	// The old rows of a group are those that were retracted, and those that it has apart from the inserted.
	for _, entry := range t.changed {
		if g := groupOf(old, t.rows.Suffix(entry)); g != nil {
			t.minus.addCopies(slot, rankedEntry{entry, g.rank}, -t.deltas[entry].copies)
		}
	}
	if err := t.scanUnstable(slot, old, &t.minus, out); err != nil {
		return false, err
	}
	for _, entry := range t.changed {
		g := groupOf(now, t.rows.Suffix(entry))
		displaced = displaced || g == nil
		if g != nil && g.stable {
			t.plus.addCopies(slot, rankedEntry{entry, g.rank}, t.deltas[entry].copies)
		}
		t.deltas[entry], t.held = rowDelta{}, append(t.held, entry)
	}
	return displaced, t.scanUnstable(slot, now, &t.plus, out)
}

// scanUnstable queues the rows of the groups that are not stable, less the inserts in t.deltas.
func (t *tiedTop) scanUnstable(slot uint32, groups []peerGroup, to *rankedEntries, out operator.Collector) error {
	for _, g := range groups {
		if g.stable {
			continue
		}
		for c := t.rows.Seek(slot, g.prefix); t.isIn(&c, g); c.Next() {
			entry, copies := c.Row(), t.rows.Count(c.Row())
			if int(entry) < len(t.deltas) {
				copies -= max(0, t.deltas[entry].copies)
			}
			to.addCopies(slot, rankedEntry{entry, g.rank}, copies)
			if len(to.entries) >= flushRows || c.Overflows() {
				if err := t.emit(out); err != nil {
					return err
				}
				c.Shed()
			}
		}
		if err := t.shed(out); err != nil {
			return err
		}
	}
	return nil
}

// shed frees memory if many rows have been loaded. The queued rows may be among them, so it emits these first.
func (t *tiedTop) shed(out operator.Collector) error {
	if !t.rows.Overflows() {
		return nil
	}
	err := t.emit(out)
	t.rows.Shed()
	return err
}

// trim deletes rows beyond the result that emitKey has just emitted: as many as have changed, and up to limit
// more. It returns how many more. Tombstones take memory, and the rest can wait, because without retractions
// these rows never return.
func (t *tiedTop) trim(slot uint32, limit int64) (more int64) {
	more = -int64(len(t.changed))
	for c := t.after(slot, t.groups.list[len(t.groups.list)-1]); c.Valid() && more < limit; c.Next() {
		t.rows.Delete(c.Row())
		more++
	}
	return max(0, more)
}
