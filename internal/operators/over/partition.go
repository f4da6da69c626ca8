package over

import (
	"cmp"
	"sort"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
)

// partition is the sorted rows of a key, with the cursors of an evaluation. Positions count from
// the key's first row, even if that row has been deleted.
type partition struct {
	rows   []uint32 // the entries from position offset on
	offset int
	head   []uint32 // the first entries before offset; see window.head

	next        int // position after the last evaluated row
	frameRows       // that row's frame, which the accumulators hold
	rank, dense int // its ranks, if window.ranked
	visible     int // end of the rows within its lookahead
	peersEnd    int // end of its peer group, for cume_dist

	pages *pages // the other rows; nil if there are none
	known int    // the position after the last page, if pages follow rows
}

// first returns the position of the first row after the head that is available.
func (p *partition) first() int {
	if p.pages != nil {
		return p.pages.all[0].from
	}
	return p.offset
}

// end returns the position after the rows that have been read.
func (p *partition) end() int { return max(p.offset+len(p.rows), p.known) }

// at returns the entry at a position.
func (p *partition) at(position int) uint32 {
	if i := position - p.offset; uint(i) < uint(len(p.rows)) {
		return p.rows[i]
	}
	if position < len(p.head) {
		return p.head[position]
	}
	return p.pages.from(position)[0]
}

// within returns the entry at a position, or NoSlot if that is outside [from, to).
func (p *partition) within(position, from, to int) uint32 {
	if position < from || position >= to {
		return objstate.NoSlot
	}
	return p.at(position)
}

func (p *partition) slice(from, to int) []uint32 {
	if from >= to {
		return nil
	}
	return p.rows[from-p.offset : to-p.offset]
}

// seek returns the first position in [from, to) whose entry satisfies a monotonic predicate, or else
// the end of that range.
func (p *partition) seek(from, to int, reached func(entry uint32) bool) int {
	if p.pages != nil {
		return p.pages.seek(from, to, reached)
	}
	return from + gallop(p.slice(from, to), reached)
}

// gallop is seek within a slice. It is an exponential search, because most cursors move by one row.
func gallop(rows []uint32, reached func(entry uint32) bool) int {
	for from, step := 0, 1; ; step *= 2 {
		probe := min(from+step-1, len(rows))
		if probe == len(rows) || reached(rows[probe]) {
			return from + sort.Search(probe-from, func(i int) bool { return reached(rows[from+i]) })
		}
		from = probe + 1
	}
}

// table compares the rows of all keys by entry. The operator stores them, and sets cols.
type table struct {
	*window
	keys      *objstate.Keys
	own       []arrow.Field     // rowstore.SortedColumns, and the position if the output needs it
	cols      []objstate.Column // own, followed by the rows
	rows      *rowstore.Rows
	order     *rowstore.Order
	sortField int // the first sort column, or -1
}

// positionColumn is the index of operator.PositionColumn, if the table has it.
const positionColumn = rowstore.SortedFields

func newTable(w *window, keys *objstate.Keys, isPositioned bool) *table {
	own, order := rowstore.SortedColumns(), rowstore.SortedOrder(w.in, w.By, false)
	if isPositioned {
		own = append(own, operator.PositionColumn)
		order = rowstore.NewOrder(w.By, rowstore.NewPacked(w.in.Columns.Fields(), len(own)), order.Time, false)
	}
	t := &table{window: w, keys: keys, own: own, rows: order.Rows, order: order, sortField: -1}
	if len(w.By) > 0 {
		t.sortField = w.in.Columns.FieldIndices(w.By[0].Column)[0]
	}
	return t
}

func (t *table) isPositioned() bool { return len(t.own) > positionColumn }

func (t *table) ref(entry uint32) rowstore.Ref { return rowstore.Ref{Cols: t.cols, At: entry} }

func (t *table) time(entry uint32) base.Time {
	return base.Time(t.cols[rowstore.SortedTime].Ints[entry])
}

// comparePeers is the order of SQL's ORDER BY, in which peers are equal.
func (t *table) comparePeers(a, b uint32) int {
	if t.sortField < 0 {
		return cmp.Compare(t.time(a), t.time(b))
	}
	return t.order.CompareBy(t.ref(a), t.ref(b))
}

// compareBound compares row x with a bound of the RANGE frame of row current.
func (t *table) compareBound(x, current uint32, b *bound) int {
	if b.SortColumn > 0 {
		return t.compareStoredBound(x, current, b)
	}
	if b.hasOffset() {
		if v, c := t.sortValue(x), t.sortValue(current); !v.IsNull() && !c.IsNull() && !t.isInfinite(c) {
			return b.compare(v, c, t.sortField >= 0 && t.By[0].Descending)
		}
	}
	return t.comparePeers(x, current)
}

// compareStoredBound is compareBound for a bound that each row has as a column.
func (t *table) compareStoredBound(x, current uint32, b *bound) int {
	v, limit := t.sortValue(x), t.rows.Value(t.ref(current), b.field)
	switch {
	case v.IsNull() || t.sortValue(current).IsNull():
		return t.comparePeers(x, current)
	case t.By[0].Descending:
		return cmp.Compare(limit.I, v.I)
	}
	return cmp.Compare(v.I, limit.I)
}

// isInfinite reports whether a sort value is an infinite time or date, which no offset moves.
func (t *table) isInfinite(v rowstore.Value) bool {
	if t.sortField < 0 {
		return false
	}
	id := t.order.Rows.Fields[t.sortField].Type.ID()
	return (id == arrow.TIMESTAMP && types.Infinity(v.I, types.InfiniteTime) != "") ||
		(id == arrow.DATE32 && types.Infinity(v.I, types.InfiniteDate) != "")
}

func (t *table) sortValue(entry uint32) rowstore.Value {
	if t.sortField < 0 {
		return rowstore.Value{Kind: rowstore.IntValue, I: int64(t.time(entry))}
	}
	return t.rows.Value(t.ref(entry), t.sortField)
}

// frame returns the positions [lo, hi) of the frame of row i.
func (t *table) frame(p *partition, i int) (lo, hi int) {
	current := p.at(i)
	switch {
	case t.start.Unbounded:
	case t.ranged:
		lo = p.seek(p.lo, p.end(), func(x uint32) bool { return t.compareBound(x, current, &t.start) >= 0 })
	default:
		lo = max(0, i+t.start.rows)
	}
	switch {
	case t.end.Unbounded:
		hi = p.end()
	case t.ranged:
		hi = p.seek(p.hi, p.end(), func(x uint32) bool { return t.compareBound(x, current, &t.end) > 0 })
	default:
		hi = i + t.end.rows + 1
	}
	return min(lo, p.visible), min(max(lo, hi), p.visible)
}

// excluded returns the rows that EXCLUDE removes from the frame [lo, hi) of row i. It reads no other
// rows, so an exclusion never makes a result wait, or depend on more rows.
func (t *table) excluded(p *partition, i, lo, hi int) hole {
	inFrame := i >= lo && i < hi
	if t.exclude == plan.ExcludeCurrentRow {
		if !inFrame {
			return hole{}
		}
		return hole{from: i, to: i + 1}
	}
	// Like the frame, the hole only moves forward.
	current := p.at(i)
	from := p.seek(max(lo, p.from), hi, func(x uint32) bool { return t.comparePeers(x, current) >= 0 })
	to := p.seek(max(from, p.to), hi, func(x uint32) bool { return t.comparePeers(x, current) > 0 })
	return hole{from: from, to: to, spares: inFrame && t.exclude == plan.ExcludeTies, spared: i}
}
