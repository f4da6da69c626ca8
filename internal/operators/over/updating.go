package over

import (
	"errors"
	"slices"
	"sort"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// updating is the operator that emits a changelog. It applies changes to the table at once, and to
// the sorted list of a key only when it emits the key's round.
type updating struct {
	operator.Forward
	*evaluator
	tail    *objstate.Tail // nil if a change may need any row of its key
	pending operator.Rounds[*round]
	state   []updatingKey // by key slot
	changes []change      // by entry
	bytes   int64         // of all sorted lists

	// Scratch space.
	all                      operator.Selection
	owners, changed, garbage []uint32
	merged                   []uint32
	hunks                    []hunk
}

type updatingKey struct {
	sorted  []uint32 // the rows as last emitted, once per copy; valid if the key is marked as cached
	round   uint32   // round of the last change
	changed uint32   // 1 + the first entry in the list of changes, or 0
}

// change is the difference between the stored and the emitted copies of an entry.
type change struct {
	copies int
	next   uint32 // like updatingKey.changed
	listed bool
}

// round holds the slots of changed keys.
type round struct{ slots []uint32 }

func (r *round) ChangedKeys() int { return len(r.slots) }

// hunk is a range of a key's old rows whose results are replaced by a range of its new rows.
type hunk struct{ oldFrom, oldTo, newFrom, newTo int }

func newUpdating(e *evaluator) *updating {
	u := &updating{evaluator: e, pending: operator.NewRounds(func() *round { return &round{} })}
	u.keys.AddSidecar(u)
	// A change affects earlier rows as far as they look ahead, and those rows look back in turn.
	spec := objstate.TailSpec{
		Rank:       func(entry uint32) int64 { return e.order.AbbreviatedKey(e.ref(entry)) },
		Rows:       e.behind + e.ahead,
		Span:       int64(e.before() + e.after()),
		AppendOnly: !e.in.Changelog,
	}
	if !e.fromStart && !e.numbered && !e.whole && (!e.ranged || (spec.Rows == 0 && len(e.By) == 0)) {
		u.tail = e.rows.Entries.Tail(spec)
	}
	return u
}

// Batch implements Operator.
func (u *updating) Batch(_ int, b *batch.Batch, out operator.Collector) (err error) {
	defer b.Release()
	rows := u.all.Of(b)
	u.owners = u.keys.Slots(b.Hashes, b.Keys, b.Sel, u.owners)
	u.rows.BindRows(b)
	if u.tail != nil && u.tail.Active() {
		u.order.Bind(b, rows)
		u.tail.Request(u.owners, u.order.AbbreviatedKeys)
		u.tail.Load()
	}
	for k, slot := range u.owners {
		if err := u.apply(slot, rows[k], operator.SignAt(b.Signs, rows[k])); err != nil {
			return err
		}
	}
	if r, _ := u.pending.Current(); u.pending.Grown(len(r.slots)) {
		_, err = u.pending.FlushSome(u.emitter(out))
	}
	return err
}

// apply inserts or retracts a row of the bound batch.
func (u *updating) apply(slot uint32, row int32, sign int64) error {
	entry := uint32(objstate.NoSlot)
	if u.in.Changelog {
		entry = u.rows.FindOne(slot, row)
	}
	switch {
	case sign < 0 && (entry == objstate.NoSlot || *u.copies(entry) == 0):
		return errors.New("cannot retract a row that was not inserted or is already retracted")
	case !u.in.Changelog: // the row will never be looked up, so it needs no hash
		entry = u.rows.AddNew(slot, row, 0)
	case entry == objstate.NoSlot:
		entry = u.rows.Add(slot, row)
	}
	u.rows.Entries.Touch(entry)
	*u.copies(entry) += sign

	key, c := element(&u.state, slot), element(&u.changes, entry)
	c.copies += int(sign)
	if !c.listed {
		c.listed, c.next, key.changed = true, key.changed, entry+1
	}
	if u.pending.NeedsEntry(key.round) {
		r, number := u.pending.Current()
		r.slots, key.round = append(r.slots, slot), number
	}
	return nil
}

// element returns the address of (*s)[i], growing the slice if necessary.
func element[T any](s *[]T, i uint32) *T {
	if n := int(i) + 1; n > len(*s) {
		*s = operator.Resized(*s, n+n/4)
	}
	return &(*s)[i]
}

// emitter returns the function that emits and clears a round.
func (u *updating) emitter(out operator.Collector) func(*round) error {
	return func(r *round) error {
		for _, slot := range r.slots {
			if err := u.emitKey(slot, out); err != nil {
				return err
			}
		}
		err := u.drain(out)
		for _, entry := range u.garbage {
			u.rows.Remove(u.rows.Entries.Owner(entry), entry)
		}
		r.slots, u.garbage = r.slots[:0], u.garbage[:0]
		return err
	}
}

func (u *updating) emitKey(slot uint32, out operator.Collector) error {
	key := &u.state[slot]
	if !u.keys.Cached(slot) {
		u.restore(slot)
	}
	old := partition{rows: key.sorted}
	u.merge(key, &old)
	now := partition{rows: u.merged}
	for _, h := range u.hunks {
		if err := u.evaluate(&old, slot, h.oldFrom, h.oldTo, -1, out); err != nil {
			return err
		}
	}
	for _, h := range u.hunks {
		if err := u.evaluate(&now, slot, h.newFrom, h.newTo, 1, out); err != nil {
			return err
		}
	}
	u.setSorted(slot, u.merged)
	return nil
}

// restore rebuilds the sorted list of a key that is new or has been loaded.
func (u *updating) restore(slot uint32) {
	u.merged = u.merged[:0]
	for entry := range u.rows.Entries.Of(slot) {
		for range int(*u.copies(entry)) - element(&u.changes, entry).copies {
			u.merged = append(u.merged, entry)
		}
	}
	slices.SortFunc(u.merged, u.compare)
	u.setSorted(slot, u.merged)
	u.keys.MarkCached(slot)
}

// setSorted copies rows to the sorted list of a key.
func (u *updating) setSorted(slot uint32, rows []uint32) {
	key := element(&u.state, slot)
	u.bytes -= 4 * int64(cap(key.sorted))
	if 4*len(rows) < cap(key.sorted) {
		key.sorted = nil
	}
	key.sorted = append(key.sorted[:0], rows...)
	u.bytes += 4 * int64(cap(key.sorted))
}

// merge consumes the changes of a key. It leaves the new rows in u.merged, and the ranges whose
// results may differ in u.hunks.
func (u *updating) merge(key *updatingKey, old *partition) {
	u.changed, u.merged, u.hunks = u.changed[:0], u.merged[:0], u.hunks[:0]
	for ; key.changed != 0; key.changed = u.changes[key.changed-1].next {
		u.changed = append(u.changed, key.changed-1)
	}
	slices.SortFunc(u.changed, u.compare)
	done := 0 // old rows that have been merged
	for _, entry := range u.changed {
		copies := u.changes[entry].copies
		u.changes[entry] = (change{})
		if *u.copies(entry) == 0 {
			u.garbage = append(u.garbage, entry)
		}
		if copies == 0 {
			continue
		}
		// Copies are added and removed at the end of their run, which affects the fewest rows.
		end := old.seek(done, func(x uint32) bool { return u.compare(x, entry) > 0 })
		start := end + min(0, copies)
		from, to := u.affected(old, entry, start, end)
		if n := len(u.hunks); n == 0 || from > u.hunks[n-1].oldTo {
			u.hunks = append(u.hunks, hunk{oldFrom: from, newFrom: from + len(u.merged) - done})
		}
		u.merged, done = append(u.merged, old.rows[done:start]...), end
		for range copies {
			u.merged = append(u.merged, entry)
		}
		h := &u.hunks[len(u.hunks)-1]
		h.oldTo, h.newTo = to, to+len(u.merged)-done
	}
	u.merged = append(u.merged, old.rows[done:]...)
}

// affected returns the old rows whose results depend on a changed entry, which replaces the
// positions [start, end). Both results increase with the entry's position.
func (u *updating) affected(old *partition, entry uint32, start, end int) (from, to int) {
	from, to = max(0, start-u.ahead), min(old.end(), end+u.behind)
	if u.whole {
		from = 0
	} else if u.ranged {
		from = sort.Search(from, func(i int) bool { return u.compareBound(entry, old.at(i), &u.end) <= 0 })
	}
	if u.fromStart || u.numbered {
		to = old.end()
	} else if u.ranged {
		to = old.seek(to, func(x uint32) bool { return u.compareBound(entry, x, &u.start) < 0 })
	}
	return from, to
}

// Flush implements Flusher.
func (u *updating) Flush(out operator.Collector) error {
	if err := u.pending.Flush(u.emitter(out)); err != nil {
		return err
	}
	return u.out.Flush(out)
}

// FlushSome implements Flusher.
func (u *updating) FlushSome(out operator.Collector) (more bool, err error) {
	return u.pending.Prepare(u.emitter(out))
}

// FlushEarly implements EarlyFlusher.
func (u *updating) FlushEarly(out operator.Collector) error { return u.Flush(out) }

// SetRoundSize sets the number of changed keys in a round. Tests use small rounds.
func (u *updating) SetRoundSize(keys int) { u.pending.Size = keys }

// Bytes implements objstate.Sidecar.
func (u *updating) Bytes() int64 { return u.bytes }

// Forget implements objstate.Sidecar.
func (u *updating) Forget(slot uint32) { u.setSorted(slot, nil) }
