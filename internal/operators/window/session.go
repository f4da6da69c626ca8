package window

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// sessions aggregates the rows of each key in session windows.
//
// Each session is an entry of its key. The entry's time is when the session fires, or earlier: a row
// that extends a session leaves the entry where it is, and moves it only when the watermark has
// reached it. So most rows only update accumulators.
type sessions struct {
	gap      base.Time
	lateness base.Time
	aggs     *aggfunc.List
	keys     *objstate.Keys
	open     *objstate.TimedEntries
	low      base.Time // watermark
	closed   base.Time // sessions with rows up to this time were closed by the end of earlier input
	top      base.Time // see Closer
	results  *windowResults

	// Columns of open, behind the accumulators.
	first, last int // times of the first and last row
	pane        int // number of the result that has the session's rows; -1 without lateness

	slots   []uint32 // by selected row of the batch: the slot of its key
	joined  joinedRows
	undoes  bool // a sum can overflow, and joined rows must then be taken back
	late    []int32
	refired map[uint32]uint32 // sessions that late rows of the batch have changed after they fired, with their keys
}

// joinedRows is a run of rows that have joined sessions, but are not in the accumulators yet.
type joinedRows struct {
	rows    []int32
	entries []uint32 // their sessions

	// Only if a sum can overflow:
	slots  []uint32 // of their keys
	before []extent // of the sessions before the row
}

// extent holds the times of the first and last row of a session.
type extent struct {
	first, last int64
	none        bool // the session has no rows
}

// newSessions returns an aggregation in session windows. A session ends when the gap has passed since
// its last row. A row at exactly that time still joins it, so it fires when the watermark has passed
// its end. It is closed when the watermark has passed the end by the allowed lateness. A row is late if
// the session that it would form is closed.
//
// The end of input closes all sessions. If the input goes on, later rows begin new ones, even within the
// gap, and a row that is not later than the last one before the end is late.
func newSessions(cfg Config, lane operator.Lane) (operator.Operator, error) {
	aggs, err := aggfunc.NewList(cfg.Spec.Aggs, cfg.In, aggfunc.InWindows)
	if err != nil {
		return nil, err
	}
	s := &sessions{
		gap:      base.Time(cfg.Spec.Gap.Microseconds()),
		lateness: base.Time(cfg.Spec.Lateness.Microseconds()),
		aggs:     aggs,
		keys:     lane.Store.Keys(),
		low:      lane.Store.Watermark(),
		closed:   base.NoTime,
		top:      base.NoTime,
		first:    len(aggs.Schema),
		last:     len(aggs.Schema) + 1,
		pane:     -1,
		refired:  map[uint32]uint32{},
		undoes:   slices.ContainsFunc(aggs.Checked, func(a aggfunc.Checked) bool { return a != nil }),
	}
	if lane.Closed != nil {
		s.closed = *lane.Closed
	}
	aggs.Store = lane.Store
	if s.results, err = newWindowResults(cfg, aggs); err != nil {
		return nil, err
	}
	if s.lateness > 0 {
		s.pane = s.last + 1
	}
	schema := slices.Concat(aggs.Schema, sessionColumns(s.lateness > 0))
	s.open = s.keys.TimedEntries(objstate.Spec{Name: cfg.Name, Schema: schema}, max(1, s.gap/8), s.lateness)
	return s, nil
}

// sessionColumns returns the columns of a session besides its accumulators.
func sessionColumns(panes bool) []arrow.Field {
	out := []arrow.Field{{Name: "first", Type: types.Int64}, {Name: "last", Type: types.Int64}}
	if panes {
		out = append(out, paneColumn)
	}
	return out
}

// TakesDictionaries implements TakesDictionaries.
func (s *sessions) TakesDictionaries(int) (takes, passes bool) {
	return s.aggs.TakesDictionaries(), false
}

// Batch implements Operator.
func (s *sessions) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	if err := operator.RefuseRetractions(b); err != nil {
		b.Release()
		return err
	}
	b, err := s.aggs.Bind(b, out)
	defer b.Release()
	if err != nil {
		return err
	}
	s.late = nil
	s.slots = s.keys.Slots(b.Hashes, b.Keys, b.Sel, s.slots)
	for k := s.extend(b, 0); k < len(s.slots); k = s.extend(b, k+1) {
		row, slot := rowOf(b, k), s.slots[k]
		if s.mayMissSession(slot, b.Times[row]) {
			out.CountLate(1)
		}
		if s.join(row, slot, b.Times[row]) {
			continue
		}
		// Sessions can only merge when all earlier rows are in their accumulators.
		if err := s.Update(b, out); err != nil {
			return err
		}
		if err := s.place(b, row, slot, out); err != nil {
			return err
		}
	}
	if err := s.Update(b, out); err != nil {
		return err
	}
	if err := s.refire(out); err != nil || len(s.late) == 0 {
		return err
	}
	b.Retain()
	return out.Late(batch.Select(b, s.late))
}

