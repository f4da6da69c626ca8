package window

import (
	"maps"
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// sessions aggregates each key in session windows.
//
// Each session is a timed entry of its key, and is rescheduled lazily: extending a session leaves
// its due time unchanged, and the entry is postponed only when the watermark reaches it. Most rows
// therefore only update accumulators.
//
// Storing a session under each new end would cost a put and a delete in every snapshot. With lazy
// rescheduling, the stored key says nothing about the window, so readers cannot select a session by
// time.
type sessions struct {
	gap       base.Time
	lateness  base.Time
	aggs      *aggfunc.List
	keys      *objstate.Keys
	open      *objstate.TimedEntries
	external  *aggfunc.ExternalValues
	watermark base.Time
	closed    base.Time // an earlier end of input closed all sessions up to this time
	latest    base.Time // see Closer
	results   *resultBuilder

	// Indexes of the columns that follow the accumulators.
	first, last int // event times of the first and last row
	firing      int // number of the firing that covers the current rows; -1 without lateness

	slots       []uint32 // key slot of each selected row
	pending     pendingRows
	canOverflow bool // pending needs an undo log
	late        []int32
	refired     map[uint32]uint32 // fired sessions that this batch has changed, mapped to their key slots
}

// pendingRows holds rows that have been assigned to sessions but not yet aggregated.
type pendingRows struct {
	rows    []int32
	entries []uint32 // session of each row

	// Undo log, kept only if a sum can overflow.
	slots  []uint32 // key slot of each row
	before []extent // session extent before each row
}

// extent holds the times of the first and last row of a session.
type extent struct {
	first, last int64
	none        bool // the session did not exist
}

// newSessions returns a session window operator. A session ends one gap after its last row. A row
// at exactly that time still extends it, so it fires only when the watermark is strictly past its
// end. It closes after the allowed lateness. A row is late if its session would already be closed.
//
// The end of input closes all sessions. If input resumes, newer rows start new sessions, even
// within the gap, and rows up to the latest earlier event time are late.
func newSessions(cfg Config, lane operator.Lane) (operator.Operator, error) {
	aggs, err := aggfunc.NewList(cfg.Spec.Aggs, cfg.In, aggfunc.InWindows)
	if err != nil {
		return nil, err
	}
	s := &sessions{
		gap:         base.Time(cfg.Spec.Gap.Microseconds()),
		lateness:    base.Time(cfg.Spec.Lateness.Microseconds()),
		aggs:        aggs,
		keys:        lane.Store.Keys(),
		watermark:   lane.Store.Watermark(),
		closed:      base.NoTime,
		latest:      base.NoTime,
		first:       len(aggs.Schema),
		last:        len(aggs.Schema) + 1,
		firing:      -1,
		refired:     map[uint32]uint32{},
		canOverflow: aggs.CanOverflow(),
	}
	// An earlier end of input fired all sessions up to this time. They must not reopen.
	if lane.Closed != nil {
		s.closed = *lane.Closed
	}
	aggs.Store = lane.Store
	if s.results, err = newResultBuilder(cfg, aggs); err != nil {
		return nil, err
	}
	// Only allowed lateness lets a session fire again, so only then is a firing count stored.
	if s.lateness > 0 {
		s.firing = s.last + 1
	}
	schema := slices.Concat(aggs.Schema, sessionColumns(s.lateness > 0))
	table := objstate.Spec{Name: cfg.Name, Schema: schema, GainsColumns: true}
	s.open = s.keys.TimedEntries(table, max(1, s.gap/8), s.lateness)
	s.external = aggs.OpenExternalValues(cfg.Name, 0, 0)
	s.external.Loaded = s.countOfSameKey
	if !cfg.Spec.Early {
		return s, nil
	}
	early := &earlySessions{sessions: s, changed: map[uint32]changedKey{}, inBatch: map[uint32]extent{}}
	early.retractions, err = newRetractionBuilder(cfg, aggs)
	return early, err
}

// sessionColumns returns the state columns that follow the accumulators.
func sessionColumns(firings bool) []arrow.Field {
	out := []arrow.Field{{Name: "first", Type: types.Int64}, {Name: "last", Type: types.Int64}}
	if firings {
		out = append(out, firingColumn)
	}
	return out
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
	// Each row takes the cheapest path that can handle it: extend, tryAssign or insert.
	for k := s.extend(b, 0); k < len(s.slots); k = s.extend(b, k+1) {
		row, slot := rowOf(b, k), s.slots[k]
		if s.mayMissSession(slot, b.Times[row]) {
			if err := out.Missed(b, int(row), true); err != nil {
				return err
			}
		}
		if s.tryAssign(row, slot, b.Times[row]) {
			continue
		}
		// insert may merge sessions, so their accumulators must be up to date.
		if err := s.applyPending(b, out); err != nil {
			return err
		}
		if err := s.insert(b, row, slot, out); err != nil {
			return err
		}
	}
	if err := s.applyPending(b, out); err != nil {
		return err
	}
	if err := s.refire(out); err != nil || len(s.late) == 0 {
		return err
	}
	b.Retain()
	return out.Late(batch.Select(b, s.late))
}

// mayMissSession reports whether a row will be accepted even though it might belong to an expired
// session. Only a row that starts a session, or moves its start back, can do so.
func (s *sessions) mayMissSession(slot uint32, t int64) bool {
	at := base.Time(t)
	rejected := t > s.maxTime() || at <= s.closed
	beyondExpired := at+s.lateness >= s.watermark && at > operator.AddSaturating(s.closed, s.gap)
	if rejected || beyondExpired {
		return false
	}
	near, n := s.overlapping(slot, t)
	if n == 0 {
		return at+s.gap+s.lateness >= s.watermark // otherwise insert rejects it as late
	}
	return t < s.open.Cols[s.first].Ints[near[n-1]]
}

// rowOf returns the index of the k-th selected row.
func rowOf(b *batch.Batch, k int) int32 {
	if b.Sel != nil {
		return b.Sel[k]
	}
	return int32(k)
}

// extend is the fast path for rows that fall within their key's latest session or the gap after it.
// Such a row cannot touch another session. extend starts at the k-th selected row and returns the
// position of the first row that it cannot handle.
func (s *sessions) extend(b *batch.Batch, k int) int {
	first, last := s.open.Cols[s.first].Ints, s.open.Cols[s.last].Ints
	gap, maxTime := int64(s.gap), s.maxTime()
	top := int64(s.latest)
	for ; k < len(s.slots); k++ {
		slot, row := s.slots[k], rowOf(b, k)
		t, x := b.Times[row], s.open.First(slot)
		if x == objstate.NoSlot {
			break
		}
		// Avoid branching on t < was, which is unpredictable for out-of-order input. If t-gap
		// overflows, the row falls through to tryAssign.
		was := last[x]
		if t < first[x] || t-gap > was || t > maxTime || base.Time(t) <= s.closed || s.fired(was) {
			break
		}
		s.open.Touch(x)
		last[x], top = max(was, t), max(top, t)
		s.addPending(row, slot, x, extent{first: first[x], last: was})
	}
	s.latest = base.Time(top)
	return k
}

func (s *sessions) addPending(row int32, slot, x uint32, was extent) {
	j := &s.pending
	j.rows, j.entries = append(j.rows, row), append(j.entries, x)
	if s.canOverflow {
		j.slots, j.before = append(j.slots, slot), append(j.before, was)
	}
}

// tryAssign assigns a row to a single existing or new session. It returns false if the row is late,
// bridges two sessions, or belongs to a session whose end the watermark has passed.
func (s *sessions) tryAssign(row int32, slot uint32, t int64) bool {
	near, n := s.overlapping(slot, t)
	was := extent{none: n == 0}
	switch {
	case n > 1 || t > s.maxTime() || base.Time(t) <= s.closed:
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
	s.latest = max(s.latest, base.Time(t))
	s.addPending(row, slot, near[0], was)
	return true
}

// Latest implements Closer.
func (s *sessions) Latest() base.Time { return s.latest }

// maxTime returns the latest event time whose session end does not overflow.
func (s *sessions) maxTime() int64 { return math.MaxInt64 - 2 - int64(s.gap+s.lateness) }

// fired reports whether the watermark has passed the end of a session whose last row is at last.
func (s *sessions) fired(last int64) bool { return base.Time(last)+s.gap < s.watermark }

// overlapping returns the key's sessions within one gap of t. There are at most two, because
// sessions are more than the gap apart.
func (s *sessions) overlapping(slot uint32, t int64) (found [2]uint32, n int) {
	first, last := s.open.Cols[s.first].Ints, s.open.Cols[s.last].Ints
	for x := range s.open.Of(slot) { // latest first
		// Unsigned subtraction cannot overflow for distant times.
		if t > last[x] && uint64(t)-uint64(last[x]) > uint64(s.gap) {
			break // earlier sessions are even further away
		}
		if t >= first[x] || uint64(first[x])-uint64(t) <= uint64(s.gap) {
			found[n] = x
			n++
		}
	}
	return found, n
}

// due returns the firing time of a session whose last row is at last.
func (s *sessions) due(last int64) base.Time { return base.Time(last) + s.gap + 1 }

// begin creates a session at time t with empty accumulators.
func (s *sessions) begin(slot uint32, t int64) (x uint32) {
	x = s.open.Put(slot, s.due(t), nil)
	s.open.Cols[s.first].Ints[x], s.open.Cols[s.last].Ints[x] = t, t
	return x
}

// applyPending aggregates the pending rows. On overflow, it undoes their session assignments and
// inserts them one by one.
func (s *sessions) applyPending(b *batch.Batch, out operator.Collector) error {
	j := s.pending
	if len(j.rows) == 0 {
		return nil
	}
	s.pending = pendingRows{j.rows[:0], j.entries[:0], j.slots[:0], j.before[:0]}
	if s.aggs.UpdateChecked(s.open.Cols, j.rows, j.entries) {
		s.aggs.UpdateUnchecked(s.open.Cols, j.rows, j.entries)
		s.moveLarge(j.entries...)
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
		if err := s.insert(b, row, j.slots[k], out); err != nil {
			return err
		}
	}
	return nil
}

// insert is the general path for one row. It handles session merging, lateness and overflow.
func (s *sessions) insert(b *batch.Batch, row int32, slot uint32, out operator.Collector) error {
	t := b.Times[row]
	near, n := s.overlapping(slot, t)
	merged := extent{first: t, last: t}
	for _, x := range near[:n] {
		merged.first = min(merged.first, s.open.Cols[s.first].Ints[x])
		merged.last = max(merged.last, s.open.Cols[s.last].Ints[x])
	}
	if t > s.maxTime() || base.Time(t) <= s.closed || base.Time(merged.last)+s.gap+s.lateness < s.watermark {
		s.late = append(s.late, row)
		return nil
	}
	s.latest = max(s.latest, base.Time(t))
	firing := s.nextFiring(near[:n])
	if n == 0 {
		near[0] = s.begin(slot, t)
	}
	// Check for overflow before changing any bounds, so that a rejected row does not merge
	// sessions.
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
		return out.Dead(b, int(row), sqlstate.OutOfRange.Errorf("the sum of column %q overflows in the session that ends at %s",
			overflowing, (base.Time(merged.last)+s.gap).UTC()))
	}
	// The row fits. Move may renumber the surviving session, so remove its old number from refired.
	if n == 2 {
		delete(s.refired, near[1])
		s.open.Delete(near[1])
	}
	delete(s.refired, x)
	x = s.open.Move(x, s.due(merged.last))
	s.aggs.UpdateChecked(s.open.Cols, []int32{row}, []uint32{x})
	s.aggs.UpdateUnchecked(s.open.Cols, []int32{row}, []uint32{x})
	s.open.Cols[s.first].Ints[x], s.open.Cols[s.last].Ints[x] = merged.first, merged.last
	s.moveLarge(x)
	if s.firing >= 0 {
		s.open.Cols[s.firing].Ints[x], s.open.Cols[s.firing].Valid[x] = firing, true
	}
	if s.fired(merged.last) {
		s.refired[x] = slot
	}
	return nil
}

// nextFiring returns the firing number for the union of the given sessions.
func (s *sessions) nextFiring(merging []uint32) (firing int64) {
	if s.firing < 0 {
		return 0
	}
	for _, x := range merging {
		n := s.open.Cols[s.firing].Ints[x]
		if _, again := s.refired[x]; !again && s.fired(s.open.Cols[s.last].Ints[x]) {
			n++ // firing n has already been emitted
		}
		firing = max(firing, n)
	}
	return firing
}

// refire emits one late firing for each fired session that the batch has changed.
func (s *sessions) refire(out operator.Collector) error {
	if len(s.refired) == 0 {
		return nil
	}
	for _, x := range slices.Sorted(maps.Keys(s.refired)) {
		if err := s.emit(s.refired[x], x, out); err != nil {
			return err
		}
	}
	clear(s.refired)
	return s.flush(out)
}

// Watermark implements Operator. It fires the sessions whose end the watermark has passed.
func (s *sessions) Watermark(watermark base.Time, out operator.Collector) error {
	return s.advance(watermark, out, func(slot, x uint32) error { return s.emit(slot, x, out) })
}

// advance raises the watermark, and calls fire for each session whose end it has passed.
func (s *sessions) advance(watermark base.Time, out operator.Collector, fire func(slot, x uint32) error) error {
	s.watermark = watermark
	err := s.open.Advance(watermark, func(slot, x uint32) error {
		if due := s.due(s.open.Cols[s.last].Ints[x]); due > s.open.Time(x) {
			s.open.Postpone(x, due) // rows have extended the session
			return nil
		}
		return fire(slot, x)
	})
	if err != nil {
		return err
	}
	return s.flush(out)
}

func (s *sessions) emit(slot, x uint32, out operator.Collector) error {
	end, firing := base.Time(s.open.Cols[s.last].Ints[x])+s.gap, int64(0)
	if s.firing >= 0 {
		firing = s.open.Cols[s.firing].Ints[x]
	}
	if s.external.Close(s.open.Cols, x, s.extentOf) && s.lateness > 0 {
		// The values moved before an edit allowed lateness, and the session may fire again.
		s.open.Touch(x)
		s.external.Recall(s.open.Cols, x)
	}
	w := windowBounds{base.Time(s.open.Cols[s.first].Ints[x]), end}
	return s.results.add(s.keys.Key(slot), s.keys.Hash(slot), w, end, s.open.Cols, x, firing, out)
}

// flush emits the buffered results, and deletes their moved values.
func (s *sessions) flush(out operator.Collector) error {
	if err := s.results.flush(out); err != nil {
		return err
	}
	return s.external.Purge()
}

// moveLarge moves the large lists of some dirty sessions. With allowed lateness, a session expires
// without being read, so nothing would delete its moved values.
func (s *sessions) moveLarge(entries ...uint32) {
	if s.lateness == 0 {
		s.external.MoveLarge(s.open.Cols, entries, s.extentOf)
	}
}

// countOfSameKey returns the number of open sessions of the key that has session x.
func (s *sessions) countOfSameKey(x uint32) (n int) {
	for range s.open.Of(s.open.Owner(x)) {
		n++
	}
	return n
}

func (s *sessions) extentOf(x uint32) aggfunc.Extent {
	slot := s.open.Owner(x)
	first, last := base.Time(s.open.Cols[s.first].Ints[x]), base.Time(s.open.Cols[s.last].Ints[x])
	return aggfunc.Extent{Hash: s.keys.Hash(slot), Key: s.keys.Key(slot), First: first, Last: last}
}
