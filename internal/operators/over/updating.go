package over

import (
	"bytes"
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// updating is the operator that emits a changelog. It writes changes to the table blindly, and reads
// the rows around them when it emits their key's round.
type updating struct {
	operator.Forward
	*evaluator
	sorted  *rowstore.Sorted
	marks   *marks  // may be nil
	totals  *totals // nil unless the window isTotal and has marks
	pending operator.Rounds[*round]
	state   []updatingKey // by key slot
	deltas  []delta       // by entry
	withdrawals

	// The key that is being emitted.
	changes   []change // sorted
	spans     []span
	suffixes  []byte // the short suffixes of their points
	partition partition

	// Scratch space.
	all                   operator.Selection
	owners, entries, held []uint32
}

type updatingKey struct {
	round   uint32 // round of the last change
	changed uint32 // 1 + the first entry in the list of deltas, or 0
}

// delta is the difference between the stored and the emitted copies of an entry. A listed entry is
// held in memory.
type delta struct {
	copies int64
	next   uint32 // like updatingKey.changed
	listed bool
}

// round holds the slots of changed keys.
type round struct{ slots []uint32 }

func (r *round) ChangedKeys() int { return len(r.slots) }

func newUpdating(e *evaluator, name string) *updating {
	u := &updating{
		evaluator: e,
		sorted:    rowstore.NewSorted(e.keys, name, e.order),
		pending:   operator.NewRounds(func() *round { return &round{} }),
	}
	e.cols = u.sorted.Cols
	u.minWork = minWithdrawnWork
	u.marks = newMarks(u, name)
	if u.marks != nil && u.whole {
		u.totals = &totals{marks: u.marks, versions: rowstore.NewBuffer(u.marks.running.list.Schema)}
	}
	return u
}

// Batch implements Operator.
func (u *updating) Batch(_ int, b *batch.Batch, out operator.Collector) (err error) {
	defer b.Release()
	rows := u.all.Of(b)
	u.owners = u.keys.Slots(b.Hashes, b.Keys, b.Sel, u.owners)
	u.sorted.Bind(b, rows)
	if u.entries, err = u.sorted.Apply(u.owners, u.entries); err != nil {
		return err
	}
	r, number := u.pending.Current()
	for k, slot := range u.owners {
		if u.isWithdrawn(slot) {
			continue
		}
		entry := u.entries[k]
		key, d := operator.Element(&u.state, slot), operator.Element(&u.deltas, entry)
		d.copies += operator.SignAt(b.Signs, rows[k])
		if !d.listed {
			u.sorted.Hold(entry)
			d.listed, d.next, key.changed = true, key.changed, entry+1
		}
		if u.pending.NeedsEntry(key.round) {
			r.slots, key.round = append(r.slots, slot), number
		}
	}
	if u.pending.Grown(len(r.slots)) {
		_, err = u.pending.FlushSome(u.emitter(out))
	}
	return err
}

// emitter returns the function that emits and clears a round.
func (u *updating) emitter(out operator.Collector) func(*round) error {
	return func(r *round) error {
		// Most keys have one change, or several in one place.
		lastChange := func(i int) []byte { return u.sorted.Suffix(u.state[r.slots[i]].changed - 1) }
		for from, to := range u.sorted.Steps(r.slots, lastChange) {
			if u.marks != nil {
				u.marks.Prefetch(r.slots[from:to], func(i int) []byte { return lastChange(from + i) })
			}
			for _, slot := range r.slots[from:to] {
				if err := u.emitKey(slot, out); err != nil {
					return err
				}
			}
			if err := u.shed(out); err != nil {
				return err
			}
		}
		err := u.drain(out)
		u.release(u.held)
		r.slots, u.held = r.slots[:0], u.held[:0]
		u.forgetKey()
		return err
	}
}

// emitKey replaces the results of the rows that a key's changes affect.
func (u *updating) emitKey(slot uint32, out operator.Collector) (err error) {
	u.work, u.loadedBefore = 0, u.sorted.Loaded()
	if err := u.takeChanges(slot, out); err != nil {
		return err
	}
	if len(u.changes) == 0 { // they have canceled out
		return nil
	}
	if u.totals != nil {
		if done, err := u.totals.emitKey(slot, out); done || err != nil {
			return err
		}
	}
	all := u.whole
	if !all {
		if err := u.findSpans(slot, out); err != nil {
			return err
		}
	}
	if !all && u.mayWithdraw() {
		if all, err = u.spansCoverMost(slot, out); err != nil {
			return err
		}
	}
	if all {
		clear(u.spans)
		u.spans = append(u.spans[:0], span{to: endPoint()})
	}
	if err := u.emitSpans(slot, -1, out); err != nil {
		return err
	}
	if all && u.mayWithdraw() {
		u.withdraw(slot)
		return nil
	}
	return u.emitSpans(slot, 1, out)
}

func (u *updating) emitSpans(slot uint32, sign int8, out operator.Collector) error {
	for _, s := range u.spans {
		if err := u.shedBetweenSpans(out); err != nil {
			return err
		}
		if err := u.emitSpan(slot, s, sign, out); err != nil {
			return err
		}
	}
	return nil
}

// forgetKey drops the points of the last key, which would keep the memory of evicted rows alive.
func (u *updating) forgetKey() {
	clear(u.changes)
	clear(u.spans)
	u.changes, u.spans, u.suffixes = u.changes[:0], u.spans[:0], u.suffixes[:0]
}

// takeChanges moves the deltas of a key to u.changes.
func (u *updating) takeChanges(slot uint32, out operator.Collector) error {
	u.forgetKey()
	for key := &u.state[slot]; key.changed != 0; {
		entry := key.changed - 1
		d := u.deltas[entry]
		key.changed, u.deltas[entry] = d.next, delta{}
		u.held = append(u.held, entry)
		if d.copies != 0 { // was and now are relative to the stored count for the moment
			u.changes = append(u.changes, change{point{suffix: u.sorted.Suffix(entry)}, entry, -d.copies, 0})
		}
	}
	slices.SortFunc(u.changes, func(a, b change) int { return bytes.Compare(a.suffix, b.suffix) })
	// The writes were blind, so the counts may have to be read.
	u.owners = append(u.owners[:0], make([]uint32, len(u.changes))...)
	for i := range u.owners {
		u.owners[i] = slot
	}
	for from, to := range u.sorted.Steps(u.owners, func(i int) []byte { return u.changes[i].suffix }) {
		for i := from; i < to; i++ {
			c := &u.changes[i]
			c.now = u.sorted.Count(c.entry)
			c.was += c.now
			c.copy = min(c.was, c.now)
			if c.copy < 0 {
				return rowstore.ErrNotInserted
			}
		}
		if to == len(u.changes) { // the rows that have just been loaded are needed next
			break
		}
		if err := u.shed(out); err != nil {
			return err
		}
	}
	return nil
}

// undo returns the changes that a reader must undo for the rows to emit with a sign.
func (u *updating) undo(sign int8) []change {
	if sign < 0 {
		return u.changes
	}
	return nil
}

// emitSpan emits the old version of a span if sign is negative, and otherwise the new version.
func (u *updating) emitSpan(slot uint32, s span, sign int8, out operator.Collector) error {
	p := &u.partition
	var mark uint32
	s.context, mark = u.resume(p, slot, s.context)
	r, resumed, left := u.read(slot, s.context, u.undo(sign)), len(p.rows), u.pageBytes()
	load := func() {
		p.rows = append(p.rows, r.entry)
		left -= u.rowBytes(r.entry)
		r.next()
	}
	for left > 0 && r.point().before(s.from) {
		load()
	}
	if !r.point().before(s.to) {
		return nil
	}
	from := p.end()
	for left > 0 && r.point().before(s.to) {
		load()
	}
	to := p.end()
	for left > 0 && r.valid() && u.needsMore(p, to-1) {
		load()
	}
	if mark != objstate.NoSlot && u.marks.running != nil {
		u.marks.running.resume(u.marks.Cols[markAccumulators:], mark)
	}
	if left > 0 {
		return u.evaluate(p, slot, from, to, sign, out)
	}
	// Paging evicts the rows that earlier spans have queued.
	if err := u.drain(out); err != nil {
		return err
	}
	p.rows = p.rows[:resumed]
	return u.emitPaged(p, slot, s, sign, out)
}

// resume makes p an empty partition whose next row is at or before a point, and returns the point of
// that row. If the partition resumes from a mark, it returns that too, and otherwise NoSlot.
func (u *updating) resume(p *partition, slot uint32, context point) (next point, mark uint32) {
	*p = partition{rows: p.rows[:0], head: p.head[:0]}
	if u.marks == nil {
		return context, objstate.NoSlot
	}
	next, mark, previous := u.marks.resume(slot, context)
	if mark == objstate.NoSlot {
		return next, mark
	}
	p.next, p.rank, p.dense = u.marks.counters(mark)
	p.rows, p.offset = append(p.rows, previous), p.next-1
	p.lo, p.hi = p.next, p.next
	if u.running {
		p.lo = 0
	}
	if n := min(u.head, p.offset); n > 0 {
		for r := u.read(slot, point{}, nil); len(p.head) < n; r.next() {
			p.head = append(p.head, r.entry)
		}
	}
	return next, mark
}

// needsMore reports whether the result of row i may depend on rows beyond the end of p.
func (u *updating) needsMore(p *partition, i int) bool {
	if u.whole || i+u.ahead >= p.end() {
		return true
	}
	return u.ranged && u.compareBound(p.at(p.end()-1), p.at(i), &u.end) <= 0
}

// shed frees memory if many rows or marks have been loaded. Only the changed rows stay valid.
func (u *updating) shed(out operator.Collector) error {
	if u.marks != nil {
		u.marks.Shed()
	}
	if !u.sorted.Overflows() {
		return nil
	}
	err := u.drain(out)
	u.sorted.Shed()
	return err
}

// shedBetweenSpans is shed within a key. A key with a single span would only load its rows again.
func (u *updating) shedBetweenSpans(out operator.Collector) error {
	if len(u.spans) < 2 {
		return nil
	}
	return u.shed(out)
}

// shedBehind frees memory if a long scan has loaded many rows. Only the row at the cursor, the changed
// rows and those in keep stay valid.
func (u *updating) shedBehind(c *objstate.Cursor, out operator.Collector, keep ...uint32) error {
	if !c.Overflows() {
		return nil
	}
	err := u.drain(out)
	u.hold(keep)
	c.Shed()
	u.release(keep)
	return err
}

func (u *updating) hold(entries []uint32) {
	for _, entry := range entries {
		u.sorted.Hold(entry)
	}
}

func (u *updating) release(entries []uint32) {
	for _, entry := range entries {
		u.sorted.Release(entry)
	}
}

// Flush implements Flusher.
func (u *updating) Flush(out operator.Collector) error {
	if err := u.pending.Flush(u.emitter(out)); err != nil {
		return err
	}
	if err := u.reinstate(out); err != nil {
		return err
	}
	return u.out.Flush(out)
}

// FlushSome implements Flusher.
func (u *updating) FlushSome(out operator.Collector) (more bool, err error) {
	return u.pending.Prepare(u.emitter(out))
}

// SetRoundSize sets the number of changed keys in a round. Tests use small rounds.
func (u *updating) SetRoundSize(keys int) { u.pending.Size = keys }