// mayMissSession reports whether a row is accepted although it might have continued a session that
// has expired. That requires it to start a session, or to move the start of one.
func (s *sessions) mayMissSession(slot uint32, t int64) bool {
	at := base.Time(t)
	if t > s.farthest() || at <= s.closed || at+s.lateness >= s.low && at > operator.AddSaturating(s.closed, s.gap) {
		return false
	}
	near, n := s.near(slot, t)
	if n == 0 {
		return at+s.gap+s.lateness >= s.low // otherwise place drops it
	}
	return t < s.open.Cols[s.first].Ints[near[n-1]]
}

// rowOf returns selected row k of a batch.
func rowOf(b *batch.Batch, k int) int32 {
	if b.Sel != nil {
		return b.Sel[k]
	}
	return int32(k)
}

// extend adds selected rows to the sessions of their keys, from number k on, and returns the number of the first one
// that needs join.
//
// Nearly all rows come between the first row of the key's latest session and the end of the gap after it. Sessions are
// more than the gap apart, so such a row belongs to no other one.
func (s *sessions) extend(b *batch.Batch, k int) int {
	first, last := s.open.Cols[s.first].Ints, s.open.Cols[s.last].Ints
	gap, farthest := int64(s.gap), s.farthest()
	top := int64(s.top)
	for ; k < len(s.slots); k++ {
		slot, row := s.slots[k], rowOf(b, k)
		t, x := b.Times[row], s.open.First(slot)
		if x == objstate.NoSlot {
			break
		}
		// Whether a row comes before the last one is random if rows are out of order, so no branch depends on that. Very
		// early times, for which the difference overflows, are left to join.
		was := last[x]
		if t < first[x] || t-gap > was || t > farthest || base.Time(t) <= s.closed || s.fired(was) {
			break
		}
		s.open.Touch(x)
		last[x], top = max(was, t), max(top, t)
		s.note(row, slot, x, extent{first: first[x], last: was})
	}
	s.top = base.Time(top)
	return k
}

// note adds a row to joined.
func (s *sessions) note(row int32, slot, x uint32, was extent) {
	j := &s.joined
	j.rows, j.entries = append(j.rows, row), append(j.entries, x)
	if s.undoes {
		j.slots, j.before = append(j.slots, slot), append(j.before, was)
	}
}

// join adds a row to the only session that it belongs to, or begins one. It returns false if the row
// needs place: it is within the gap of two sessions, or of one that has fired, or comes too late to
// begin one that has not.
func (s *sessions) join(row int32, slot uint32, t int64) bool {
	near, n := s.near(slot, t)
	was := extent{none: n == 0}
	switch {
	case n > 1 || t > s.farthest() || base.Time(t) <= s.closed:
		return false
	case n == 0:
		if s.fired(t) {
			return false
		}
		near[0] = s.begin(slot, t)
	default:
		first, last := &s.open.Cols[s.first].Ints[near[0]], &s.open.Cols[s.last].Ints[near[0]]
		if s.fired(*last) {
			return false
		}
		was.first, was.last = *first, *last
		s.open.Touch(near[0])
		*first, *last = min(was.first, t), max(was.last, t)
	}
	s.top = max(s.top, base.Time(t))
	s.note(row, slot, near[0], was)
	return true
}

// Latest implements Closer.
func (s *sessions) Latest() base.Time { return s.top }

// farthest returns the latest time of a row for which the end of its session does not overflow.
func (s *sessions) farthest() int64 { return math.MaxInt64 - 2 - int64(s.gap+s.lateness) }

// fired reports whether the watermark has passed the end of a session with this last row.
func (s *sessions) fired(last int64) bool { return base.Time(last)+s.gap < s.low }

// near returns the sessions of a key that a row at time t belongs to: at most one before and one after
// it, since the sessions of a key are more than the gap apart.
func (s *sessions) near(slot uint32, t int64) (found [2]uint32, n int) {
	first, last := s.open.Cols[s.first].Ints, s.open.Cols[s.last].Ints
	for x := range s.open.Of(slot) { // the latest first
		// As unsigned numbers, differences of distant times do not overflow.
		if t > last[x] && uint64(t)-uint64(last[x]) > uint64(s.gap) {
			break // and so are all earlier ones
		}
		if t >= first[x] || uint64(first[x])-uint64(t) <= uint64(s.gap) {
			found[n] = x
			n++
		}
	}
	return found, n
}

// due returns the time of the entry of a session that has this last row: just after its end.
func (s *sessions) due(last int64) base.Time { return base.Time(last) + s.gap + 1 }

// begin adds a session with a row at time t, which the accumulators do not have yet.
func (s *sessions) begin(slot uint32, t int64) (x uint32) {
	x = s.open.Put(slot, s.due(t), nil)
	s.open.Cols[s.first].Ints[x], s.open.Cols[s.last].Ints[x] = t, t
	return x
}

