package window

import (
	"time"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// clockWindows aggregates the rows of each key in tumbling windows of processing time.
//
// The counts of a key add up to all of its rows, whatever was killed: state and results are committed
// together, and rows that are read again belong to the window of that time. No key gets two results of
// one window, because the end of input closes its last window for good, and the clock of the lane never
// goes back.
type clockWindows struct {
	keyWindow
	now    func() time.Time
	size   int64
	least  int64 // no row belongs to a window that ends earlier
	latest base.Time
}

func newClockWindows(cfg Config, lane operator.Lane) (operator.Operator, error) {
	w := &clockWindows{now: lane.Now, size: cfg.Spec.Size.Microseconds(), latest: base.NoTime}
	if lane.Closed != nil {
		w.least = w.endOf(int64(*lane.Closed)) + w.size
	}
	var err error
	w.keyWindow, err = newKeyWindow(cfg, lane, true)
	return w, err
}

// endOf returns the end of the window that contains t.
func (w *clockWindows) endOf(t int64) int64 { return t - (t%w.size+w.size)%w.size + w.size }

// Batch implements Operator.
func (w *clockWindows) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	now := base.TimeOf(w.now())
	// Windows that are over give their results first, so that each key has one window at a time.
	if err := w.due(now, out); err != nil {
		b.Release()
		return err
	}
	b, rows, err := w.open(b, out)
	defer b.Release()
	if err != nil {
		return err
	}
	w.least = max(w.least, w.endOf(int64(now)))
	w.latest = base.Time(w.least - 1)
	from, to, begun := w.column(w.from), w.column(w.to), w.keys.Cols[w.from].Valid
	for _, s := range w.slots {
		if !begun[s] {
			from[s], to[s], begun[s] = w.least-w.size, w.least, true
			w.ends.Set(timerOf(s, base.Time(w.least-1)))
		}
	}
	w.keys.Touch(w.slots...)
	_, slots, err := w.aggs.Update(b, w.keys.Cols, rows, w.slots, out)
	n := w.column(w.rows)
	for _, s := range slots {
		n[s]++
	}
	return err
}

// Latest implements Closer. It returns a processing time, which only this operator reads.
func (w *clockWindows) Latest() base.Time { return w.latest }

// Watermark implements Operator. At the end of input, all windows end.
func (w *clockWindows) Watermark(low base.Time, out operator.Collector) error {
	if low != base.EndOfTime {
		return nil
	}
	return w.due(low, out)
}

// NextTick implements Ticker.
func (w *clockWindows) NextTick() (base.Time, bool) {
	at, ok := w.ends.Next()
	return at + 1, ok
}

// Tick implements Ticker.
func (w *clockWindows) Tick(now base.Time, out operator.Collector) error { return w.due(now, out) }
