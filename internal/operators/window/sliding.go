package window

import (
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// slidingWindow adds up the panes of the window that fires. The next window adds one pane and subtracts
// another, however many it has. The sums are in the table of paneKeys.
type slidingWindow struct {
	aggs    *aggfunc.List
	panes   []int32  // by slot: the number of added panes that have the key
	present []uint32 // scratch of slots
}

// newSlidingWindow returns nil if some aggregate cannot be subtracted.
func newSlidingWindow(aggs *aggfunc.List) *slidingWindow {
	for _, a := range aggs.All {
		if _, ok := a.(aggfunc.Invertible); !ok {
			return nil
		}
	}
	return &slidingWindow{aggs: aggs}
}

// move makes the window that of the panes between two times.
func (s *slidingWindow) move(all []*pane, t *objstate.Table, start, end base.Time) {
	if n := t.Limit(); n > len(s.panes) {
		s.panes = operator.Resized(s.panes, n+n/2)
	}
	for _, x := range all {
		from := base.Time(x.from)
		switch in := from >= start && from < end; {
		case in && !x.slides:
			s.Add(x, t)
		case x.slides && !in:
			s.subtract(x, t)
		}
	}
}

func (s *slidingWindow) Add(x *pane, t *objstate.Table) {
	x.slides = true
	s.aggs.MergeAll(t.Cols, x.slots, x.t.Cols)
	for _, slot := range x.slots {
		s.panes[slot]++
	}
}

func (s *slidingWindow) subtract(x *pane, t *objstate.Table) {
	x.slides = false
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
