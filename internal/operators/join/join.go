package join

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/kernel"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/plan"
)

// join pairs the rows of two inputs that have equal keys. After each batch it has emitted the join of all
// rows received. A row that arrives meets the stored rows of the other input, and is stored itself if
// others can still meet it.
type join struct {
	*joinPlan
	keys      *objstate.Keys
	state     [2]*joinState
	timed     bool      // the rows have an event time
	low       base.Time // watermark
	tested    pairColumns
	condition *kernel.Program // nil: equal keys are enough
	tests     *pairTests      // the same condition, if it only compares numbers
	emitter   *pairEmitter
	closed    base.Time // see Lane.Closed
	latest    base.Time // see Closer

	// The current batch.
	in      int
	b       *batch.Batch
	slots   []uint32
	visits  []visit
	tries   []pair   // to be tested with the condition
	ready   []pair   // to be emitted
	gone    []uint32 // stored rows of the other input that no later row needs
	late    []int32
	retried bool     // its rows come from the log, so they have been checked for lateness
	logs    bool     // its rows go to the log
	logged  []int32  // these rows
	serial  uint32   // number of the batch
	seen    []uint32 // by slot of a unique key: the last batch with a row of it

	rows, passed []int32 // scratch
	stored       []uint32
	distinct     operator.RepeatedRows
}

// joinState is the stored rows of an input.
type joinState struct {
	*joinSide
	rows      *rowstore.Rows
	table     *objstate.Entries
	expires   *objstate.TimedEntries // nil: rows stay until they are deleted
	time      int                    // column with the event time; -1: it follows from the time until which the row is kept
	matches   int                    // column with the number of matches; -1: not counted
	input     []int                  // by stored column: that of the batches
	key       []int                  // columns of the key in the batches
	until     int                    // column of the batches with the time until which a row is kept
	log       *joinLog               // nil: all rows are in the table
	unmatched *unmatchedRows         // rows that have expired without a match
	barren    *barrenRows            // nil: the output needs all rows
	newRows   []int32                // rows of the batch to be stored
	newAt     []uint32               // their slots
}

// visit is a row of a batch, once for each window in which it lies.
type visit struct {
	row   int32
	slot  uint32
	at    base.Time // until which the row is kept, or the end of the window
	found int32     // number of matches
	met   bool      // the other input has a row of the key
	null  bool      // part of the key is null, so nothing is equal to it
}

// The names of the columns that a join stores beside those of its input.
const (
	timeOfJoined    = ":time"
	matchesOfJoined = ":matches"
)

func newJoin(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	p, err := planJoin(n.Spec, n.In)
	if err != nil {
		return nil, err
	}
	j := &join{joinPlan: p, keys: lane.Store.Keys(), low: lane.Store.Watermark(), timed: n.Out.Timed}
	j.closed, j.latest = lane.ClosedAt(), base.NoTime
	for i, t := range p.tables(n) {
		if j.state[i], err = j.open(t, i, n); err != nil {
			return nil, err
		}
	}
	for i, s := range j.state {
		s.log = newJoinLog(j, i)
	}
	if p.spec.Where != nil {
		j.tested = p.columnsFor(p.where)
		if j.condition, err = kernel.Compile(p.where, j.tested.schema); err != nil {
			return nil, err
		}
		j.tests = newPairTests(p.where, j.tested)
	}
	for i, s := range j.state {
		if p.spec.How != plan.InnerJoin || s.rows.Texts < 0 {
			continue
		}
		s.barren = &barrenRows{layout: s.rows}
		if j.tests != nil && !n.In[i].Changelog { // a retraction looks for the whole row
			s.barren.tests = j.tests.only(i)
		}
	}
	j.emitter, err = newPairEmitter(p, n.Out.Columns)
	return j, err
}

// Batch implements Operator.
func (j *join) Batch(in int, b *batch.Batch, out operator.Collector) error {
	defer b.Release()
	mine, others := j.state[in].log, j.state[1-in].log
	if others != nil {
		others.ask(j.keys, b)
	}
	if err := j.take(in, b, out); err != nil {
		return err
	}
	if j.logs {
		mine.Add(b, j.logged)
	}
	if others != nil && others.patient {
		if err := others.retry(j, out); err != nil {
			return err
		}
	}
	return nil
}

