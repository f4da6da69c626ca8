package window

import (
	"fmt"
	"math"
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/plan"
)

// windowBatch divides the rows of a batch among the windows to which they belong.
//
// The slide divides time into cells, and all rows of a cell belong to the same windows. Rows that are out of
// order alternate between a few cells. Each window nevertheless gets its rows in the order of the batch, so
// that sums of floats do not depend on where a batch ends.
type windowBatch struct {
	all     operator.Selection
	rows    []int32 // that are not late
	in      []int32 // by row: its cell
	late    []int32
	cells   timeNumbers
	partial []int32   // cells with both open and closed windows, in ascending order
	windows [][]int32 // by cell: its open windows, as numbers of targets
	ends    timeNumbers
	targets []target // by number of an end
	single  bool     // each row belongs to one target
	near    bool     // the cells are few; see divideNear
	ordered bool     // rows is in order of time
	groups  keyGroups
	some    someGroups // of a target
}

// target is an open window with rows of the batch.
type target struct {
	end   base.Time
	t     *objstate.Table
	rows  []int32
	of    []uint32 // by row: the group of its key, if rows belong to several windows
	slots []uint32 // by row: the slot of its key
	keys  []uint32 // by key: its slot, if rows belong to several windows
	tried int      // see addEach
	pane  *pane    // the table belongs to it; nil: to the state
}

// divide finds the open windows of the selected rows, and the rows that have none.
func (w *window) divide(b *batch.Batch) {
	w.cells.reset()
	w.ends.reset()
	w.rows, w.in, w.late, w.targets = w.rows[:0], w.in[:0], w.late[:0], w.targets[:0]
	w.single, w.partial = true, w.partial[:0]
	last := math.MaxInt64 - w.size - w.slide // the end of a later row's window would overflow
	rows := w.all.Of(b)
	if w.near = w.divideNear(b.Times, rows, last); w.near {
		return
	}
	cell, from, to := 0, int64(0), int64(0)
	for _, r := range rows {
		if t := b.Times[r]; t < from || t >= to {
			if t > last {
				w.late = append(w.late, r)
				continue
			}
			from = w.cell(t)
			to = from + w.slide
			fresh := false
			if cell, fresh = w.cells.of(from); fresh {
				w.open(cell, from)
			}
		}
		if len(w.windows[cell]) == 0 {
			w.late = append(w.late, r)
			continue
		}
		w.rows = append(w.rows, r)
		w.in = append(w.in, int32(cell))
	}
}

// open finds the pane of a cell or, if its rows cannot wait there, the windows that contain it and are not
// closed.
func (w *window) open(cell int, from int64) {
	if cell == len(w.windows) {
		w.windows = append(w.windows, nil)
	}
	of := w.windows[cell][:0]
	if p := w.panes.of(from); p != nil {
		w.windows[cell], w.latest = append(of, w.target(from+w.slide, p.t, p)), max(w.latest, base.Time(from))
		return
	}
	for end, last := from+w.slide, w.lastEnd(from); end <= last; end += w.slide {
		if base.Time(end) <= w.closed {
			continue
		}
		if t := w.state.At(base.Time(end)); t != nil {
			of = append(of, w.target(end, t, nil))
		}
	}
	w.windows[cell] = of
	if len(of) > 0 {
		w.latest = max(w.latest, base.Time(from))
		if w.targets[of[0]].end > base.Time(from+w.slide) {
			w.partial = append(w.partial, int32(cell))
		}
	}
	w.single = w.single && len(of) < 2
}

// countPartlyLate counts the rows that missed some of their windows. For partial aggregates, weights
// holds the number of rows in each; otherwise it is nil.
func (w *window) countPartlyLate(weights []int64, out operator.Collector) {
	if len(w.partial) == 0 {
		return
	}
	late := int64(0)
	for k, row := range w.rows {
		switch _, partial := slices.BinarySearch(w.partial, w.in[k]); {
		case partial && weights != nil:
			late += weights[row]
		case partial:
			late++
		}
	}
	out.CountLate(late)
}

// lastEnd returns the end of the last window that contains a cell.
func (w *window) lastEnd(from int64) int64 {
	if w.cfg.Spec.Kind == plan.CumulatingWindow {
		return w.start(from) + w.size
	}
	return from + w.size
}

// target returns the number of a target.
func (w *window) target(end int64, t *objstate.Table, p *pane) int32 {
	key := 2 * end // even for a window, odd for a pane with the same end
	if p != nil {
		key++
	}
	i, fresh := w.ends.of(key)
	if fresh {
		w.targets = slices.Grow(w.targets, 1)[:i+1] // reuses the slices of an earlier target
		x := &w.targets[i]
		x.end, x.t, x.pane, x.rows, x.of = base.Time(end), t, p, x.rows[:0], x.of[:0]
	}
	return int32(i)
}

