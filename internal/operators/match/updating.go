package match

import (
	"bytes"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
)

// A mark is a point between two rows of a key, at which a search can resume. Its suffix is that of the
// row before it, followed by a zero byte. It depends only on earlier rows.
const (
	markPending = 1 // the column with the result of updating.pending at the mark
	markMatches = 2 // the column with search.accepted; only if the program is numbered
)

func markFields() []arrow.Field {
	return []arrow.Field{operator.CopiesColumn, {Name: "pending", Type: types.Int64}}
}

// updating is the operator that emits a changelog. It writes changes to the table blindly, and reads
// the rows around them when it emits their key's round.
type updating struct {
	operator.Forward
	*matcher
	store   *objstate.Store
	marks   *objstate.Ordered
	spacing int  // of marks
	bounded bool // see plan.Node.Bounded
	rounds  operator.Rounds[*round]
	changed []changedKey // by key slot
	deltas  []delta      // by entry

	// Scratch space.
	all            operator.Selection
	slots, entries []uint32
	searches       []*search
}

type changedKey struct {
	round   uint32   // of the last change
	entries []uint32 // those with a listed delta
}

// delta is the difference between the stored copies of an entry and those that the results reflect. A
// listed entry is held in memory.
type delta struct {
	copies int64
	listed bool
}

// round holds the slots of changed keys.
type round struct{ slots []uint32 }

func (r *round) ChangedKeys() int { return len(r.slots) }

// revision replaces the results of one key. The results and the marks always reflect the stored rows
// without the remaining changes.
type revision struct {
	slot      uint32
	changes   []uint32 // the entries that have yet to be read, in order
	was, now  *search  // over the rows without and with the changes; nil between two spans of changes
	at        []byte   // the point up to which both have read
	unchanged int      // the number of rows since the last change
	grew      bool     // the last read has added rows to now
}

func newUpdating(m *matcher, n *plan.Node, store *objstate.Store) *updating {
	return &updating{
		matcher: m,
		store:   store,
		marks:   m.keys.Ordered(objstate.Spec{Name: n.Name + "." + marksPart, Schema: m.withMatches(markFields())}),
		spacing: markSpacing,
		bounded: n.Bounded,
		rounds:  operator.NewRounds(func() *round { return &round{} }),
	}
}

// Batch implements Operator.
func (u *updating) Batch(_ int, b *batch.Batch, out operator.Collector) (err error) {
	defer b.Release()
	rows := u.all.Of(b)
	u.slots = u.keys.Slots(b.Hashes, b.Keys, b.Sel, u.slots)
	u.sorted.Bind(b, rows)
	if u.entries, err = u.sorted.Apply(u.slots, u.entries); err != nil {
		return err
	}
	r, number := u.rounds.Current()
	for k, slot := range u.slots {
		entry := u.entries[k]
		key, d := operator.Element(&u.changed, slot), operator.Element(&u.deltas, entry)
		d.copies += operator.SignAt(b.Signs, rows[k])
		if !d.listed {
			u.sorted.Hold(entry)
			d.listed, key.entries = true, append(key.entries, entry)
		}
		if u.rounds.NeedsEntry(key.round) {
			r.slots, key.round = append(r.slots, slot), number
		}
	}
	// A query that runs once must not fail on a match that only a part of its input has.
	if !u.bounded && u.rounds.Grown(len(r.slots)) {
		_, err = u.rounds.FlushSome(u.emitter(out))
	}
	return err
}

// emitter returns the function that emits and clears a round.
func (u *updating) emitter(out operator.Collector) func(*round) error {
	return func(r *round) error {
		for slots := range slices.Chunk(r.slots, groupKeys(u.store)) {
			if err := u.revise(u.revisions(slots), out); err != nil {
				return err
			}
			for _, slot := range slots {
				for _, entry := range u.changed[slot].entries {
					u.deltas[entry] = delta{}
					u.sorted.Release(entry)
				}
				u.changed[slot].entries = nil
			}
		}
		r.slots = r.slots[:0]
		return nil
	}
}

// revisions returns a revision for each key whose changes have not canceled out, and prefetches its rows.
func (u *updating) revisions(slots []uint32) (all []*revision) {
	u.slots = u.slots[:0]
	for _, slot := range slots {
		changes := slices.DeleteFunc(slices.Clone(u.changed[slot].entries), func(entry uint32) bool {
			return u.deltas[entry].copies == 0
		})
		if len(changes) > 0 {
			slices.SortFunc(changes, u.compare)
			all, u.slots = append(all, &revision{slot: slot, changes: changes}), append(u.slots, slot)
		}
	}
	firstChange := func(i int) []byte { return u.sorted.Suffix(all[i].changes[0]) }
	u.sorted.Prefetch(u.slots, firstChange)
	u.marks.Prefetch(u.slots, firstChange)
	return all
}

func (u *updating) compare(a, b uint32) int {
	return bytes.Compare(u.sorted.Suffix(a), u.sorted.Suffix(b))
}

