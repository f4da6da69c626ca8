package window

import (
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// countWindows aggregates each key in windows with a fixed number of rows, in arrival order.
type countWindows struct {
	singleWindow
	n int64 // window size in rows
}

func newCountWindows(cfg Config, lane operator.Lane) (operator.Operator, error) {
	w, err := newSingleWindow(cfg, lane, false)
	return &countWindows{w, cfg.Spec.Rows}, err
}

// Batch implements Operator. To keep accumulator updates vectorized, it defers them until a window
// fills up or the batch ends.
func (w *countWindows) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	b, rows, err := w.bind(b, out)
	defer b.Release()
	if err != nil {
		return err
	}
	n := w.column(w.rows)
	done := 0 // rows[:done] have been aggregated
	for k, s := range w.slots {
		w.keys.Touch(s)
		// The timer fires an incomplete window at the end of input.
		if n[s] == 0 {
			w.ends.Set(timerOf(s, base.EndOfTime))
		}
		if n[s]++; n[s] < w.n {
			continue
		}
		if err := w.update(b, rows[done:k+1], w.slots[done:k+1], out); err != nil {
			return err
		}
		done = k + 1
		if n[s] < w.n { // a dead letter has lowered the count again
			continue
		}
		w.ends.Cancel(timerOf(s, base.EndOfTime))
		if err := w.fire(s, out); err != nil {
			return err
		}
		n = w.column(w.rows) // Cancel may load stored timers, which reallocates the columns
	}
	if err := w.update(b, rows[done:], w.slots[done:], out); err != nil {
		return err
	}
	return w.results.flush(out)
}

// update aggregates rows and extends the bounds of their windows. Batch has already counted the
// rows, so update subtracts any that become dead letters.
func (w *countWindows) update(b *batch.Batch, rows []int32, slots []uint32, out operator.Collector) error {
	fit, in, err := w.aggs.Update(b, w.keys.Cols, rows, slots, out)
	if err != nil {
		return err
	}
	from, to, begun := w.column(w.from), w.column(w.to), w.keys.Cols[w.from].Valid
	for k, s := range in {
		t := b.Times[fit[k]]
		if !begun[s] {
			from[s], to[s], begun[s] = t, t, true
		}
		from[s], to[s] = min(from[s], t), max(to[s], t)
	}
	if len(fit) == len(rows) {
		return nil
	}
	n := w.column(w.rows)
	for k, row := range rows {
		if len(fit) > 0 && fit[0] == row {
			fit = fit[1:]
			continue
		}
		n[slots[k]]--
	}
	return nil
}

// Watermark implements Operator. The end of input fires all windows.
func (w *countWindows) Watermark(watermark base.Time, out operator.Collector) error {
	if watermark != base.EndOfTime {
		return nil
	}
	return w.fireDue(watermark, out)
}