// Update adds the joined rows to the accumulators. If a sum overflows, it takes all of them back, and
// places them one by one.
func (s *sessions) Update(b *batch.Batch, out operator.Collector) error {
	j := s.joined
	if len(j.rows) == 0 {
		return nil
	}
	s.joined = joinedRows{j.rows[:0], j.entries[:0], j.slots[:0], j.before[:0]}
	if s.aggs.UpdateChecked(s.open.Cols, j.rows, j.entries) {
		s.aggs.UpdateUnchecked(s.open.Cols, j.rows, j.entries)
		return nil
	}
	for k, was := range slices.Backward(j.before) {
		x := j.entries[k]
		if was.none {
			s.open.Delete(x)
			continue
		}
		s.open.Cols[s.first].Ints[x], s.open.Cols[s.last].Ints[x] = was.first, was.last
	}
	for k, row := range j.rows {
		if err := s.place(b, row, j.slots[k], out); err != nil {
			return err
		}
	}
	return nil
}

// place adds a row to the sessions that it belongs to, which become one. Unlike join and update, it
// handles every row.
func (s *sessions) place(b *batch.Batch, row int32, slot uint32, out operator.Collector) error {
	t := b.Times[row]
	near, n := s.near(slot, t)
	is := extent{first: t, last: t}
	for _, x := range near[:n] {
		is.first, is.last = min(is.first, s.open.Cols[s.first].Ints[x]), max(is.last, s.open.Cols[s.last].Ints[x])
	}
	if t > s.farthest() || base.Time(t) <= s.closed || base.Time(is.last)+s.gap+s.lateness < s.low {
		s.late = append(s.late, row)
		return nil
	}
	s.top = max(s.top, base.Time(t))
	pane := s.nextPane(near[:n])
	if n == 0 {
		near[0] = s.begin(slot, t)
	}
	x, overflowing := near[0], ""
	if n == 2 {
		s.open.Touch(x)
		overflowing = s.aggs.MergeSlots(s.open.Cols, x, near[1], row)
	} else {
		overflowing = s.aggs.Overflowing(s.open.Cols, row, x)
	}
	if overflowing != "" {
		if n == 0 {
			s.open.Delete(x)
		}
		return out.Dead(b, int(row), fmt.Sprintf("the sum of column %q overflows in the session that ends at %s",
			overflowing, (base.Time(is.last)+s.gap).UTC()))
	}
	if n == 2 {
		delete(s.refired, near[1])
		s.open.Delete(near[1])
	}
	delete(s.refired, x)
	x = s.open.Move(x, s.due(is.last))
	s.aggs.UpdateChecked(s.open.Cols, []int32{row}, []uint32{x})
	s.aggs.UpdateUnchecked(s.open.Cols, []int32{row}, []uint32{x})
	s.open.Cols[s.first].Ints[x], s.open.Cols[s.last].Ints[x] = is.first, is.last
	if s.pane >= 0 {
		s.open.Cols[s.pane].Ints[x], s.open.Cols[s.pane].Valid[x] = pane, true
	}
	if s.fired(is.last) {
		s.refired[x] = slot
	}
	return nil
}

// nextPane returns the number of the result that replaces those of sessions that merge.
func (s *sessions) nextPane(merging []uint32) (pane int64) {
	if s.pane < 0 {
		return 0
	}
	for _, x := range merging {
		n := s.open.Cols[s.pane].Ints[x]
		if _, again := s.refired[x]; !again && s.fired(s.open.Cols[s.last].Ints[x]) {
			n++ // the result with that number has been emitted
		}
		pane = max(pane, n)
	}
	return pane
}

// refire emits the sessions that late rows have changed after they fired, once per batch.
func (s *sessions) refire(out operator.Collector) error {
	if len(s.refired) == 0 {
		return nil
	}
	for _, x := range slices.Sorted(maps.Keys(s.refired)) {
		if err := s.Emit(s.refired[x], x, out); err != nil {
			return err
		}
	}
	clear(s.refired)
	return s.results.flush(out)
}

// Watermark implements Operator. It fires the sessions whose end low has passed.
func (s *sessions) Watermark(low base.Time, out operator.Collector) error {
	s.low = low
	err := s.open.Advance(low, func(slot, x uint32) error {
		if due := s.due(s.open.Cols[s.last].Ints[x]); due > s.open.Time(x) {
			s.open.Postpone(x, due) // rows have extended the session
			return nil
		}
		return s.Emit(slot, x, out)
	})
	if err != nil {
		return err
	}
	return s.results.flush(out)
}

// Emit appends the result of a session to the output.
func (s *sessions) Emit(slot, x uint32, out operator.Collector) error {
	end, pane := base.Time(s.open.Cols[s.last].Ints[x])+s.gap, int64(0)
	if s.pane >= 0 {
		pane = s.open.Cols[s.pane].Ints[x]
	}
	w := windowBounds{base.Time(s.open.Cols[s.first].Ints[x]), end}
	return s.results.Add(s.keys.Key(slot), s.keys.Hash(slot), w, end, s.open.Cols, x, pane, out)
}
