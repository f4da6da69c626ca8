package window

import (
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// mergePartials merges a batch from a PreAggregator, and releases it.
func (w *window) mergePartials(b *batch.Batch, out operator.Collector) error {
	defer b.Release()
	w.refired = nil
	w.panes.beginPartials()
	w.assign(b)
	from := w.aggs.PartialColumns(b)
	weights := from[len(from)-1].Ints
	if err := w.reportPartlyLate(b, weights, out); err != nil {
		return err
	}
	w.scatter(b)
	if err := w.withdrawTargets(out); err != nil {
		return err
	}
	if err := w.mergeChecked(b, from, out); err != nil {
		return err
	}
	for i := range w.targets {
		x := &w.targets[i]
		w.aggs.MergeUnchecked(x.t.Cols, x.slots, from, x.rows)
		w.markDirty(x, x.slots)
	}
	if err := w.panes.end(w.targets, out); err != nil {
		return err
	}
	for _, row := range w.late {
		if err := reportMissed(b, row, weights, false, out); err != nil {
			return err
		}
	}
	return w.refire(out)
}

// mergeChecked merges the aggregates that can overflow. If a partial aggregate overflows in any
// target, it is rolled back in the earlier targets and becomes a dead letter.
func (w *window) mergeChecked(b *batch.Batch, from []objstate.Column, out operator.Collector) error {
	// Each target lists its rows in batch order, so a cursor finds a row's slot without a search.
	kept := make([]int, len(w.targets))
	for i := range w.targets {
		w.targets[i].cursor = 0
	}
	for k, r := range w.rows {
		in, overflowing := w.windows[w.sliceOf[k]], ""
		for n, i := range in {
			x := &w.targets[i]
			if overflowing = w.aggs.MergeChecked(x.t.Cols, x.slots[x.cursor], from, uint32(r)); overflowing == "" {
				continue
			}
			for _, i := range in[:n] {
				x := &w.targets[i]
				w.aggs.SubtractChecked(x.t.Cols, x.slots[x.cursor], from, uint32(r))
			}
			if err := aggfunc.RejectPartial(b, from, r, overflowing, out); err != nil {
				return err
			}
			break
		}
		// Remove a rejected row from each target, or mergePartials would still merge its other
		// aggregates.
		for _, i := range in {
			x := &w.targets[i]
			if overflowing == "" {
				x.rows[kept[i]], x.slots[kept[i]] = r, x.slots[x.cursor]
				kept[i]++
			}
			x.cursor++
		}
	}
	w.truncateTargets(kept)
	return nil
}
