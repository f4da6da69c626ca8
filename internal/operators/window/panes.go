package window

import (
	"math"
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// panes adds up rows that belong to several windows. A pane is an interval between two multiples of the slide,
// and belongs to as many windows as its rows do. A row is added to its pane, and the pane to each of its windows
// when that window fires.
//
// Panes are not part of the state: a barrier adds them to all their windows.
type panes struct {
	w     *window
	able  bool // the order in which rows are added does not matter
	begun bool
	wait  bool      // rows of the current batch may wait in panes
	exact base.Time // windows up to this end may have large sums, to which rows are added directly
	all   []*pane
	spare []*pane
	// sliding adds up panes for windows that have no other rows; nil: the aggregates do not allow it.
	sliding *slidingWindow
	keys    paneKeys
	sel     operator.Selection
	slots   []uint32
	budget  func() int64 // most rows that settle may add to the state at once
}

// maxPaneAdditions is the number of additions that a barrier may need. Panes are added to their windows before
// they need more, to bound the time for which the barrier stops the lane: this many take about 20 ms.
const maxPaneAdditions = 1 << 18

// maxPaneRows limits the memory of pane.row, to 16 MB.
const maxPaneRows = 4 << 20

func newPanes(w *window, store *objstate.Store) *panes {
	p := &panes{w: w, able: w.slide > 1 && w.slide < w.size, exact: base.NoTime, budget: store.RowBudget}
	for _, a := range w.aggs.All {
		_, ok := a.(aggfunc.Commutative)
		p.able = p.able && ok
	}
	if p.able {
		p.sliding = newSlidingWindow(w.aggs)
		p.keys.t = objstate.NewTable(w.aggs.Schema)
	}
	return p
}

// begin is called with each batch, to which the aggregates are bound. If sums of its values might overflow, the
// rows are added to the windows themselves, and so are later rows as long as one of these windows is open.
func (p *panes) begin() {
	if !p.able {
		return
	}
	p.beginSums()
	p.wait = !slices.ContainsFunc(p.w.aggs.All, func(a aggfunc.Aggregate) bool { return !a.(aggfunc.Commutative).Small() })
	if !p.wait {
		p.settle()
	}
}

// beginSums is begin for a batch of sums, which consist of small values.
func (p *panes) beginSums() {
	if p.wait = p.able; !p.able || p.begun {
		return
	}
	p.begun = true
	if slices.ContainsFunc(p.w.aggs.Checked, func(a aggfunc.Checked) bool { return a != nil }) {
		p.exact = p.w.state.StoredUntil()
	}
}

// of returns the pane of the rows from a time on, or nil if they belong into their windows directly.
func (p *panes) of(from int64) *pane {
	first := base.Time(from + p.w.slide) // the end of the first window
	if !p.wait || first <= p.w.low || first <= p.w.closed || first <= p.exact {
		return nil
	}
	for _, x := range p.all {
		if x.from == from {
			return x
		}
	}
	x := &pane{}
	if n := len(p.spare); n > 0 {
		x, p.spare = p.spare[n-1], p.spare[:n-1]
	} else {
		x.t = objstate.NewTable(p.w.aggs.Schema)
	}
	x.from, x.merged = from, base.NoTime
	p.all = append(p.all, x)
	return x
}

// end is called when the batch has been added.
func (p *panes) end(targets []target) {
	keys := 0
	for _, x := range p.all {
		keys += len(x.slots)
	}
	if len(p.all) > maxPanes || int64(keys)*(p.w.size/p.w.slide) > min(maxPaneAdditions, p.budget()) ||
		p.able && len(p.all)*p.keys.t.Limit() > maxPaneRows {
		p.settle()
	}
	if p.able && !p.wait {
		for i := range targets {
			p.exact = max(p.exact, targets[i].end)
		}
	}
}

// settle adds all panes to the windows that have not fired, and drops them.
func (p *panes) settle() {
	for _, x := range p.all {
		for end := p.next(x); end <= p.w.lastEnd(x.from); end = p.next(x) {
			p.Merge(x, base.Time(end))
		}
	}
	p.drop()
}

// next returns the end of the first window that does not have a pane yet. It may be after the pane's last one.
func (p *panes) next(x *pane) int64 {
	if x.merged == base.NoTime {
		return x.from + p.w.slide
	}
	return int64(x.merged) + p.w.slide
}

// fire adds the panes to the windows whose ends a watermark reaches. It emits a window that consists of panes
// alone. The state emits the others.
func (p *panes) fire(low base.Time, out operator.Collector) error {
	for {
		first := int64(math.MaxInt64)
		for _, x := range p.all {
			if end := p.next(x); end <= p.w.lastEnd(x.from) {
				first = min(first, end)
			}
		}
		end := base.Time(first)
		if first == math.MaxInt64 || end > low {
			break
		}
		alone := p.sliding != nil && p.w.cfg.Spec.Lateness == 0 && !p.w.state.Has(end)
		if alone {
			if err := p.Emit(end, out); err != nil {
				return err
			}
		}
		for _, x := range p.all {
			if p.next(x) != first || first > p.w.lastEnd(x.from) {
				continue
			}
			if x.merged = end; !alone {
				p.Merge(x, end)
			}
		}
	}
	p.drop()
	return nil
}

// Emit emits a window that consists of panes alone.
func (p *panes) Emit(end base.Time, out operator.Collector) error {
	p.sliding.move(p.all, p.keys.t, p.w.startOf(end), end)
	return p.w.Emit(end, p.keys.t, p.sliding.slots(), out)
}

// drop drops the panes that all their windows have.
func (p *panes) drop() {
	p.all = slices.DeleteFunc(p.all, func(x *pane) bool {
		if p.next(x) <= p.w.lastEnd(x.from) {
			return false
		}
		if x.slides {
			p.sliding.subtract(x, p.keys.t)
		}
		p.keys.release(x)
		x.hashes, x.keys.Offsets, x.keys.Bytes = x.hashes[:0], x.keys.Offsets[:0], x.keys.Bytes[:0]
		p.spare = append(p.spare, x)
		return true
	})
}

// Merge adds a pane to the window with an end.
func (p *panes) Merge(x *pane, end base.Time) {
	x.merged = end
	if len(x.hashes) == 0 {
		for _, slot := range x.slots {
			x.hashes, x.keys = p.keys.t.AppendKey(slot, x.hashes, x.keys)
		}
	}
	t := p.w.state.At(end)
	p.slots = t.Slots(x.hashes, x.keys, p.sel.First(len(x.hashes)), p.slots)
	p.w.aggs.MergeAll(t.Cols, p.slots, x.t.Cols)
	t.Touch(p.slots...)
}