// deal gives each window its rows, and looks up the slots of their keys there. A key is looked up once for
// each window, however many of its rows are in the batch.
func (w *window) deal(b *batch.Batch) {
	if w.single {
		w.dealSingle()
		for i := range w.targets {
			x := &w.targets[i]
			x.slots = w.slots(x, b, x.rows, x.slots)
		}
		return
	}
	w.groups.divide(b.Hashes, b.Keys, w.rows)
	for k, r := range w.rows {
		for _, i := range w.windows[w.in[k]] {
			x := &w.targets[i]
			x.rows = append(x.rows, r)
			x.of = append(x.of, w.groups.of[k])
		}
	}
	for i := range w.targets {
		x := &w.targets[i]
		w.some.Find(x.of, len(w.groups.first))
		x.keys = w.slots(x, b, w.some.firstOf(w.groups.first), x.keys)
		x.slots = w.some.spread(x.keys, x.of, x.slots)
	}
}

// slots returns the slots of the keys of some rows in a target, in the memory of dst.
func (w *window) slots(x *target, b *batch.Batch, rows []int32, dst []uint32) []uint32 {
	if x.pane != nil {
		return w.panes.keys.of(x.pane, b, rows, dst)
	}
	return x.t.Slots(b.Hashes, b.Keys, rows, dst)
}

// Add adds the rows of the batch to their windows.
func (w *window) Add(b *batch.Batch, out operator.Collector) error {
	w.deal(b)
	// Aggregates that can overflow come first: a row that they refuse must not count in the others.
	all, err := w.addChecked(b, out)
	if err != nil {
		return err
	}
	for i := range w.targets {
		x := &w.targets[i]
		w.aggs.UpdateUnchecked(x.t.Cols, x.rows, x.slots)
		changed := x.slots
		if all && !w.single { // otherwise a key may have lost all its rows
			changed = x.keys
		}
		w.changed(x, changed)
	}
	return nil
}

// changed records that rows have been added to slots of a target.
func (w *window) changed(x *target, slots []uint32) {
	if x.pane != nil {
		return
	}
	x.t.Touch(slots...)
	if x.end <= w.low {
		w.markRefired(x.end, slots)
	}
}

// addChecked updates the aggregates that can overflow. If a row does not fit, it is removed from all targets
// and goes to the dead letters. all reports that there is no such row.
//
// Overflow is rare, so all rows are added at once, and only if that overflows are they taken back and added
// one by one.
func (w *window) addChecked(b *batch.Batch, out operator.Collector) (all bool, err error) {
	for i, x := range w.targets {
		if !w.aggs.UpdateChecked(x.t.Cols, x.rows, x.slots) {
			for _, x := range w.targets[:i] {
				w.aggs.Revert(len(w.aggs.All), x.t.Cols, x.rows, x.slots)
			}
			return false, w.addEach(b, out)
		}
	}
	return true, nil
}

// addEach is addChecked row by row.
func (w *window) addEach(b *batch.Batch, out operator.Collector) error {
	kept := make([]int, len(w.targets))
	for i := range w.targets {
		w.targets[i].tried = 0
	}
	for k, r := range w.rows {
		in := w.windows[w.in[k]]
		reason := w.overflow(r, in)
		if reason != "" {
			if err := out.Dead(b, int(r), reason); err != nil {
				return err
			}
		}
		for _, i := range in {
			x := &w.targets[i]
			if reason == "" {
				n := kept[i]
				x.rows[n], x.slots[n] = r, x.slots[x.tried]
				w.aggs.UpdateChecked(x.t.Cols, x.rows[n:n+1], x.slots[n:n+1])
				kept[i]++
			}
			x.tried++
		}
	}
	w.shorten(kept)
	return nil
}

// shorten leaves the first rows of each target, as many as kept says.
func (w *window) shorten(kept []int) {
	for i, n := range kept {
		x := &w.targets[i]
		x.rows, x.slots = x.rows[:n], x.slots[:n]
	}
}

// overflow returns the reason why the next row does not fit into all of its windows, or "" if it does.
func (w *window) overflow(row int32, in []int32) string {
	for _, i := range in {
		x := &w.targets[i]
		if column := w.aggs.Overflowing(x.t.Cols, row, x.slots[x.tried]); column != "" {
			return fmt.Sprintf("the sum of column %q overflows in the window that ends at %s", column, x.end.UTC())
		}
	}
	return ""
}
