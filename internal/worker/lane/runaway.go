package lane

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/worker/exchange"
)

// maxClientTime is how long the operators of client views may keep one lane from a barrier.
const maxClientTime = time.Minute

// Watchdog finds a client view that holds up the results of the script, as a large cross join does.
// It is not safe for concurrent use.
type Watchdog struct {
	set       *Set
	forScript map[string]bool // the operators that a result of the script needs

	snapshot exchange.Snapshot       // the open one
	before   map[*atomic.Int64]int64 // the times of the operators when Check first saw it; nil: none
}

// NewWatchdog returns nil unless the plan has results of both the script and clients.
func NewWatchdog(s *Set, p *plan.Plan) *Watchdog {
	isFromClient := p.Script.ClientViews()
	if len(isFromClient) == 0 {
		return nil
	}
	w := &Watchdog{set: s, forScript: map[string]bool{}}
	for _, n := range p.Nodes {
		result := n
		if n.Index != nil {
			_, result = p.IndexInputs(n)
		}
		if result.IsResult() && (result.View == nil || !isFromClient[result.View.Name]) {
			p.WalkUpstream(n, func(x *plan.Node) bool {
				isNew := !w.forScript[x.Name]
				w.forScript[x.Name] = true
				return isNew
			})
		}
	}
	if len(w.forScript) == 0 {
		return nil
	}
	return w
}

// Check returns an error of the busiest operator if client views have exceeded maxClientTime.
// isAligning means that the lanes have yet to pass the latest barrier, and that the bucket responds.
// The time of an operator includes its reads of state.
func (w *Watchdog) Check(isAligning bool) error {
	if n, _ := w.set.snapshots.latest(); n != w.snapshot || !isAligning {
		w.snapshot, w.before = n, nil
	}
	if !isAligning {
		return nil
	}
	if w.before == nil {
		w.before = map[*atomic.Int64]int64{}
		for _, l := range w.set.lanes {
			for _, o := range l.times {
				w.before[o.nanos] = o.nanos.Load()
			}
		}
	}
	for _, l := range w.set.lanes {
		if busiest, total := w.clientTime(l); total >= maxClientTime {
			return InOperator(busiest, base.WithKind(base.Invalid, fmt.Errorf("operator %q has held up the results of "+
				"the script for %s: simplify the query, or create the view in a job without other results", busiest,
				maxClientTime)))
		}
	}
	return nil
}

// clientTime returns how long the operators of client views have run in a lane since w.before.
func (w *Watchdog) clientTime(l *lane) (busiest string, total time.Duration) {
	var longest time.Duration
	for _, o := range l.times {
		if w.forScript[o.name] {
			continue
		}
		spent := time.Duration(o.nanos.Load() - w.before[o.nanos])
		total += spent
		if spent > longest {
			busiest, longest = o.name, spent
		}
	}
	return busiest, total
}
