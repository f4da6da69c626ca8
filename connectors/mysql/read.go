package mysql

import (
	"context"
	"errors"
	"time"

	protocol "github.com/go-mysql-org/go-mysql/mysql"

	"github.com/sabot-stream/sabot/connectors/internal/ledger"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/column"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
	"github.com/sabot-stream/sabot/internal/base"
)

// A read runs queries in one snapshot, on a connection and a goroutine of its own. It first reports the place of
// its snapshot in the log, and waits for the feed to accept that.

const (
	defaultCopyConnections = 4
	// snapshotPatience is how long a snapshot waits for a feed that is under backpressure. An open snapshot
	// keeps the server from purging old versions of rows.
	snapshotPatience = 5 * time.Second
	// These bound feed.stallLimit.
	minStallLimit = 10 * time.Minute
	maxStallLimit = 24 * time.Hour
	// cellBytes is the size of a cell without its text.
	cellBytes = 32
)

// stallLimit returns how long the server waits for a feed under backpressure. Meanwhile, it can purge neither the
// binlog nor the row versions that a scan needs. If the server then drops either connection, the scan starts over.
// With a fixed limit, a slow consumer would never get to its end, so each restart quadruples the limit.
func (f *feed) stallLimit() time.Duration {
	restarts := 0
	for _, t := range f.tables {
		restarts = max(restarts, t.at.Restarts)
	}
	return min(minStallLimit<<(2*min(restarts, 4)), maxStallLimit)
}

// errDiscarded ends a read whose snapshot the feed has not accepted.
var errDiscarded = errors.New("the snapshot was discarded")

// links is a pool of connections for reads. Only the feed's goroutine uses it.
type links struct {
	limit, busy int
	idle        []*server.Reader
	lookout     *server.Lookout
}

func (p *links) free() int { return p.limit - p.busy }

// take returns an idle connection, or nil if the caller must open one. There must be a free one.
func (p *links) take() (conn *server.Reader) {
	p.busy++
	if n := len(p.idle); n > 0 {
		conn, p.idle = p.idle[n-1], p.idle[:n-1]
	}
	return conn
}

// release takes back a connection that is outside a transaction, or nil.
func (p *links) release(conn *server.Reader) {
	p.busy--
	switch {
	case conn == nil:
	case conn.Err() == nil:
		p.idle = append(p.idle, conn)
	default:
		conn.Close()
	}
}

// close closes all connections. None may be busy.
func (p *links) close() {
	for _, conn := range p.idle {
		conn.Close()
	}
	p.idle = nil
	p.lookout.Close()
}

// rowBatch has rows that a read has returned.
type rowBatch struct {
	relation *relation
	rows     []ledger.Row
	bytes    int

	// The other fields describe the chunk of a key range.
	more   bool     // the range has further rows
	middle []string // a bound at which the rest of the range can be divided, or nil
	// skipped means that the read has counted rows to find the bound, which leaves few before it. Without a
	// bound, it means that the rest is small.
	skipped bool
}

// add appends a copy of a row of a query.
func (b *rowBatch) add(values []protocol.FieldValue) {
	row := b.relation.appendCopied(make([]column.Cell, 0, len(b.relation.writers)), values)
	b.bytes += ledger.Detach(row) + cellBytes*(len(row)+1)
	b.rows = append(b.rows, row)
}

// queries is the work of a read. It passes its rows to send, which blocks until the feed has taken the
// previous batch.
type queries func(ctx context.Context, conn *server.Reader, send func(rowBatch) error) error

// read is the feed's end of a read.
type read struct {
	conn     *server.Reader // nil until it has connected
	cancel   context.CancelFunc
	keys     *keyRange // that it copies; nil for other reads
	opened   chan server.Snapshot
	snapshot *server.Snapshot // once the feed has received it
	batches  chan rowBatch    // closed when the read has ended with err
	err      error
	ended    bool // the feed has seen that
}

// startRead adds a read to a table's wave.
func (f *feed) startRead(ctx context.Context, w *wave, keys *keyRange, run queries) {
	r := &read{conn: f.links.take(), keys: keys, opened: make(chan server.Snapshot, 1), batches: make(chan rowBatch, 1)}
	ctx, r.cancel = context.WithCancel(ctx)
	w.reads = append(w.reads, r)
	logged, xids := f.gtids.Clone(), append([]string(nil), f.committedXIDs...)
	go func() {
		defer f.signal()
		defer close(r.batches)
		if r.conn == nil {
			if r.conn, r.err = f.links.lookout.Connect(ctx); r.err != nil {
				return
			}
		}
		snapshot, err := r.conn.BeginAfter(ctx, logged, xids)
		if err != nil {
			r.err = err
			return
		}
		r.opened <- snapshot
		f.signal()
		r.err = r.run(ctx, w, run, f.signal)
	}()
}

// run waits for the feed's verdict on the snapshot, runs the queries, and ends the snapshot.
func (r *read) run(ctx context.Context, w *wave, run queries, signal func()) (err error) {
	patience := wall.NewTimer(snapshotPatience)
	defer patience.Stop()
	select {
	case <-w.accepted:
		err = run(ctx, r.conn, func(b rowBatch) error {
			select {
			case r.batches <- b:
				signal()
				return nil
			case <-w.stopped:
				return base.WithKind(base.Retry, errors.New("the read was stopped"))
			}
		})
	case <-w.stopped:
		err = errDiscarded
	case <-patience.C:
		err = errDiscarded
	}
	_ = r.conn.End(ctx) // a failure affects no rows, and keeps the connection out of the pool
	return err
}

// stream passes all rows of a query to send, in batches. Stall is as in server.Query.
func stream(ctx context.Context, conn *server.Reader, r *relation, query string, stall time.Duration,
	send func(rowBatch) error) error {
	b := rowBatch{relation: r}
	q := r.query(query, func(values []protocol.FieldValue) error {
		b.add(values)
		if b.bytes < copyChunkBytes {
			return nil
		}
		full := b
		b = rowBatch{relation: r}
		return send(full)
	})
	q.Stall = stall
	if err := conn.Read(ctx, q); err != nil {
		return err
	}
	return send(b)
}
