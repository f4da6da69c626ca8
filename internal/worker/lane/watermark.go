package lane

import (
	"slices"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/stateless"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/timers"
)

// Punctuated is a source of one split whose input has watermarks besides rows, such as a table of
// sabot test. Each watermark must have a position of its own.
type Punctuated interface {
	// WatermarkAt returns the watermark that ends at a position, or base.NoTime.
	WatermarkAt(connectors.Position) base.Time
}

func newSourcePeers(lanes int) *sourcePeers {
	unstarted := slices.Repeat([]timers.Source{timers.NewSource(true, base.NoTime)}, lanes)
	return &sourcePeers{moved: make([]chan struct{}, lanes), lanes: unstarted}
}

// highest returns the highest watermark that any lane has reached.
func (p *sourcePeers) highest() base.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	high := base.NoTime
	for _, lane := range p.lanes {
		high = max(high, lane.Highest())
	}
	return high
}

// watermarkOf publishes the lane's summary of a source and returns the source's watermark. The
// rules are in timers.Source, which checkpoint.SourceWatermark uses too.
func (l *sourceLane) watermarkOf(in *sourceInput) base.Time {
	own := l.summarize(in)
	in.peers.mu.Lock()
	defer in.peers.mu.Unlock()
	if in.peers.lanes[l.index] != own {
		in.peers.lanes[l.index], in.peers.moved[l.index] = own, l.peerMoved
		base.Signal(in.peers.moved...)
	}
	return own.Watermark(in.peers.lanes...)
}

// summarize returns the lane's summary of a source.
func (l *sourceLane) summarize(in *sourceInput) timers.Source {
	own := timers.NewSource(in.live, in.high)
	own.Version = l.found + 1
	if in.truncated {
		own.AddUnlisted(in.high)
	}
	for _, s := range l.splits {
		if s.in == in {
			own.Add(timers.Split{
				Watermark: s.watermark,
				Ended:     s.ended,
				Bounded:   s.split.Bounded && s.problem == "",
				Settled:   s.settled,
			})
		}
	}
	return own
}

// summaryAtBarrier returns the summary that the lane has just published for a source.
func (l *sourceLane) summaryAtBarrier(source string) timers.Source {
	if l.replaying() { // or the replayed rows could be late
		return timers.At(base.NoTime)
	}
	in := l.inputs[slices.IndexFunc(l.inputs, func(in *sourceInput) bool { return in.name == source })]
	in.peers.mu.Lock()
	defer in.peers.mu.Unlock()
	return in.peers.lanes[l.index]
}

// committedWatermark returns the watermark at which an operator that reads the given inputs of the
// lane's stage resumes. Operators of stage 0 have none.
func (l *lane) committedWatermark(inputs []uint32) base.Time {
	if len(inputs) == 0 {
		return base.NoTime
	}
	watermark := base.EndOfTime
	for _, i := range inputs {
		watermark = min(watermark, l.watermarks[i])
	}
	return watermark
}

// connectAssigners finds the lane's instances of the nodes that generate a source's watermarks.
func (l *sourceLane) connectAssigners(in *sourceInput, w plan.Watermarks) {
	in.idle, in.watermarks = w.Idle, w
	if w.Timed() && !w.Ordered {
		in.backlog = in.impl.Capabilities().Backlog
	}
	for _, spec := range w.Assigners {
		a := in.time
		if i := slices.IndexFunc(l.nodes, func(n *node) bool { return n.name == spec.Name }); i >= 0 {
			a = l.nodes[i].op.(*stateless.TimeOperator).Assigner
		}
		in.assigners = append(in.assigners, a)
	}
}