// take lets the selected rows of a batch meet the stored rows of the other input, and stores them or leaves them in
// logged.
func (j *join) take(in int, b *batch.Batch, out operator.Collector) error {
	j.in, j.b, j.logged = in, b, j.logged[:0]
	j.serial++
	other := j.state[1-in]
	if j.logs = j.state[in].log != nil && j.keys.Complete(); j.logs {
		j.slots = j.keys.Find(b.Hashes, b.Keys, b.Sel, j.slots)
	} else {
		j.slots = j.keys.Slots(b.Hashes, b.Keys, b.Sel, j.slots)
	}
	if err := j.visit(out); err != nil {
		return err
	}
	bounded := j.spec.Window != nil || j.bounded
	for v := range j.visits {
		x := &j.visits[v]
		if x.null {
			continue
		}
		for e := other.table.First(x.slot); e != objstate.NoSlot; e = other.table.Next(e) {
			x.met = true
			if bounded && !j.inReach(x, e) {
				continue
			}
			j.tries = append(j.tries, pair{})
			p := &j.tries[len(j.tries)-1] // filled in place, as in see
			p.visit, p.row, p.stored, p.sign, p.end = int32(v), x.row, e, j.sign(x.row), int64(x.at)
			if n := len(j.tries); n%operator.WidthEvery == 0 && operator.FullOfPairs(n, b, other.width(e)) {
				if err := j.meet(out); err != nil {
					return err
				}
			}
			if other.unique {
				break // reading that there is no other row takes as long as reading this one
			}
		}
	}
	if err := j.meet(out); err != nil {
		return err
	}
	j.countMissed(out)
	if err := j.settle(out); err != nil || len(j.late) == 0 {
		return err
	}
	b.Retain()
	return out.Late(batch.Select(b, j.late))
}

// nullKeys returns a function that reports whether part of a row's key is null, or nil if none is. Grouping
// treats nulls as equal, but a comparison with null is never true, so joins find no match for them.
func nullKeys(b *batch.Batch, key []int) func(row int32) bool {
	var nullable []arrow.Array
	for _, c := range key {
		if b.Cols[c].NullN() > 0 {
			nullable = append(nullable, b.Cols[c])
		}
	}
	if nullable == nil {
		return nil
	}
	return func(row int32) bool {
		return slices.ContainsFunc(nullable, func(c arrow.Array) bool { return c.IsNull(int(row)) })
	}
}

func (j *join) sign(row int32) int8 {
	if j.b.Signs == nil {
		return 1
	}
	return j.b.Signs[row]
}

// visit lists the selected rows of the batch with their keys and the time until which they are kept. It
// drops the rows that have already expired. For other late rows, see countMissed.
func (j *join) visit(out operator.Collector) error {
	j.visits, j.late = j.visits[:0], nil
	me, b := j.state[j.in], j.b
	var until []int64
	if me.expiry.until != "" {
		until = batch.Int64s(b.Cols[me.until])
	}
	isNull, gone, e := nullKeys(b, me.key), objstate.ExpiredAt(j.low, 0), &me.expiry
	horizon := j.horizon()
	for k, slot := range j.slots {
		row := int32(k)
		if b.Sel != nil {
			row = b.Sel[k]
		}
		null := isNull != nil && isNull(row)
		if me.unique && !null && j.repeats(me, slot) {
			if err := out.Dead(b, int(row), "another row has the same key, although the column is declared as unique"); err != nil {
				return err
			}
			continue
		}
		at := base.Time(0)
		switch {
		case e.window:
			j.visitWindows(row, slot, null, horizon, out)
			continue
		case e.timed:
			at = base.Time(b.Times[row]) + e.after + 1
		case e.until != "":
			// A row whose time has passed before its own event time is not late: it just has no match.
			at = max(base.Time(until[row]), base.Time(b.Times[row])) + 1
		}
		if me.expires != nil && at <= gone {
			j.late = append(j.late, row)
			continue
		}
		j.see(row, slot, at, null)
	}
	return nil
}

