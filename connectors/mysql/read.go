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
	// cellBytes is the size of a cell without its text.
	cellBytes = 32
)

// errDiscarded ends a read whose snapshot the feed has not accepted.
var errDiscarded = errors.New("the snapshot was discarded")

// link is a connection for reads. It is opened at its first use.
type link struct {
	conn   *server.Conn
	cancel context.CancelFunc // closes it, also while a query is running
	open   func() (*server.Conn, error)
}

// close must not be called while a read uses the link.
func (l *link) close() {
	if l.conn != nil {
		l.conn.Close()
	}
	l.cancel()
}

// links is a pool of connections. Only the feed's goroutine uses it.
type links struct {
	limit, busy int
	idle        []*link
}

func (p *links) free() int { return p.limit - p.busy }

// take returns a link to the server of the feed. There must be a free one.
func (f *feed) takeLink(ctx context.Context) *link {
	p := &f.links
	p.busy++
	if n := len(p.idle); n > 0 {
		l := p.idle[n-1]
		p.idle = p.idle[:n-1]
		return l
	}
	ctx, cancel := context.WithCancel(ctx)
	address, id := f.tables[0].address, f.settings.ID
	return &link{cancel: cancel, open: func() (*server.Conn, error) { return address.ConnectTo(ctx, id) }}
}

func (p *links) release(l *link, isUsable bool) {
	p.busy--
	if isUsable {
		p.idle = append(p.idle, l)
	} else {
		l.close()
	}
}

func (p *links) closeIdle() {
	for _, l := range p.idle {
		l.close()
	}
	p.idle = nil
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
type queries func(conn *server.Conn, send func(rowBatch) error) error

// read is the feed's end of a read.
type read struct {
	link     *link
	keys     *keyRange // that it copies; nil for other reads
	opened   chan server.Snapshot
	snapshot *server.Snapshot // once the feed has received it
	batches  chan rowBatch    // closed when the read has ended with err
	err      error
	ended    bool // the feed has seen that
}

// startRead adds a read to a table's wave.
func (f *feed) startRead(ctx context.Context, w *wave, keys *keyRange, run queries) {
	r := &read{link: f.takeLink(ctx), keys: keys, opened: make(chan server.Snapshot, 1), batches: make(chan rowBatch, 1)}
	w.reads = append(w.reads, r)
	logged, xids := f.gtids.Clone(), append([]string(nil), f.committedXIDs...)
	go func() {
		defer f.signal()
		defer close(r.batches)
		if r.link.conn == nil {
			if r.link.conn, r.err = r.link.open(); r.err != nil {
				return
			}
		}
		snapshot, err := r.link.conn.BeginSnapshot(ctx, logged, xids)
		if err != nil {
			r.err = err
			return
		}
		r.opened <- snapshot
		f.signal()
		r.err = r.run(w, run, f.signal)
	}()
}

// run waits for the feed's verdict on the snapshot, runs the queries, and ends the snapshot.
func (r *read) run(w *wave, run queries, signal func()) (err error) {
	patience := wall.NewTimer(snapshotPatience)
	defer patience.Stop()
	select {
	case <-w.accepted:
		err = run(r.link.conn, func(b rowBatch) error {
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
	if leavesUsable(err) {
		if failure := r.link.conn.EndSnapshot(); failure != nil {
			return failure
		}
	}
	return err
}

// leavesUsable reports whether a connection can run further queries after a read has ended with an error.
func leavesUsable(err error) bool {
	return err == nil || errors.Is(err, errDiscarded) || errors.Is(err, server.ErrLocked)
}

// stream passes all rows of a query to send, in batches. While send blocks, the query keeps DDL on its table
// waiting.
func stream(conn *server.Conn, r *relation, query string, send func(rowBatch) error) error {
	b := rowBatch{relation: r}
	err := conn.SelectBriefly(query, r.checkFields, func(values []protocol.FieldValue) error {
		b.add(values)
		if b.bytes < copyChunkBytes {
			return nil
		}
		full := b
		b = rowBatch{relation: r}
		return send(full)
	})
	if err != nil {
		return err
	}
	return send(b)
}
