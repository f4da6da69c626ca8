package window

import (
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// countWindows aggregates the rows of each key in windows of a fixed number of rows, in order of arrival.
type countWindows struct {
	keyWindow
	n int64 // rows of a window
}

func newCountWindows(cfg Config, lane operator.Lane) (operator.Operator, error) {
	w, err := newKeyWindow(cfg, lane, false)
	return &countWindows{w, cfg.Spec.Rows}, err
}

// Batch implements Operator. It updates accumulators for many rows together, and whenever a window is
// full.
func (w *countWindows) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	b, rows, err := w.open(b, out)
	defer b.Release()
	if err != nil {
		return err
	}
	n := w.column(w.rows)
	done := 0 // rows that are in the accumulators
	for k, s := range w.slots {
		w.keys.Touch(s)
		if n[s] == 0 {
			w.ends.Set(timerOf(s, base.EndOfTime))
		}
		if n[s]++; n[s] < w.n {
			continue
		}
		if err := w.Add(b, rows[done:k+1], w.slots[done:k+1], out); err != nil {
			return err
		}
		if done = k + 1; n[s] < w.n { // a row was a dead letter
			continue
		}
		w.ends.Cancel(timerOf(s, base.EndOfTime))
		if err := w.end(s, out); err != nil {
			return err
		}
		n = w.column(w.rows) // Cancel may have read stored timers, whose keys need more slots
	}
	if err := w.Add(b, rows[done:], w.slots[done:], out); err != nil {
		return err
	}
	return w.results.flush(out)
}

// Add adds rows to the accumulators and to the bounds of their windows. It takes back the count of those
// that become dead letters.
func (w *countWindows) Add(b *batch.Batch, rows []int32, slots []uint32, out operator.Collector) error {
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

// Watermark implements Operator. The end of input ends all windows.
func (w *countWindows) Watermark(low base.Time, out operator.Collector) error {
	if low != base.EndOfTime {
		return nil
	}
	return w.due(low, out)
}
