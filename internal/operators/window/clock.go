package window

import (
	"time"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// clockWindows aggregates each key in tumbling processing-time windows.
//
// Every row counts exactly once, even across crashes: state and results commit together, and a
// replayed row belongs to the window in which it is replayed. No window fires twice for a key,
// because the lane's clock is monotonic and the end of input closes the last window permanently.
type clockWindows struct {
	singleWindow
	now    func() time.Time
	bounds *calendar.Windows
	minEnd int64 // lower bound for the end of new windows
	latest base.Time

	retractions *resultBuilder // nil unless the operator emits early
}

func newClockWindows(cfg Config, lane operator.Lane) (operator.Operator, error) {
	bounds, err := cfg.Spec.Bounds()
	if err != nil {
		return nil, err
	}
	w := &clockWindows{now: lane.Now, bounds: bounds, latest: base.NoTime}
	if lane.Closed != nil {
		w.minEnd = bounds.Next(bounds.LastEnd(int64(*lane.Closed)))
	}
	if w.singleWindow, err = newSingleWindow(cfg, lane, true); err != nil || !cfg.Spec.Early {
		return w, err
	}
	w.withdrawn = &slotSet{}
	w.retractions, err = newRetractionBuilder(cfg, w.aggs)
	return earlyClockWindows{w}, err
}

// Batch implements Operator.
func (w *clockWindows) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	now := base.TimeOf(w.now())
	// Fire expired windows first, because a key can have only one open window.
	if err := w.fireDue(now, out); err != nil {
		b.Release()
		return err
	}
	b, rows, err := w.bind(b, out)
	defer b.Release()
	if err != nil {
		return err
	}
	w.minEnd = max(w.minEnd, w.bounds.LastEnd(int64(now)))
	w.latest = base.Time(w.minEnd - 1)
	start := w.bounds.Start(w.minEnd)
	from, to, begun := w.column(w.from), w.column(w.to), w.keys.Cols[w.from].Valid
	for _, s := range w.slots {
		if !begun[s] {
			from[s], to[s], begun[s] = start, w.minEnd, true
			w.ends.Set(timerOf(s, base.Time(w.minEnd-1)))
		}
	}
	w.keys.Touch(w.slots...)
	if err := w.withdraw(out); err != nil {
		return err
	}
	_, slots, err := w.aggs.Update(b, w.keys.Cols, rows, w.slots, out)
	w.external.MoveLarge(w.keys.Cols, slots, w.extentOf)
	n := w.column(w.rows)
	for _, s := range slots {
		n[s]++
	}
	return err
}

// Latest implements Closer. It returns a processing time, which only this operator reads.
func (w *clockWindows) Latest() base.Time { return w.latest }

// Watermark implements Operator. The end of input fires all windows.
func (w *clockWindows) Watermark(watermark base.Time, out operator.Collector) error {
	if watermark != base.EndOfTime {
		return nil
	}
	return w.fireDue(watermark, out)
}

// NextTick implements Ticker.
func (w *clockWindows) NextTick() (base.Time, bool) {
	at, ok := w.ends.Next()
	return at + 1, ok
}

// Tick implements Ticker.
func (w *clockWindows) Tick(now base.Time, out operator.Collector) error { return w.fireDue(now, out) }
