package over

import (
	"bytes"
	"encoding/binary"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// marks lets an evaluation start in the middle of a partition, even if results depend on all earlier
// rows. A mark summarizes the rows before a point: their number, the ranks of the last, and the
// accumulators of a running frame. This is the checkpointing of a scan, as in incremental lexers
// (Wagner and Graham, "General Incremental Lexical Analysis", 1997): after a change, the scan
// resumes from the previous mark, and stops at the first mark that it finds unchanged.
//
// Marks are derived from the rows. Any of them may be missing, which costs only time. Every mark
// has a row between itself and the previous one, so a key without rows has no marks.
//
// One total per key would not do, because max and float sums cannot be walked back. Accumulators in
// every row would double the state.
type marks struct {
	*objstate.Ordered // by point; see suffixOf
	u                 *updating
	running           *aggregates // nil if no accumulators are stored
	spacing           int         // rows from one mark to the next, at most
	spills            bool        // shedBehind is spilling

	// The summary of the rows that refresh has passed.
	position, rank, dense int
	last                  uint32           // the last of these rows, or NoSlot
	state                 *rowstore.Buffer // one mark, whose accumulators lack the rows in pending
	pending               []uint32

	// Scratch space.
	stored *rowstore.Buffer // state, with its objects serialized
	suffix []byte
}

// MarksTable is the kind of the table with the marks, and the suffix of its name. The table may be
// emptied at any time.
const MarksTable = "marks"

// The columns of a mark.
const (
	markPosition = iota + 1 // follows the count, which is 1
	markRank
	markDenseRank
	markAccumulators
)

// markSpacing balances the rows that a change must evaluate again against the size of the marks.
const markSpacing = 64

// markSchema returns the columns of a window's marks, or nil if it has none. That is so if a result
// needs all rows anyway, or if the accumulators are as large as the rows that they summarize.
func (w *window) markSchema(incremental *aggregates) segment.Schema {
	if w.AppendOnly || (w.whole && !w.isTotal()) || !(w.fromStart || w.numbered) {
		return nil
	}
	schema := segment.Schema{operator.CopiesColumn}
	for _, name := range []string{"position", "rank", "dense_rank"} {
		schema = append(schema, arrow.Field{Name: name, Type: types.Int64})
	}
	switch {
	case !w.fromStart:
		return schema
	case !w.running || w.recomputesAny():
		return nil
	case incremental == nil:
		return schema
	case incremental.list.Grows():
		return nil
	}
	return append(schema, incremental.list.Schema...)
}

// newMarks returns nil if the operator has no marks.
func newMarks(u *updating, name string) *marks {
	var incremental *aggregates
	if len(u.aggregates) > 0 && !u.aggregates[0].recomputed {
		incremental = u.aggregates[0]
	}
	schema := u.markSchema(incremental)
	if schema == nil {
		return nil
	}
	m := &marks{
		Ordered: u.keys.Ordered(objstate.Spec{Name: name + "." + MarksTable, Schema: schema}),
		u:       u,
		spacing: markSpacing,
		state:   rowstore.NewBuffer(schema),
		stored:  rowstore.NewBuffer(schema),
	}
	if u.running {
		m.running = incremental
	}
	m.state.Extend(1)
	return m
}

// suffixOf returns the suffix of the mark at a point. It is valid until the next call.
func (m *marks) suffixOf(p point) []byte {
	m.suffix = binary.BigEndian.AppendUint64(append(m.suffix[:0], p.suffix...), uint64(p.copy))
	return m.suffix
}

// pointOf is the inverse of suffixOf. The result is valid as long as the mark.
func (m *marks) pointOf(mark uint32) point {
	suffix := m.Suffix(mark)
	n := len(suffix) - 8
	return point{suffix[:n], int64(binary.BigEndian.Uint64(suffix[n:]))}
}

// resume finds the last mark at or before a point, and returns it with its own point and the row
// before that. Without such a mark, it returns the start of the partition and NoSlot.
func (m *marks) resume(slot uint32, p point) (at point, mark, previous uint32) {
	mark = objstate.NoSlot
	if p.isEnd() {
		c := m.Last(slot)
		mark = c.Row()
	} else if p.suffix != nil {
		c := m.SeekBefore(slot, m.suffixOf(point{p.suffix, p.copy + 1}))
		mark = c.Row()
	}
	if mark == objstate.NoSlot {
		return point{}, mark, mark
	}
	at = m.u.retain(m.pointOf(mark))
	return at, mark, m.u.readBackward(slot, at).entry
}

// counters returns the number of rows before a mark, and the ranks of the last of them.
func (m *marks) counters(mark uint32) (position, rank, dense int) {
	get := func(column int) int { return int(m.Cols[column].Ints[mark]) }
	return get(markPosition), get(markRank), get(markDenseRank)
}

// refresh updates the marks that follow the first of a key's sorted changes, until it finds one that
// is unchanged. It returns that mark's point, the row before it, and the number of changes before
// it. If all marks change, the point is the end. Without changes, it updates all marks.
func (m *marks) refresh(slot uint32, changes []change, out operator.Collector) (at point, last uint32, covered int,
	err error) {
	u, first := m.u, point{}
	if len(changes) > 0 {
		first = changes[0].point
	}
	r := u.read(slot, m.start(slot, first), nil)
	var after []byte
	if len(changes) > 0 {
		after = m.suffixOf(point{first.suffix, first.copy + 1})
	}
	stale := m.Seek(slot, after)
	headChanged := false // first_value and nth_value then change in all later rows
	for gap := 0; ; gap++ {
		for ; stale.Valid() && !r.point().before(m.pointOf(stale.Row())); stale.Next() {
			mark := stale.Row()
			for covered < len(changes) && changes[covered].before(m.pointOf(mark)) {
				covered++
			}
			if err := m.summarize(out); err != nil {
				return point{}, 0, 0, err
			}
			switch {
			case covered > 0 && !headChanged && m.isUnchanged(mark, changes[covered-1]):
				return u.retain(m.pointOf(mark)), m.last, covered, nil
			case 4*gap < m.spacing:
				m.Delete(mark)
			default:
				m.store(mark)
				gap = 0
			}
		}
		if !r.valid() {
			return endPoint(), 0, 0, nil
		}
		if gap >= m.spacing {
			if err := m.insert(slot, &r, out); err != nil {
				return point{}, 0, 0, err
			}
			gap = 0
		}
		headChanged = headChanged || (m.position < u.head && !r.point().before(first))
		m.pass(r.entry)
		r.next()
		if r.valid() && r.cursor.Overflows() {
			if err := m.shedBehind(slot, &r, &stale, out); err != nil {
				return point{}, 0, 0, err
			}
		}
	}
}

// start loads the summary from the last mark at or before a point, and returns the mark's point.
func (m *marks) start(slot uint32, p point) point {
	at, mark, previous := m.resume(slot, p)
	m.position, m.rank, m.dense = 0, 0, 0
	m.last, m.pending = previous, m.pending[:0]
	for i := range m.state.Cols {
		m.state.Cols[i].Clear(0)
	}
	if mark != objstate.NoSlot {
		m.position, m.rank, m.dense = m.counters(mark)
		for i := range m.state.Cols {
			m.state.Cols[i].Set(0, &m.Cols[i], int(mark))
		}
	}
	return at
}

// pass adds a row to the summary.
func (m *marks) pass(entry uint32) {
	if m.u.ranked && (m.position == 0 || m.u.comparePeers(m.last, entry) != 0) {
		m.rank, m.dense = m.position+1, m.dense+1
	}
	m.position++
	m.last = entry
	if m.running != nil {
		m.pending = append(m.pending, entry)
	}
}

// summarize sets m.stored to the mark after the rows that have been passed. It omits the counters
// that no function reads, so that a change in them does not spread through the partition.
func (m *marks) summarize(out operator.Collector) error {
	if len(m.pending) > 0 {
		err := m.running.accumulate(m.u.table, m.state.Cols[markAccumulators:], m.pending, out)
		if err != nil {
			return err
		}
		m.pending = m.pending[:0]
	}
	position, rank, dense := m.position, m.rank, m.dense
	if !m.u.calls(plan.RankFunc) {
		rank = 0
		if !m.u.calls(plan.RowNumberFunc) {
			position = min(position, m.u.head+1)
		}
	}
	if !m.u.calls(plan.DenseRankFunc) {
		dense = 0
	}
	for i, counter := range [...]int{position, rank, dense} {
		m.state.Cols[markPosition+i].Ints[0] = int64(counter)
	}
	m.stored.Reset()
	m.stored.Add(m.state.Cols, []uint32{0})
	return nil
}

// isUnchanged reports whether a mark equals m.stored, given the last change before it. The row before
// the mark must be unchanged too, because ranks and last_value depend on it.
func (m *marks) isUnchanged(mark uint32, c change) bool {
	return m.last != objstate.NoSlot && bytes.Compare(m.u.sorted.Suffix(m.last), c.suffix) > 0 &&
		rowstore.SameRow(m.stored.Cols, 0, m.Cols, mark, markPosition)
}

// insert adds a mark before the row of a reader.
func (m *marks) insert(slot uint32, r *reader, out operator.Collector) error {
	if err := m.summarize(out); err != nil {
		return err
	}
	m.store(m.Put(slot, m.suffixOf(r.point())))
	return nil
}

// store overwrites a mark with m.stored.
func (m *marks) store(mark uint32) {
	m.Touch(mark)
	for i := markPosition; i < len(m.Cols); i++ {
		m.Cols[i].Set(mark, &m.stored.Cols[i], 0)
	}
}

// shedBehind keeps a long refresh within the memory limit.
func (m *marks) shedBehind(slot uint32, r *reader, stale *objstate.Cursor, out operator.Collector) error {
	if err := m.summarize(out); err != nil {
		return err
	}
	if err := m.u.shedBehind(&r.cursor, out, m.last); err != nil {
		return err
	}
	if stale.Valid() {
		m.Hold(stale.Row())
		defer m.Release(stale.Row())
	}
	// A mark is as wide as a row, so those that have changed may not fit into memory either.
	m.spills = true
	err := r.cursor.SpillWithin([]uint32{slot})
	m.spills = false
	m.Evict(slot)
	return err
}
