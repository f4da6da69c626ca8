package window

import (
	"math"
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
)

// panes buffers partial aggregates for overlapping windows. A row updates only its pane, which is
// merged into each window when that window fires. Panes are not stored, so they are flushed into
// their windows before every snapshot.
//
// Storing panes would write less if windows overlap many times, but lateness, state views and
// edits would then have to know about them.
type panes struct {
	w           *window
	enabled     bool // windows overlap and all aggregates are commutative
	begun       bool
	buffering   bool      // the current batch may use panes
	directUntil base.Time // windows up to this end may be close to overflow, and bypass panes
	all         []*pane
	free        []*pane
	// sliding computes windows that have no rows in state. It is nil unless all aggregates are
	// invertible.
	sliding *slidingWindow
	keys    paneKeys
	sel     operator.Selection
	slots   []uint32
	budget  func() int64 // maximum number of rows that one flush may add to state
}

// maxPaneMerges bounds the work that is deferred to a barrier, and therefore the checkpoint stall.
// This many accumulator merges take about 20 ms.
const maxPaneMerges = 1 << 18

// maxPaneRows limits the total size of pane.row to 16 MB.
const maxPaneRows = 4 << 20

// canSlice reports whether windows overlap, and their aggregates allow rows to be combined in any
// order.
func canSlice(w plan.WindowSpec, aggs *aggfunc.List) bool {
	size, slide := w.Lengths()
	return slide.Nominal() > 1 && slide != size && aggs.Commutative()
}

func newPanes(w *window, store *objstate.Store) *panes {
	p := &panes{w: w, directUntil: base.NoTime, budget: store.RowBudget}
	p.enabled = !w.cfg.Unsliced && canSlice(w.cfg.Spec, w.aggs)
	if p.enabled {
		p.sliding = newSlidingWindow(w.aggs)
		p.keys.t = objstate.NewTable(w.aggs.Schema)
	}
	return p
}

// begin decides whether the bound batch may use panes. An overflow must be traced to a single row,
// so a batch with large values updates its windows directly. So do later batches, until these
// windows have closed.
func (p *panes) begin(out operator.Collector) error {
	if !p.enabled {
		return nil
	}
	p.beginPartials()
	if p.buffering = p.w.aggs.SmallValues(); p.buffering {
		return nil
	}
	return p.flush(out)
}

// beginPartials is like begin for partial aggregates, which are always built from small values.
func (p *panes) beginPartials() {
	p.buffering = p.enabled
	if !p.enabled || p.begun {
		return
	}
	p.begun = true
	// Nothing is known about the magnitude of sums restored from a checkpoint.
	if p.w.aggs.CanOverflow() {
		p.directUntil = p.w.state.StoredUntil()
	}
}

// paneAt returns the pane of the slice [from, to), or nil if the slice's rows must update
// their windows directly.
func (p *panes) paneAt(from, to int64) *pane {
	first := base.Time(to) // the end of the first window
	if !p.buffering || first <= p.w.watermark || first <= p.w.closed || first <= p.directUntil {
		return nil
	}
	for _, x := range p.all {
		if x.from == from {
			return x
		}
	}
	x := &pane{}
	if n := len(p.free); n > 0 {
		x, p.free = p.free[n-1], p.free[:n-1]
	} else {
		x.t = objstate.NewTable(p.w.aggs.Schema)
	}
	x.from, x.next, x.last = from, to, p.w.bounds.LastEnd(from)
	p.all = append(p.all, x)
	return x
}

// end finishes a batch. It flushes the panes if they exceed a memory or work limit.
func (p *panes) end(targets []target, out operator.Collector) error {
	keys := 0
	for _, x := range p.all {
		keys += len(x.slots)
	}
	tooManyMerges := int64(keys)*p.w.bounds.Overlap() > min(maxPaneMerges, p.budget())
	tooManyRows := p.enabled && len(p.all)*p.keys.t.Limit() > maxPaneRows
	if len(p.all) > maxPanes || tooManyMerges || tooManyRows {
		if err := p.flush(out); err != nil {
			return err
		}
	}
	if p.enabled && !p.buffering {
		for i := range targets {
			p.directUntil = max(p.directUntil, targets[i].end)
		}
	}
	return nil
}

// flush merges every pane into its remaining windows and drops it. out gets the withdrawn results.
func (p *panes) flush(out operator.Collector) error {
	for _, x := range p.all {
		for ; x.next <= x.last; x.next = p.w.bounds.Next(x.next) {
			if err := p.merge(x, base.Time(x.next), out); err != nil {
				return err
			}
		}
	}
	p.drop()
	return nil
}

// fire handles the windows that the watermark has reached, in order. A window with no rows in state
// is emitted directly from the sliding window. For any other window, fire only merges the panes
// into state, and the caller emits it.
func (p *panes) fire(watermark base.Time, out operator.Collector) error {
	for {
		first := int64(math.MaxInt64)
		for _, x := range p.all {
			if x.next <= x.last {
				first = min(first, x.next)
			}
		}
		end := base.Time(first)
		if first == math.MaxInt64 || end > watermark {
			break
		}
		onlyPanes := p.sliding != nil && p.w.cfg.Spec.Lateness == 0 && !p.w.state.Has(end)
		if onlyPanes {
			if err := p.emit(end, out); err != nil {
				return err
			}
		}
		following := p.w.bounds.Next(first)
		for _, x := range p.all {
			if x.next != first || first > x.last {
				continue
			}
			x.next = following
			if onlyPanes {
				continue
			}
			if err := p.merge(x, end, out); err != nil {
				return err
			}
		}
	}
	p.drop()
	return nil
}

// emit emits a window whose rows are all in panes.
func (p *panes) emit(end base.Time, out operator.Collector) error {
	p.sliding.move(p.all, p.keys.t, p.w.startOf(end), end)
	return p.w.emit(end, p.keys.t, p.sliding.slots(), out)
}

// drop recycles the panes that have no window left.
func (p *panes) drop() {
	p.all = slices.DeleteFunc(p.all, func(x *pane) bool {
		if x.next <= x.last {
			return false
		}
		if x.inSliding {
			p.sliding.subtract(x, p.keys.t)
		}
		p.keys.release(x)
		x.hashes, x.keys.Offsets, x.keys.Bytes = x.hashes[:0], x.keys.Offsets[:0], x.keys.Bytes[:0]
		p.free = append(p.free, x)
		return true
	})
}

// merge merges x into the state of the window with the given end.
func (p *panes) merge(x *pane, end base.Time, out operator.Collector) error {
	if len(x.hashes) == 0 {
		for _, slot := range x.slots {
			x.hashes, x.keys = p.keys.t.AppendKey(slot, x.hashes, x.keys)
		}
	}
	t := p.w.state.At(end)
	p.slots = t.Slots(x.hashes, x.keys, p.sel.First(len(x.hashes)), p.slots)
	if err := p.w.withdraw(end, t, p.slots, out); err != nil {
		return err
	}
	p.w.aggs.MergeAll(t.Cols, p.slots, x.t.Cols)
	t.Touch(p.slots...)
	p.w.noteChanged(end, p.slots)
	return nil
}
