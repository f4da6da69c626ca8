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

// singleWindow is the common part of processing-time windows and count windows. Each key has at
// most one open window, whose lifetime does not depend on the watermark.
type singleWindow struct {
	aggs     *aggfunc.List
	keys     *objstate.Keys
	ends     *objstate.Timers        // one timer per open window
	external *aggfunc.ExternalValues // has no tables in count windows
	results  *resultBuilder
	slots    []uint32
	all      operator.Selection
	// withdrawn has the slots that need a result. It is nil unless the operator emits early; see early.go.
	withdrawn *slotSet

	// Column indexes of the row count and the window bounds.
	rows, from, to int
}

// singleWindowColumns returns the state columns that follow the accumulators.
func singleWindowColumns() []arrow.Field {
	return []arrow.Field{
		{Name: aggfunc.RowsColumn, Type: types.Int64},
		{Name: "first", Type: types.Int64, Nullable: true}, // null until the first row
		{Name: "last", Type: types.Int64},
	}
}

func newSingleWindow(cfg Config, lane operator.Lane, clock bool) (singleWindow, error) {
	aggs, err := aggfunc.NewList(cfg.Spec.Aggs, cfg.In, aggfunc.Context{InWindow: true, Timed: cfg.Timed})
	if err != nil {
		return singleWindow{}, err
	}
	n := len(aggs.Schema)
	w := singleWindow{aggs: aggs, keys: lane.Store.Keys(), rows: n, from: n + 1, to: n + 2}
	w.keys.Values(objstate.Spec{Name: cfg.Name, Schema: slices.Concat(aggs.Schema, singleWindowColumns())})
	part := operator.EventTimers
	if clock {
		part = operator.ClockTimers
	}
	w.ends = w.keys.Timers(cfg.Name+"."+part, clock)
	aggs.Store = lane.Store
	w.external = &aggfunc.ExternalValues{}
	if clock {
		w.external = aggs.OpenExternalValues(cfg.Name, 0, 0)
	}
	w.results, err = newResultBuilder(cfg, aggs)
	return w, err
}

// bind prepares the aggregates for b and looks up w.slots for the selected rows. It takes ownership
// of b. The caller must release the returned batch, even after an error.
func (w *singleWindow) bind(b *batch.Batch, out operator.Collector) (*batch.Batch, []int32, error) {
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

func (w *singleWindow) column(c int) []int64 { return w.keys.Cols[c].Ints }

// fire emits a key's window and deletes it.
func (w *singleWindow) fire(slot uint32, out operator.Collector) error {
	w.external.Close(w.keys.Cols, slot, w.extentOf)
	if w.withdrawn == nil || w.withdrawn.remove(slot) {
		if err := w.addResult(w.results, slot, out); err != nil {
			return err
		}
	}
	w.keys.Delete(slot)
	return nil
}

// addResult adds the result of a key's window, if that has rows.
func (w *singleWindow) addResult(to *resultBuilder, slot uint32, out operator.Collector) error {
	if w.column(w.rows)[slot] == 0 {
		return nil
	}
	bounds := windowBounds{base.Time(w.column(w.from)[slot]), base.Time(w.column(w.to)[slot])}
	return to.add(w.keys.Key(slot), w.keys.Hash(slot), bounds, bounds.end, w.keys.Cols, slot, 0, out)
}

// fireDue fires the windows whose timers are due before now.
func (w *singleWindow) fireDue(now base.Time, out operator.Collector) error {
	for n := 1; ; n++ {
		if n%operator.EvictEvery == 0 {
			if err := w.keys.Reclaim(); err != nil {
				return err
			}
		}
		x, ok := w.ends.Pop(now)
		if !ok {
			break
		}
		if err := w.fire(x.Slot, out); err != nil {
			return err
		}
	}
	if err := w.results.flush(out); err != nil {
		return err
	}
	return w.external.Purge()
}

func (w *singleWindow) extentOf(slot uint32) aggfunc.Extent {
	end := base.Time(w.column(w.to)[slot])
	return aggfunc.Extent{Hash: w.keys.Hash(slot), Key: w.keys.Key(slot), First: end, Last: end}
}

func timerOf(slot uint32, at base.Time) timers.Timer { return timers.Timer{At: at, Slot: slot} }
