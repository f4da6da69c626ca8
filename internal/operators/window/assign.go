package window

import (
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// assignment maps the rows of the current batch to their windows.
//
// Out-of-order rows alternate between slices, but each window still receives its rows in batch
// order. Otherwise the rounding of float sums would depend on batch boundaries.
type assignment struct {
	all        operator.Selection
	rows       []int32 // the selected rows, without late rows
	sliceOf    []int32 // slice number of each element of rows
	late       []int32
	starts     timeIndex
	partlyLate []int32   // slices with both open and closed windows, ascending
	windows    [][]int32 // indexes into targets, by slice number
	ends       timeIndex
	targets    []target // indexed by the numbers in ends
	single     bool     // no row has more than one target
	dense      bool     // the batch spans few slices; see assignDense
	ordered    bool     // rows is sorted by event time
	groups     keyGroups
	subset     groupSubset // scratch for one target
}

// target is an open window or a pane that receives rows from the current batch.
type target struct {
	end    base.Time
	t      *objstate.Table
	rows   []int32
	groups []uint32 // key group of each row; unused if assignment.single
	slots  []uint32 // slot of each row
	keys   []uint32 // slot of each distinct key; unused if assignment.single
	cursor int      // position in rows during row-by-row overflow checks
	pane   *pane    // nil if the target is a window
}

// assign finds the slice of each selected row and the targets of each slice. Rows without an open
// window go to w.late.
func (w *window) assign(b *batch.Batch) {
	w.starts.reset()
	w.ends.reset()
	w.rows, w.sliceOf, w.late, w.targets = w.rows[:0], w.sliceOf[:0], w.late[:0], w.targets[:0]
	w.single, w.partlyLate = true, w.partlyLate[:0]
	rows := w.all.Of(b)
	if w.dense = w.assignDense(b.Times, rows); w.dense {
		return
	}
	// The slices are far apart. Cache the current slice, since consecutive rows usually share it.
	slice, from, to := 0, int64(0), int64(0)
	for _, r := range rows {
		if t := b.Times[r]; t < from || t >= to {
			if !calendar.InRange(t) { // the bounds of its windows could overflow
				w.late = append(w.late, r)
				continue
			}
			from, to = w.bounds.Slice(t)
			fresh := false
			if slice, fresh = w.starts.intern(from); fresh {
				w.openSlice(slice, from, to)
			}
		}
		if len(w.windows[slice]) == 0 {
			w.late = append(w.late, r)
			continue
		}
		w.rows = append(w.rows, r)
		w.sliceOf = append(w.sliceOf, int32(slice))
	}
}

// openSlice finds the targets of the slice [from, to): its pane if it can have one, and
// otherwise all open windows that contain it.
func (w *window) openSlice(slice int, from, to int64) {
	if slice == len(w.windows) {
		w.windows = append(w.windows, nil)
	}
	of := w.windows[slice][:0]
	if p := w.panes.paneAt(from, to); p != nil {
		w.windows[slice], w.latest = append(of, w.target(to, p.t, p)), max(w.latest, base.Time(from))
		return
	}
	for end, last := to, w.bounds.LastEnd(from); end <= last; end = w.bounds.Next(end) {
		if base.Time(end) <= w.closed {
			continue
		}
		if t := w.state.At(base.Time(end)); t != nil {
			of = append(of, w.target(end, t, nil))
		}
	}
	w.windows[slice] = of
	if len(of) > 0 {
		w.latest = max(w.latest, base.Time(from))
		if w.targets[of[0]].end > base.Time(to) {
			w.partlyLate = append(w.partlyLate, int32(slice))
		}
	}
	w.single = w.single && len(of) < 2
}

// reportPartlyLate reports the rows that have missed some of their windows. For partial aggregates,
// weights holds the input row count of each; otherwise it is nil.
func (w *window) reportPartlyLate(b *batch.Batch, weights []int64, out operator.Collector) error {
	if len(w.partlyLate) == 0 {
		return nil
	}
	for k, row := range w.rows {
		if _, isPartlyLate := slices.BinarySearch(w.partlyLate, w.sliceOf[k]); !isPartlyLate {
			continue
		}
		if err := reportMissed(b, row, weights, true, out); err != nil {
			return err
		}
	}
	return nil
}

// reportMissed reports a late row, or each of the rows for which a partial aggregate stands.
func reportMissed(b *batch.Batch, row int32, weights []int64, isUsed bool, out operator.Collector) error {
	rows := int64(1)
	if weights != nil {
		rows = weights[row]
	}
	for range rows {
		if err := out.Missed(b, int(row), isUsed); err != nil {
			return err
		}
	}
	return nil
}

// target returns the index of a window or pane in w.targets, adding it if necessary.
func (w *window) target(end int64, t *objstate.Table, p *pane) int32 {
	key := 2 * end // even for a window, odd for a pane with the same end
	if p != nil {
		key++
	}
	i, fresh := w.ends.intern(key)
	if fresh {
		w.targets = slices.Grow(w.targets, 1)[:i+1] // reuses the buffers of an earlier batch
		x := &w.targets[i]
		x.end, x.t, x.pane, x.rows, x.groups = base.Time(end), t, p, x.rows[:0], x.groups[:0]
	}
	return int32(i)
}

// scatter distributes the rows to their targets and looks up their slots. If windows overlap, it
// first groups the rows by key, so that each table is probed once per key rather than per row.
func (w *window) scatter(b *batch.Batch) {
	if w.single {
		w.scatterSingle()
		for i := range w.targets {
			x := &w.targets[i]
			x.slots = w.slots(x, b, x.rows, x.slots)
		}
		return
	}
	w.groups.build(b.Hashes, b.Keys, w.rows)
	for k, r := range w.rows {
		for _, i := range w.windows[w.sliceOf[k]] {
			x := &w.targets[i]
			x.rows = append(x.rows, r)
			x.groups = append(x.groups, w.groups.of[k])
		}
	}
	for i := range w.targets {
		x := &w.targets[i]
		w.subset.build(x.groups, len(w.groups.first))
		x.keys = w.slots(x, b, w.subset.firstRows(w.groups.first), x.keys)
		x.slots = w.subset.expand(x.keys, x.groups, x.slots)
	}
}

// slots looks up the keys of rows in a target's table. It reuses dst.
func (w *window) slots(x *target, b *batch.Batch, rows []int32, dst []uint32) []uint32 {
	if x.pane != nil {
		return w.panes.keys.lookup(x.pane, b, rows, dst)
	}
	return x.t.Slots(b.Hashes, b.Keys, rows, dst)
}

// update aggregates the batch into its targets.
func (w *window) update(b *batch.Batch, out operator.Collector) error {
	w.scatter(b)
	if err := w.withdrawTargets(out); err != nil {
		return err
	}
	// Checked aggregates go first, because a row that they reject must not reach any other
	// aggregate.
	all, err := w.updateChecked(b, out)
	if err != nil {
		return err
	}
	for i := range w.targets {
		x := &w.targets[i]
		w.aggs.UpdateUnchecked(x.t.Cols, x.rows, x.slots)
		changed := x.slots
		if all && !w.single { // after an overflow, a key may have no rows left
			changed = x.keys
		}
		w.markDirty(x, changed)
	}
	return nil
}

// markDirty marks slots for the next snapshot, and for a late firing if their window has fired.
func (w *window) markDirty(x *target, slots []uint32) {
	if x.pane != nil {
		return
	}
	x.t.Touch(slots...)
	w.noteChanged(x.end, slots)
	w.external.MoveLarge(x.t.Cols, slots, extentsIn(x.t, x.end))
	if x.end <= w.watermark {
		w.markRefired(x.end, slots)
	}
}

// updateChecked updates the aggregates that can overflow, and reports whether all rows fit.
//
// Overflow is rare, so the update is optimistic: it applies the whole batch, and on overflow
// reverts it and retries row by row.
func (w *window) updateChecked(b *batch.Batch, out operator.Collector) (all bool, err error) {
	for i, x := range w.targets {
		if !w.aggs.UpdateChecked(x.t.Cols, x.rows, x.slots) {
			for _, x := range w.targets[:i] {
				w.aggs.Revert(x.t.Cols, x.rows, x.slots)
			}
			return false, w.updateRowByRow(b, out)
		}
	}
	return true, nil
}

// updateRowByRow is the slow path of updateChecked. A row that overflows in any target is removed
// from all targets and becomes a dead letter.
func (w *window) updateRowByRow(b *batch.Batch, out operator.Collector) error {
	kept := make([]int, len(w.targets))
	for i := range w.targets {
		w.targets[i].cursor = 0
	}
	for k, r := range w.rows {
		in := w.windows[w.sliceOf[k]]
		reason := w.overflow(r, in)
		if reason != "" {
			if err := out.Dead(b, int(r), sqlstate.OutOfRange.Errorf("%s", reason)); err != nil {
				return err
			}
		}
		for _, i := range in {
			x := &w.targets[i]
			if reason == "" {
				n := kept[i]
				x.rows[n], x.slots[n] = r, x.slots[x.cursor]
				w.aggs.UpdateChecked(x.t.Cols, x.rows[n:n+1], x.slots[n:n+1])
				kept[i]++
			}
			x.cursor++
		}
	}
	w.truncateTargets(kept)
	return nil
}

// truncateTargets keeps the first kept[i] rows of target i.
func (w *window) truncateTargets(kept []int) {
	for i, n := range kept {
		x := &w.targets[i]
		x.rows, x.slots = x.rows[:n], x.slots[:n]
	}
}

// overflow returns a dead-letter reason if row would overflow in one of its targets, or "".
func (w *window) overflow(row int32, in []int32) string {
	for _, i := range in {
		x := &w.targets[i]
		if column := w.aggs.Overflowing(x.t.Cols, row, x.slots[x.cursor]); column != "" {
			return fmt.Sprintf("the sum of column %q overflows in the window that ends at %s", column, x.end.UTC())
		}
	}
	return ""
}
