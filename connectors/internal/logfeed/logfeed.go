// Package logfeed turns blocking reads of a database's change log into a connectors.LogReader.
//
// A lane must not wait for a server, so a Session runs on another goroutine and queues its chunks.
// If it fails, the reader starts another one, which continues from the last delivered positions.
package logfeed

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/endprobe"
	"github.com/sabot-stream/sabot/connectors/silence"
	"github.com/sabot-stream/sabot/internal/base/clock"
)

const (
	queueDepth = 4 // deliveries that may wait for the lane
	minBackoff = 100 * time.Millisecond
	maxBackoff = 10 * time.Second
)

var wall = clock.Real()

// Delivery is the result of one Read.
type Delivery struct {
	Chunks        []connectors.Chunk // one for each table; nil to update only the other fields
	InTransaction bool
	CaughtUp      bool      // the log had nothing more when its end was last looked up
	Since         time.Time // when the last transaction was committed
	// Answers is a probe whose end the log has reached with this delivery, or 0.
	Answers endprobe.ID
}

func (d Delivery) release() {
	for _, c := range d.Chunks {
		if c.Rows != nil {
			c.Rows.Release()
		}
	}
}

// Linger returns the least time between two deliveries whose chunks are not full. Each delivery has a
// position for every table, so this keeps the cost of idle tables at a constant share of a core.
func Linger(tables int) time.Duration {
	const perTable = 200 * time.Microsecond
	return min(time.Duration(tables)*perTable, time.Second)
}

// DeliverFunc queues a delivery, and takes over its rows. It blocks under backpressure.
type DeliverFunc func(context.Context, Delivery) error

// Session reads from the last delivered positions on, and returns only with an error. The policy of
// connectors.Retries decides whether it is called again. While the server answers, it must deliver
// about once a second, even if nothing has changed, and look up the end of the log at once for each probe.
type Session func(context.Context, DeliverFunc, *endprobe.Tracker) error

// Reader implements connectors.LogReader, connectors.Notifier, connectors.Lagger and
// connectors.EndProber.
type Reader struct {
	session       Session
	tables        int
	log           *slog.Logger
	wake          func()
	stop          context.CancelFunc // nil until the first Read
	inTransaction bool

	out     chan Delivery // closed when the last session has ended with err
	err     error
	probes  *endprobe.Tracker // counts deliveries
	retries connectors.Retries
	last    atomic.Pointer[Delivery]  // that Read has taken, without its chunks
	expires atomic.Pointer[time.Time] // as in connectors.Lag; nil under backpressure
	outage  atomic.Pointer[connectors.Outage]
}

// NewReader returns a reader whose first session starts at the first Read. InTransaction describes
// the initial positions.
func NewReader(req connectors.LogRequest, inTransaction bool, session Session) *Reader {
	return &Reader{
		session:       session,
		tables:        len(req.Tables),
		log:           cmp.Or(req.Log, slog.New(slog.DiscardHandler)),
		wake:          func() {},
		inTransaction: inTransaction,
		out:           make(chan Delivery, queueDepth),
		probes:        endprobe.New(),
	}
}

// Read implements connectors.LogReader.
func (r *Reader) Read(ctx context.Context) ([]connectors.Chunk, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if r.stop == nil {
		ctx, r.stop = context.WithCancel(context.WithoutCancel(ctx))
		go r.run(ctx)
	}
	for {
		select {
		case d, ok := <-r.out:
			if !ok {
				return nil, r.err
			}
			r.probes.Taken()
			r.inTransaction = d.InTransaction
			r.last.Store(&Delivery{CaughtUp: d.CaughtUp, Since: d.Since})
			if d.Chunks != nil {
				return d.Chunks, nil
			}
		default:
			return make([]connectors.Chunk, r.tables), nil
		}
	}
}

// run starts sessions, with exponential backoff, until ctx ends or the retry policy gives up.
func (r *Reader) run(ctx context.Context) {
	defer r.wake()
	defer close(r.out)
	for backoff := minBackoff; r.err == nil; {
		err := r.session(ctx, r.deliver, r.probes)
		if r.err = cmp.Or(ctx.Err(), r.retries.GiveUp(wall.Now(), err)); r.err != nil {
			return
		}
		since := wall.Now()
		if previous := r.outage.Load(); previous != nil {
			since, backoff = previous.Since, min(2*backoff, maxBackoff)
		} else {
			backoff = minBackoff
		}
		r.outage.Store(&connectors.Outage{Since: since, Err: err})
		r.log.Warn("reading the change log failed; retrying", "wait", backoff, "error", err)
		r.err = wall.Sleep(ctx, backoff)
	}
}

func (r *Reader) deliver(ctx context.Context, d Delivery) error {
	// A session that delivers only positions may still fail at the same place each time.
	progress := d.CaughtUp
	for _, c := range d.Chunks {
		progress = progress || c.Rows != nil
	}
	if progress {
		r.retries.Reset()
		r.outage.Store(nil)
	}
	expires := new(silence.Overdue(ctx, 0))
	if len(r.out) == cap(r.out) { // nobody listens to the server until the lane reads again
		expires = nil
	}
	r.expires.Store(expires)
	select {
	case r.out <- d:
		r.probes.Queued(1)
		r.probes.Answer(d.Answers)
		r.expires.Store(new(silence.Overdue(ctx, 0)))
		r.wake()
		return nil
	case <-ctx.Done():
		d.release()
		return ctx.Err()
	}
}

// InTransaction implements connectors.LogReader.
func (r *Reader) InTransaction() bool { return r.inTransaction }

// Notify implements connectors.Notifier.
func (r *Reader) Notify(wake func()) { r.wake = wake }

// ProbeEnd implements connectors.EndProber.
func (r *Reader) ProbeEnd() { r.probes.ProbeEnd() }

// ReachedEnd implements connectors.EndProber.
func (r *Reader) ReachedEnd() bool { return r.probes.ReachedEnd() }

// Lag implements connectors.Lagger.
func (r *Reader) Lag() connectors.Lag {
	last, outage := r.last.Load(), r.outage.Load()
	expires := r.expires.Load()
	switch {
	case last == nil, outage != nil, last.CaughtUp && expires == nil:
		return connectors.Lag{Rows: -1, Bytes: -1, Behind: -1, Outage: outage}
	case last.CaughtUp:
		return connectors.Lag{Expires: *expires}
	}
	return connectors.Lag{Rows: -1, Bytes: -1, Behind: max(1, wall.Now().Sub(last.Since))}
}

// Close implements connectors.LogReader.
func (r *Reader) Close() error {
	if r.stop != nil {
		r.stop()
		for d := range r.out {
			d.release()
		}
	}
	return nil
}

// TableReader is the connectors.Reader of a Reader that has a single table.
type TableReader struct {
	*Reader
	Copying  func(connectors.Position) bool // as in connectors.Capture
	Position connectors.Position            // after the rows so far
}

// ReachedEnd implements connectors.EndProber. The input of a Reader includes the table's copy.
func (r *TableReader) ReachedEnd() bool { return r.Reader.ReachedEnd() && !r.Copying(r.Position) }

// Read implements connectors.Reader.
func (r *TableReader) Read(ctx context.Context) (connectors.Chunk, error) {
	chunks, err := r.Reader.Read(ctx)
	if err != nil {
		return connectors.Chunk{}, err
	}
	r.Position = cmp.Or(chunks[0].After, r.Position)
	return chunks[0], nil
}
