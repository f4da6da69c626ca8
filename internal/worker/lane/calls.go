package lane

import (
	"time"

	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/udf"
)

// rowsInFlight returns the least udf.External.InFlight of a job, or 0 if it calls no such function.
// A barrier waits for all rows ahead of it, so sources then read that few rows at a time, and queues
// hold one batch.
func rowsInFlight(g *planner.Graph) (rows int) {
	for _, n := range g.Nodes {
		if f, _ := n.Spec.Impl.(*udf.External); f != nil && (rows == 0 || f.InFlight < rows) {
			rows = f.InFlight
		}
	}
	return rows
}

// replayPace keeps the steps of a backfill short if its rows may wait for slow calls. As in TCP's slow
// start, the range of hashes doubles for as long as steps are fast.
type replayPace struct {
	operator.Replayer
	span uint64 // of the next step
	rows int64  // see rowsInFlight; 0: steps are not limited
}

const (
	firstSpan = 1 << 10 // of 2^32
	fastStep  = 200 * time.Millisecond
)

// Replay implements operator.Replayer.
func (p *replayPace) Replay(lo, hi uint64, out operator.Collector) (uint64, error) {
	if p.rows > 0 {
		hi = min(hi, lo+p.span)
	}
	return p.Replayer.Replay(lo, hi, out)
}

// adapt takes the outcome of a step.
func (p *replayPace) adapt(rows int64, took time.Duration) {
	if took < fastStep || 2*rows < p.rows {
		p.span = min(2*p.span, 1<<32)
	} else if rows > p.rows {
		p.span = max(p.span/2, 1)
	}
}
