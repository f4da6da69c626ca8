package window

import (
	"maps"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/plan"
)

// Config describes a windowed aggregation in one lane.
type Config struct {
	Name      string
	Spec      plan.WindowSpec
	In, Out   *arrow.Schema
	KeyFields []arrow.Field
	Timed     bool // the rows have an event time, which all windows need but those of processing time
	Limit     *operator.Limit
}

// window aggregates rows by key in windows of event time. Each open window has its own table.
type window struct {
	cfg     Config
	size    int64
	slide   int64
	aggs    *aggfunc.List
	paneCol int // column that counts how often a key's result was emitted; -1 without lateness
	state   *objstate.Windows
	low     base.Time // watermark
	closed  base.Time // windows that end at this time or earlier were closed by the end of earlier input
	latest  base.Time // see Closer
	results *windowResults
	best    *windowBest // nil: all results are needed
	numbers []int64     // scratch of emit: the panes of the results

	windowBatch
	panes   *panes
	refired map[base.Time]map[uint32]bool // by window and slot: results that late rows of the batch have changed
}

// paneColumn is a column of state that counts results. It is null in segments that were written
// before the window had a lateness.
var paneColumn = arrow.Field{Name: "pane", Type: types.Int64, Nullable: true}

// New returns a windowed aggregation. Windows are [start, end), aligned to the epoch. A
// window fires when the watermark reaches its end. With lateness, it stays open until the watermark
// reaches end + lateness, and each batch that changes a result until then emits it again. A row is
// late if all of its windows are closed. A row with which a sum would overflow goes to the dead
// letters and counts in no window.
func New(cfg Config, lane operator.Lane) (operator.Operator, error) {
	aggs, err := aggfunc.NewList(cfg.Spec.Aggs, cfg.In, aggfunc.InWindows)
	if err != nil {
		return nil, err
	}
	w := &window{
		cfg:     cfg,
		size:    cfg.Spec.Size.Microseconds(),
		slide:   cfg.Spec.Slide.Microseconds(),
		aggs:    aggs,
		paneCol: -1,
		low:     lane.Store.Watermark(),
		closed:  base.NoTime,
		latest:  base.NoTime,
	}
	if lane.Closed != nil {
		w.closed = base.Time(w.cell(int64(*lane.Closed)) + w.size)
		if cfg.Spec.Kind == plan.CumulatingWindow {
			w.closed = base.Time(w.start(int64(*lane.Closed)) + w.size)
		}
	}
	schema := slices.Clone(aggs.Schema)
	if cfg.Spec.Lateness > 0 {
		w.paneCol = len(schema)
		schema = append(schema, paneColumn)
	}
	aggs.Store = lane.Store
	if w.results, err = newWindowResults(cfg, aggs); err != nil {
		return nil, err
	}
	if cfg.Limit != nil {
		w.best = newWindowBest(cfg.Limit, aggs)
	}
	w.state = lane.Store.Windows(objstate.Spec{Name: cfg.Name, Schema: schema}, base.Time(w.slide),
		base.Time(cfg.Spec.Lateness.Microseconds()))
	if w.panes = newPanes(w, lane.Store); w.panes.able {
		lane.Store.BeforeFreeze(func() { w.panes.settle() })
	}
	return w, nil
}

// TakesDictionaries implements TakesDictionaries.
func (w *window) TakesDictionaries(int) (takes, passes bool) {
	return w.aggs.TakesDictionaries(), false
}

// Batch implements Operator. Each window's table is updated once.
func (w *window) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	if aggfunc.IsPartial(b) {
		return w.Merge(b, out)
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
	w.panes.begin()
	w.divide(b)
	w.countPartlyLate(nil, out)
	if err := w.Add(b, out); err != nil {
		return err
	}
	w.panes.end(w.targets)
	// Late rows may have changed windows that have fired. They fire again once per batch, not once
	// per row.
	if err := w.refire(out); err != nil || len(w.late) == 0 {
		return err
	}
	b.Retain()
	return out.Late(batch.Select(b, slices.Clone(w.late)))
}

// cell returns the latest multiple of the slide that is not after t.
func (w *window) cell(t int64) int64 {
	m := t % w.slide
	if m < 0 {
		m += w.slide
	}
	return t - m
}

// start returns the start of the cumulating windows that contain t.
func (w *window) start(t int64) int64 { return t - (t%w.size+w.size)%w.size }

// Latest implements Closer.
func (w *window) Latest() base.Time { return w.latest }

// markRefired records that results of a window that has already fired have changed.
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

// refire emits the results that late rows have changed, each with its next pane number. A key that
// had no row when its window fired begins with pane 0.
func (w *window) refire(out operator.Collector) error {
	if len(w.refired) == 0 {
		return nil
	}
	for _, end := range slices.Sorted(maps.Keys(w.refired)) {
		t := w.state.At(end)
		slots := slices.Sorted(maps.Keys(w.refired[end]))
		for _, s := range slots {
			// Firing a window writes nothing, so a result that was emitted once may have been read
			// back with pane 0.
			if t.Stored(s) && t.Cols[w.paneCol].Ints[s] == 0 {
				w.nextPane(t, s)
			}
		}
		if err := w.Emit(end, t, slots, out); err != nil {
			return err
		}
	}
	return w.results.flush(out)
}

// nextPane counts how often a result has been emitted.
func (w *window) nextPane(t *objstate.Table, slot uint32) {
	pane := &t.Cols[w.paneCol]
	pane.Ints[slot]++
	pane.Valid[slot] = true
}

// Watermark implements Operator. It fires the windows whose end low has reached.
func (w *window) Watermark(low base.Time, out operator.Collector) error {
	err := w.panes.fire(low, out)
	if err != nil {
		return err
	}
	w.low = low
	err = w.state.Advance(low, func(end base.Time, t *objstate.Table, slots []uint32) error {
		return w.Emit(end, t, slots, out)
	})
	if err != nil {
		return err
	}
	return w.results.flush(out)
}

// Emit appends the results of slots to the output, if the job needs them. It changes slots.
func (w *window) Emit(end base.Time, t *objstate.Table, slots []uint32, out operator.Collector) error {
	if w.best != nil {
		slots = w.best.keep(end, t.Cols, slots)
	}
	w.numbers = w.numbers[:0]
	if w.paneCol >= 0 {
		for _, s := range slots {
			w.numbers = append(w.numbers, t.Cols[w.paneCol].Ints[s])
			w.nextPane(t, s)
		}
	}
	return w.results.addAll(t, windowBounds{w.startOf(end), end}, slots, w.numbers, out)
}

// startOf returns the start of the window with an end.
func (w *window) startOf(end base.Time) base.Time {
	if w.cfg.Spec.Kind == plan.CumulatingWindow {
		return base.Time(w.start(int64(end - 1)))
	}
	return end - base.Time(w.size)
}
