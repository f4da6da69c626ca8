package jobview

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/endprobe"
)

// logReader hands over the results of a poller, so that a slow bucket never blocks a lane.
type logReader struct {
	poller  *poller
	inside  bool
	failure error

	events   chan event
	probes   *endprobe.Tracker // counts events
	caughtUp atomic.Bool
	// committed is when the producer committed the last changes that were read; nil during a copy.
	committed atomic.Pointer[time.Time]
	expires   atomic.Pointer[time.Time] // as in connectors.Lag; set before caughtUp
	outage    atomic.Pointer[connectors.Outage]
	wake      atomic.Pointer[func()]
	cancel    context.CancelFunc
	running   sync.WaitGroup
}

// event is the result of one Read.
type event struct {
	chunks []connectors.Chunk
	inside bool
	err    error
}

// OpenLog implements connectors.CaptureSource.
func (s Source) OpenLog(req connectors.LogRequest) (connectors.LogReader, error) {
	r, err := newLogReader(req)
	if err != nil {
		return nil, err
	}
	return r, nil
}

func newLogReader(req connectors.LogRequest) (r *logReader, err error) {
	r = &logReader{events: make(chan event, 1), probes: endprobe.New()}
	if r.poller, err = newPoller(req, r); err != nil {
		return nil, err
	}
	for _, t := range r.poller.tables {
		// The checkpoints differ if an edit of the job has brought back a table.
		r.inside = r.inside || t.at.Open || t.at.Whole != r.poller.tables[0].at.Whole
	}
	return r, nil
}

// Read implements connectors.LogReader.
func (r *logReader) Read(ctx context.Context) ([]connectors.Chunk, error) {
	if r.cancel == nil { // the values of the context include the job's bucket
		var polling context.Context
		polling, r.cancel = context.WithCancel(context.WithoutCancel(ctx))
		r.running.Go(func() { r.poller.run(polling) })
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	select {
	case e := <-r.events:
		r.probes.Taken()
		r.failure = e.err
		if e.err == nil {
			r.inside = e.inside
		}
		return e.chunks, e.err
	default:
		return make([]connectors.Chunk, len(r.poller.tables)), r.failure
	}
}

// send waits until there is room for an event, or the reader is closed.
func (r *logReader) send(ctx context.Context, e event) {
	r.caughtUp.Store(false)
	select {
	case r.events <- e:
		r.probes.Queued(1)
		r.notify()
	case <-ctx.Done():
	}
}

// InTransaction implements connectors.LogReader.
func (r *logReader) InTransaction() bool { return r.inside }

// Notify implements connectors.Notifier.
func (r *logReader) Notify(wake func()) { r.wake.Store(&wake) }

func (r *logReader) notify() {
	if wake := r.wake.Load(); wake != nil {
		(*wake)()
	}
}

// ProbeEnd implements connectors.EndProber.
func (r *logReader) ProbeEnd() { r.probes.ProbeEnd() }

// ReachedEnd implements connectors.EndProber.
func (r *logReader) ReachedEnd() bool { return r.probes.ReachedEnd() }

// Lag implements connectors.Lagger.
func (r *logReader) Lag() connectors.Lag {
	// In this order, because the poller sends its last event before it reports that it has caught
	// up.
	if r.caughtUp.Load() && len(r.events) == 0 {
		return connectors.Lag{Expires: *r.expires.Load()}
	}
	lag := connectors.Lag{Rows: -1, Bytes: -1, Behind: -1, Outage: r.outage.Load()}
	if committed := r.committed.Load(); committed != nil && lag.Outage == nil {
		lag.Behind = max(1, r.poller.env.Now().Sub(*committed)) // 0 would mean that nothing is left
	}
	return lag
}

// Close implements connectors.LogReader.
func (r *logReader) Close() error {
	if r.cancel != nil {
		r.cancel()
	}
	r.running.Wait()
	return nil
}

// Open implements connectors.Source. A preview reads the view that way.
func (s Source) Open(_ context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	t := connectors.CapturedTable{
		Name:      string(req.Split.ID),
		Source:    s,
		Schema:    req.Schema,
		Described: req.Described,
		Position:  req.Position,
	}
	tables := []connectors.CapturedTable{t}
	r, err := newLogReader(connectors.LogRequest{Env: req.Env, Tables: tables, MaxRows: req.MaxRows, Pace: req.Pace})
	if err != nil {
		return nil, err
	}
	return tableReader{r}, nil
}

// tableReader adapts a logReader of one table to connectors.Reader.
type tableReader struct{ *logReader }

// Read implements connectors.Reader.
func (r tableReader) Read(ctx context.Context) (connectors.Chunk, error) {
	chunks, err := r.logReader.Read(ctx)
	if err != nil {
		return connectors.Chunk{}, err
	}
	return chunks[0], nil
}
