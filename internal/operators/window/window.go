package window

import (
	"maps"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
)

// Config describes a windowed aggregation.
type Config struct {
	Name      string
	Spec      plan.WindowSpec
	In, Out   *arrow.Schema
	KeyFields []arrow.Field
	Timed     bool // the input has event times; optional only for processing-time windows
	Limit     *operator.Limit
	Unsliced  bool // add each row to all of its windows, instead of to a pane
}

// window aggregates by key in tumbling, hopping or cumulating windows.
type window struct {
	cfg       Config
	bounds    *calendar.Windows
	aggs      *aggfunc.List
	firingCol int // column index of the firing count; -1 without lateness
	state     *objstate.Windows
	external  *aggfunc.ExternalValues
	watermark base.Time
	closed    base.Time // an earlier end of input closed all windows up to this end
	latest    base.Time // see Closer
	results   *resultBuilder
	top       *topFilter // nil without limit pushdown
	firings   []int64    // scratch for emit

	assignment
	panes   *panes
	refired map[base.Time]map[uint32]bool // slots that need a late firing, by window end

	// These are nil unless the operator emits early; see early.go.
	withdrawn   map[base.Time]*slotSet // by window end
	retractions *resultBuilder
}

// firingColumn counts the firings of a result. It is null in segments that were written before the
// job allowed lateness.
var firingColumn = arrow.Field{Name: "pane", Type: types.Int64, Nullable: true}

// New returns an operator for fixed event-time windows. A window [start, end) fires when the
// watermark reaches its end, and closes when the watermark reaches end + lateness. A row is late if
// all of its windows are closed.
func New(cfg Config, lane operator.Lane) (operator.Operator, error) {
	aggs, err := aggfunc.NewList(cfg.Spec.Aggs, cfg.In, aggfunc.InWindows)
	if err != nil {
		return nil, err
	}
	bounds, err := cfg.Spec.Bounds()
	if err != nil {
		return nil, err
	}
	w := &window{
		cfg:       cfg,
		bounds:    bounds,
		aggs:      aggs,
		firingCol: -1,
		watermark: lane.Store.Watermark(),
		closed:    base.NoTime,
		latest:    base.NoTime,
	}
	// An earlier end of input fired every window that could contain a row. They must not reopen.
	if lane.Closed != nil {
		w.closed = base.Time(bounds.LastEnd(int64(*lane.Closed)))
	}
	schema := slices.Clone(aggs.Schema)
	if cfg.Spec.Lateness > 0 {
		w.firingCol = len(schema)
		schema = append(schema, firingColumn)
	}
	aggs.Store = lane.Store
	if w.results, err = newResultBuilder(cfg, aggs); err != nil {
		return nil, err
	}
	if cfg.Limit != nil {
		w.top = &topFilter{limit: cfg.Limit, aggs: aggs}
	}
	slide, lateness := base.Time(bounds.Slide()), base.Time(cfg.Spec.Lateness.Microseconds())
	w.state = lane.Store.Windows(objstate.Spec{Name: cfg.Name, Schema: schema, GainsColumns: true}, slide, lateness)
	w.external = aggs.OpenExternalValues(cfg.Name, slide, lateness)
	w.external.Loaded = func(uint32) int { return max(1, len(w.targets)) }
	if !bounds.EpochAligned() {
		w.state.AllowAnyEnd()
	}
	w.panes = newPanes(w, lane.Store)
	if cfg.Spec.Early { // its flush includes the panes
		w.withdrawn = map[base.Time]*slotSet{}
		w.retractions, err = newRetractionBuilder(cfg, aggs)
		return earlyWindows{w}, err
	}
	// Panes are not part of the stored state. Unless they are flushed into their windows first, a
	// snapshot would commit the positions of their rows without the aggregates.
	if w.panes.enabled {
		lane.Store.BeforeFreeze(func() { _ = w.panes.flush(nil) }) // only withdrawing a result can fail
	}
	return w, nil
}

