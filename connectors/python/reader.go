package python

import (
	"context"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
)

// reader hands the chunks of its fetcher to the engine. The fetcher is at most one chunk ahead.
type reader struct {
	changed chan struct{} // tells the fetcher to look at the fields below
	cancel  func()        // stops the fetcher at once
	done    chan struct{} // closed when the fetcher has stopped

	mu      sync.Mutex
	wake    func()   // nil before Notify
	ahead   *fetched // nil if there is none
	failure error    // follows ahead; io.EOF at the end of the split
	closing bool

	steps    int  // of the method read that have begun
	taken    int  // the step whose chunk Read has returned last
	caughtUp bool // the last step has yielded no rows
	returned bool // the method has returned, but the split stays open for its last acknowledgment
	outage   *connectors.Outage
	probe    probe

	acknowledges            bool
	committed, acknowledged connectors.Position
}

// fetched is the result of one step of the method read.
type fetched struct {
	connectors.Chunk
	step    int
	isEmpty bool
}

// probe is reached when enough steps that began after it have yielded no rows, or at the position that
// the method end_position has returned since. Only that position distinguishes a busy input from a backlog.
type probe struct {
	number         int
	after, missing int
	isFetched      bool // the fetcher has reached that position, with the step last
	last           int
}

// needsSteps reports whether the fetcher has yet to reach the end.
func (p probe) needsSteps() bool { return p.missing > 0 && !p.isFetched }

// ackGrace is how long Close waits for the last acknowledgment, which must follow any step in progress.
const ackGrace = 5 * time.Second

func startReader(ctx context.Context, s source, req connectors.OpenRequest, c *child, d decoder) *reader {
	r := &reader{changed: make(chan struct{}, 1), done: make(chan struct{})}
	r.acknowledges = s.has("committed") && !connectors.IsDryRun(ctx)
	ctx, r.cancel = context.WithCancel(context.WithoutCancel(ctx))
	f := newFetcher(r, s, req, c, d)
	go func() {
		defer close(r.done)
		err := f.run(ctx)
		r.announce(func() { r.failure = err })
	}()
	return r
}

// announce applies a change that the engine must notice.
func (r *reader) announce(change func()) {
	r.mu.Lock()
	change()
	wake := r.wake
	r.mu.Unlock()
	if wake != nil {
		wake()
	}
}

// Read implements connectors.Reader.
func (r *reader) Read(ctx context.Context) (connectors.Chunk, error) {
	if err := ctx.Err(); err != nil {
		return connectors.Chunk{}, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	next := r.ahead
	if next == nil {
		return connectors.Chunk{}, r.failure
	}
	r.ahead, r.taken = nil, next.step
	if next.isEmpty && next.step > r.probe.after && r.probe.missing > 0 {
		r.probe.missing--
	}
	base.Signal(r.changed)
	return next.Chunk, nil
}

// Notify implements connectors.Notifier.
func (r *reader) Notify(wake func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.wake = wake
}

// ProbeEnd implements connectors.EndProber.
func (r *reader) ProbeEnd() {
	r.mu.Lock()
	defer r.mu.Unlock()
	// A handler may yield the rows of a query, and then no rows because that was all. If the probe falls
	// between the two, the first empty yield describes the past.
	r.probe = probe{number: r.probe.number + 1, after: r.steps, missing: 2}
	if r.steps == 0 {
		r.probe.missing = 1
	}
	base.Signal(r.changed)
}

// ReachedEnd implements connectors.EndProber.
func (r *reader) ReachedEnd() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.probe.missing == 0 || r.returned || (r.probe.isFetched && r.taken >= r.probe.last)
}

// Lag implements connectors.Lagger. It needs no expiry, because each step has a timeout.
func (r *reader) Lag() connectors.Lag {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.caughtUp && r.outage == nil {
		return connectors.Lag{}
	}
	return connectors.Lag{Rows: -1, Bytes: -1, Behind: -1, Outage: r.outage}
}

// Committed implements connectors.CommitListener.
func (r *reader) Committed(position connectors.Position) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.acknowledges && position != "" {
		r.committed = position
		base.Signal(r.changed)
	}
}

// Close implements connectors.Reader. A short run commits just before it ends. Without the last
// acknowledgment, each run would receive the messages of the previous one again.
func (r *reader) Close() error {
	r.mu.Lock()
	r.closing = true
	owesAck := r.committed != r.acknowledged && r.outage == nil
	r.mu.Unlock()
	base.Signal(r.changed)
	if owesAck {
		grace := clock.Real().NewTimer(ackGrace)
		defer grace.Stop()
		select {
		case <-r.done:
		case <-grace.C:
		}
	}
	r.cancel()
	<-r.done

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ahead != nil && r.ahead.Rows != nil {
		r.ahead.Rows.Release()
	}
	r.ahead = nil
	return nil
}