// see adds a visit. It fills it in place: the copy of a struct that has just been put together waits until the
// processor has stored all its fields, which took longer than the rest of the loop.
func (j *join) see(row int32, slot uint32, at base.Time, null bool) {
	j.visits = append(j.visits, visit{})
	x := &j.visits[len(j.visits)-1]
	x.row, x.slot, x.at, x.null = row, slot, at, null
}

// visitWindows lists a row once for each of its windows that end after the horizon.
func (j *join) visitWindows(row int32, slot uint32, null bool, horizon base.Time, out operator.Collector) {
	size, slide := j.spec.Window.Size.Microseconds(), j.spec.Window.Slide.Microseconds()
	n, t := len(j.visits), j.b.Times[row]
	start := t - (t%slide+slide)%slide // of the last window
	for end := start + slide; end <= start+size; end += slide {
		if base.Time(end) > horizon {
			j.see(row, slot, base.Time(end), null)
		}
	}
	if len(j.visits) == n {
		j.late = append(j.late, row)
	} else if base.Time(start+slide) <= horizon {
		out.CountLate(1)
	}
}

// repeats reports whether a row of a unique key is not the first one.
func (j *join) repeats(me *joinState, slot uint32) bool {
	for int(slot) >= len(j.seen) {
		j.seen = append(j.seen, make([]uint32, len(j.seen)+16)...)
	}
	again := j.seen[slot] == j.serial || me.table.First(slot) != objstate.NoSlot
	j.seen[slot] = j.serial
	return again
}

// inReach reports whether the times of a row and a stored one allow them to meet.
func (j *join) inReach(x *visit, e uint32) bool {
	other := j.state[1-j.in]
	switch {
	case j.spec.Window != nil:
		return other.expires.Time(e) == x.at
	case j.bounded:
		after := other.timeOf(e) - base.Time(j.b.Times[x.row]) // from this row to the other
		if j.in == 1 {
			after = -after
		}
		return after >= -j.reach[1] && after <= j.reach[0]
	}
	return true
}

// open returns the state of an input.
func (j *join) open(t joinTable, i int, n *operator.Node) (*joinState, error) {
	s := &joinState{joinSide: &j.sides[i], rows: t.rows, time: t.time, matches: t.matches}
	stored, err := operator.NewStoredTable(t.Table)
	if err != nil {
		return nil, err
	}
	for _, f := range s.fields {
		s.input = append(s.input, n.In[i].Columns.FieldIndices(f.Name)[0])
	}
	s.key = operator.ColumnsAt(n.In[i].Columns, n.In[i].Key)
	if s.expiry.until != "" {
		s.until = n.In[i].Columns.FieldIndices(s.expiry.until)[0]
	}
	spec := objstate.Spec{Name: t.Name, Schema: stored.Schema}
	if !s.expiry.ends() {
		s.table = j.keys.Entries(spec)
		return s, nil
	}
	s.expires = j.keys.TimedEntries(spec, j.width(s.expiry), 0)
	s.table, s.unmatched = s.expires.Entries, newUnmatchedRows(t.rows)
	return s, nil
}

// width returns the width of the narrowest periods of stored rows.
func (j *join) width(e expiry) base.Time {
	switch {
	case e.window:
		return base.Time(j.spec.Window.Slide.Microseconds())
	case e.timed && e.after > 0:
		return max(1, e.after/8)
	}
	return base.Time(1_000_000)
}

// timeOf returns the event time of a stored row.
func (s *joinState) timeOf(e uint32) base.Time {
	if s.time >= 0 {
		return base.Time(s.table.Cols[s.time].Ints[e])
	}
	return s.expires.Time(e) - 1 - s.expiry.after
}

// width returns the bytes of the strings in a stored row.
func (s *joinState) width(e uint32) (n int64) {
	for i := range s.table.Cols {
		if strings := s.table.Cols[i].Strings; strings != nil {
			n += int64(len(strings[e]))
		}
	}
	return n
}

// Bind sets the batch whose rows are stored.
func (s *joinState) Bind(b *batch.Batch) { s.rows.Bind(s.columnsOf(b)) }

// ColumnsOf returns the columns of a batch that are stored.
func (s *joinState) columnsOf(b *batch.Batch) []arrow.Array {
	cols := make([]arrow.Array, len(s.input))
	for i, c := range s.input {
		cols[i] = b.Cols[c]
	}
	return cols
}