// Batch implements Operator. Each window's table is updated once.
func (w *window) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	if aggfunc.IsPartial(b) {
		return w.mergePartials(b, out)
	}
	if err := operator.RefuseRetractions(b); err != nil {
		b.Release()
		return err
	}
	b, err := w.aggs.Bind(b, out)
	defer b.Release()
	if err != nil {
		return err
	}
	w.refired = nil
	if err := w.panes.begin(out); err != nil {
		return err
	}
	w.assign(b)
	if err := w.reportPartlyLate(b, nil, out); err != nil {
		return err
	}
	if err := w.update(b, out); err != nil {
		return err
	}
	if err := w.panes.end(w.targets, out); err != nil {
		return err
	}
	// Late firings happen once per batch rather than once per row.
	if err := w.refire(out); err != nil || len(w.late) == 0 {
		return err
	}
	b.Retain()
	return out.Late(batch.Select(b, slices.Clone(w.late)))
}

// AddReads implements operator.KeyReader. Rows that go to panes read their windows in FlushEarly.
func (w *window) AddReads(_ int, p *objstate.Prefetch) { p.AddWindows(w.state, w.lastEnd) }

// FlushEarly implements operator.EarlyFlusher.
func (w *window) FlushEarly(out operator.Collector) error { return w.panes.flush(out) }

// lastEnd returns the end of the last window that contains t, or t if there is none.
func (w *window) lastEnd(t base.Time) base.Time {
	if !calendar.InRange(int64(t)) {
		return t
	}
	return base.Time(w.bounds.LastEnd(int64(t)))
}

// Latest implements Closer.
func (w *window) Latest() base.Time { return w.latest }

// markRefired schedules a late firing for slots of a window.
func (w *window) markRefired(end base.Time, slots []uint32) {
	if w.refired == nil {
		w.refired = map[base.Time]map[uint32]bool{}
	}
	if w.refired[end] == nil {
		w.refired[end] = map[uint32]bool{}
	}
	for _, s := range slots {
		w.refired[end][s] = true
	}
}

// refire emits the scheduled late firings. A key that missed the on-time firing starts at 0.
func (w *window) refire(out operator.Collector) error {
	if len(w.refired) == 0 {
		return nil
	}
	for _, end := range slices.Sorted(maps.Keys(w.refired)) {
		t := w.state.At(end)
		slots := slices.Sorted(maps.Keys(w.refired[end]))
		for _, s := range slots {
			// The on-time firing writes no state, so a reloaded slot may not have counted it.
			if t.Stored(s) && t.Cols[w.firingCol].Ints[s] == 0 {
				w.countFiring(t, s)
			}
		}
		if err := w.emit(end, t, slots, out); err != nil {
			return err
		}
	}
	return w.results.flush(out)
}

func (w *window) countFiring(t *objstate.Table, slot uint32) {
	firing := &t.Cols[w.firingCol]
	firing.Ints[slot]++
	firing.Valid[slot] = true
}

// Watermark implements Operator. It fires the windows whose end the watermark has reached.
func (w *window) Watermark(watermark base.Time, out operator.Collector) error {
	err := w.panes.fire(watermark, out)
	if err != nil {
		return err
	}
	w.watermark = watermark
	err = w.state.Advance(watermark, func(end base.Time, t *objstate.Table, slots []uint32) error {
		return w.emit(end, t, slots, out)
	})
	if err != nil {
		return err
	}
	w.external.Expire(watermark)
	return w.results.flush(out)
}

// emit appends the results for slots to the output. It may overwrite slots.
func (w *window) emit(end base.Time, t *objstate.Table, slots []uint32, out operator.Collector) error {
	if w.top != nil {
		slots = w.top.keep(end, t.Cols, slots)
	}
	w.firings = w.firings[:0]
	if w.firingCol >= 0 {
		for _, s := range slots {
			w.firings = append(w.firings, t.Cols[w.firingCol].Ints[s])
			w.countFiring(t, s)
		}
	}
	w.external.Attach(t.Cols, slots, extentsIn(t, end))
	return w.results.addAll(t, windowBounds{w.startOf(end), end}, slots, w.firings, out)
}

// extentsIn returns the function that identifies the slots of the window with the given end.
func extentsIn(t *objstate.Table, end base.Time) func(slot uint32) aggfunc.Extent {
	return func(slot uint32) aggfunc.Extent {
		return aggfunc.Extent{Hash: t.Hash(slot), Key: t.Key(slot), First: end, Last: end}
	}
}

// startOf returns the start of the window with the given end.
func (w *window) startOf(end base.Time) base.Time {
	return base.Time(w.bounds.Start(int64(end)))
}
