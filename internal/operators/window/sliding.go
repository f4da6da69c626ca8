package window

import (
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// slidingWindow maintains the aggregates of the firing window by subtract-on-evict. Advancing adds
// one pane and subtracts one, regardless of the window size. The accumulators are in paneKeys.t.
type slidingWindow struct {
	aggs    *aggfunc.List
	panes   []int32  // number of included panes that contain each slot
	present []uint32 // scratch for slots
}

// newSlidingWindow returns nil unless all aggregates are invertible.
func newSlidingWindow(aggs *aggfunc.List) *slidingWindow {
	if !aggs.Invertible() {
		return nil
	}
	return &slidingWindow{aggs: aggs}
}

// move adds and subtracts panes until the window covers [start, end).
func (s *slidingWindow) move(all []*pane, t *objstate.Table, start, end base.Time) {
	if n := t.Limit(); n > len(s.panes) {
		s.panes = operator.Resized(s.panes, n+n/2)
	}
	for _, x := range all {
		from := base.Time(x.from)
		switch in := from >= start && from < end; {
		case in && !x.inSliding:
			s.add(x, t)
		case x.inSliding && !in:
			s.subtract(x, t)
		}
	}
}

func (s *slidingWindow) add(x *pane, t *objstate.Table) {
	x.inSliding = true
	s.aggs.MergeAll(t.Cols, x.slots, x.t.Cols)
	for _, slot := range x.slots {
		s.panes[slot]++
	}
}

func (s *slidingWindow) subtract(x *pane, t *objstate.Table) {
	x.inSliding = false
	s.aggs.SubtractAll(t.Cols, x.slots, x.t.Cols)
	for _, slot := range x.slots {
		s.panes[slot]--
	}
}

// slots returns the slots of the keys in the window. They are valid until the next call.
func (s *slidingWindow) slots() []uint32 {
	s.present = s.present[:0]
	for slot, n := range s.panes {
		if n > 0 {
			s.present = append(s.present, uint32(slot))
		}
	}
	return s.present
}
