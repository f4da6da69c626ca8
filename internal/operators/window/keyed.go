package window

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/timers"
)

// keyWindow is the part that windows of processing time and windows by count share: each key has at most
// one open window, whose state does not depend on the watermark.
type keyWindow struct {
	aggs    *aggfunc.List
	keys    *objstate.Keys
	ends    *objstate.Timers // by key: when its window ends without another row
	results *windowResults
	slots   []uint32
	all     operator.Selection

	// Columns of state behind the accumulators. From and to are the bounds of the window.
	rows, from, to int
}

// keyWindowColumns returns the columns of a window besides its accumulators.
func keyWindowColumns() []arrow.Field {
	return []arrow.Field{
		{Name: aggfunc.RowsColumn, Type: types.Int64},
		{Name: "first", Type: types.Int64, Nullable: true}, // null: the window has no rows yet
		{Name: "last", Type: types.Int64},
	}
}

func newKeyWindow(cfg Config, lane operator.Lane, clock bool) (keyWindow, error) {
	aggs, err := aggfunc.NewList(cfg.Spec.Aggs, cfg.In, aggfunc.Context{InWindow: true, Timed: cfg.Timed})
	if err != nil {
		return keyWindow{}, err
	}
	n := len(aggs.Schema)
	w := keyWindow{aggs: aggs, keys: lane.Store.Keys(), rows: n, from: n + 1, to: n + 2}
	w.keys.Values(objstate.Spec{Name: cfg.Name, Schema: slices.Concat(aggs.Schema, keyWindowColumns())})
	part := operator.EventTimers
	if clock {
		part = operator.ClockTimers
	}
	w.ends = w.keys.Timers(cfg.Name+"."+part, clock)
	aggs.Store = lane.Store
	w.results, err = newWindowResults(cfg, aggs)
	return w, err
}

// open returns the rows of a batch with the slots of their keys. It takes over the reference of b, and
// returns another one.
func (w *keyWindow) open(b *batch.Batch, out operator.Collector) (*batch.Batch, []int32, error) {
	if err := operator.RefuseRetractions(b); err != nil {
		return b, nil, err
	}
	b, err := w.aggs.Bind(b, out)
	if err != nil {
		return b, nil, err
	}
	rows := w.all.Of(b)
	w.slots = w.keys.Slots(b.Hashes, b.Keys, rows, w.slots)
	return b, rows, nil
}

// column returns one of the columns rows, from and to.
func (w *keyWindow) column(c int) []int64 { return w.keys.Cols[c].Ints }

// end emits the result of a key's window at event time at, and removes the window.
func (w *keyWindow) end(slot uint32, out operator.Collector) error {
	if w.column(w.rows)[slot] > 0 {
		bounds := windowBounds{base.Time(w.column(w.from)[slot]), base.Time(w.column(w.to)[slot])}
		err := w.results.Add(w.keys.Key(slot), w.keys.Hash(slot), bounds, bounds.end, w.keys.Cols, slot, 0, out)
		if err != nil {
			return err
		}
	}
	w.keys.Delete(slot)
	return nil
}

// due ends the windows whose timers are due before now.
func (w *keyWindow) due(now base.Time, out operator.Collector) error {
	for n := 1; ; n++ {
		if n%operator.EvictEvery == 0 {
			if err := w.keys.Reclaim(); err != nil {
				return err
			}
		}
		x, ok := w.ends.Pop(now)
		if !ok {
			return w.results.flush(out)
		}
		if err := w.end(x.Slot, out); err != nil {
			return err
		}
	}
}

// timer returns the timer of a key's window.
func timerOf(slot uint32, at base.Time) timers.Timer { return timers.Timer{At: at, Slot: slot} }