// revise advances all revisions together, one mark at a time.
func (u *updating) revise(active []*revision, out operator.Collector) error {
	for len(active) > 0 {
		u.searches = u.searches[:0]
		for _, r := range active {
			if r.now == nil {
				u.resume(r)
			}
			if err := u.read(r); err != nil {
				return err
			}
			u.searches = append(u.searches, r.was, r.now)
		}
		if err := u.advance(u.searches, out); err != nil {
			return err
		}
		for _, r := range active {
			u.settle(r)
		}
		active = slices.DeleteFunc(active, func(r *revision) bool { return r.now == nil && len(r.changes) == 0 })
		u.sorted.Shed()
		u.marks.Shed()
	}
	return nil
}

// resume opens both searches at the last mark before the next change, or else at the first row.
func (u *updating) resume(r *revision) {
	pending, accepted := 0, int64(0)
	r.at, u.entries = r.at[:0], u.entries[:0]
	if mark := u.marks.SeekBefore(r.slot, u.sorted.Suffix(r.changes[0])); mark.Valid() {
		r.at = append(r.at, u.marks.Suffix(mark.Row())...)
		pending = int(u.marks.Cols[markPending].Ints[mark.Row()])
		if u.numbered {
			accepted = u.marks.Cols[markMatches].Ints[mark.Row()]
		}
		needed := pending + u.behind
		for c := u.sorted.SeekBefore(r.slot, r.at); c.Valid() && len(u.entries) < needed; c.Prev() {
			for range min(int(u.sorted.Count(c.Row())), needed-len(u.entries)) {
				u.entries = append(u.entries, c.Row())
			}
		}
	}
	context := len(u.entries) - pending
	r.was, r.now, r.unchanged = u.open(r.slot, -1, context), u.open(r.slot, 1, context), 0
	r.was.accepted, r.now.accepted = accepted, accepted
	for _, entry := range slices.Backward(u.entries) {
		u.add(r.was, entry, 1)
		u.add(r.now, entry, 1)
	}
}

// read gives both searches the rows up to the place of the next mark, and deletes the marks among them.
func (u *updating) read(r *revision) error {
	c, mark := u.sorted.Seek(r.slot, r.at), u.marks.Seek(r.slot, append(r.at, 0))
	hasMore := func() bool { return c.Valid() || len(r.changes) > 0 }
	before := r.now.end()
	for n := 0; n < u.spacing && hasMore(); n++ {
		entry, copies, added := c.Row(), int64(0), int64(0)
		if len(r.changes) > 0 && (!c.Valid() || u.compare(r.changes[0], entry) <= 0) {
			entry, r.changes = r.changes[0], r.changes[1:]
			added = u.deltas[entry].copies
		}
		if entry == c.Row() { // the cursor skips deleted rows
			copies = u.sorted.Count(entry)
			c.Next()
		}
		if copies < added {
			return rowstore.ErrNotInserted
		}
		u.add(r.was, entry, copies-added)
		u.add(r.now, entry, copies)
		r.unchanged += int(copies)
		if added != 0 {
			r.unchanged = 0
		}
		r.at = append(append(r.at[:0], u.sorted.Suffix(entry)...), 0)
	}
	r.grew = r.now.end() > before
	if !hasMore() {
		r.was.watermark, r.now.watermark = base.EndOfTime, base.EndOfTime
	}
	for ; mark.Valid() && (!hasMore() || bytes.Compare(u.marks.Suffix(mark.Row()), r.at) <= 0); mark.Next() {
		u.marks.Delete(mark.Row())
	}
	return nil
}

// settle writes a mark. It closes the searches if they have ended, or will agree up to the next change.
func (u *updating) settle(r *revision) {
	if r.now.watermark != base.EndOfTime {
		was, now := u.pending(r.was), u.pending(r.now)
		if r.grew {
			mark := u.marks.Put(r.slot, r.at)
			u.marks.Cols[markPending].Ints[mark] = int64(now)
			if u.numbered {
				u.marks.Cols[markMatches].Ints[mark] = r.now.accepted
			}
		}
		if was != now || r.unchanged <= now+u.behind || (u.numbered && r.was.accepted != r.now.accepted) {
			u.trim(r.was, r.was.end()-was-u.behind)
			u.trim(r.now, r.now.end()-now-u.behind)
			return
		}
	}
	u.close(r.was)
	u.close(r.now)
	r.was, r.now = nil, nil
}

// pending returns how many of its last rows a new search needs to take the place of s. The result does
// not depend on where s began. With stale threads s.from does, so WITHIN bounds the rows instead.
func (u *updating) pending(s *search) int {
	if u.within == 0 {
		return s.end() - s.from
	}
	for s.skipped < s.from && u.isTooLate(s.row(s.skipped).time, s.row(s.end()-1).time) {
		s.skipped++
	}
	return s.end() - s.skipped
}

// Flush implements operator.Flusher.
func (u *updating) Flush(out operator.Collector) error { return u.rounds.Flush(u.emitter(out)) }

// FlushEarly implements operator.EarlyFlusher.
func (u *updating) FlushEarly(out operator.Collector) error { return u.Flush(out) }

// FlushSome implements operator.Flusher.
func (u *updating) FlushSome(out operator.Collector) (more bool, err error) {
	return u.rounds.Prepare(u.emitter(out))
}
