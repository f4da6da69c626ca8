package postgres

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
)

// logConn is a replication connection on which the server streams the log.
type logConn struct {
	*pgconn.PgConn
	publications uint32 // the checksum of the streamed publications
	committed    lsn    // the position that its status messages report

	// The server describes a table or a partition only once, unless DDL changes it.
	relations   map[uint32]relation // the last description of each table, by OID
	partitioned map[uint32]bool     // the OIDs of the partitions that it has described, and of their tables

	isAbandoned bool // keepAlive has closed it

	unread []byte // a message that has been received, but belongs after the end of the stream
}

// receive returns the next message, which is valid until the next call. Only deadlines interrupt it.
func (c *logConn) receive() (pgproto3.BackendMessage, error) {
	if data := c.unread; data != nil {
		c.unread = nil
		return &pgproto3.CopyData{Data: data}, nil
	}
	return c.ReceiveMessage(context.Background())
}

// queueStatus buffers a standby status update. Unless flushed is 0, the server moves the slot to it.
func (c *logConn) queueStatus(flushed lsn, wantsKeepalive bool) {
	b := append(make([]byte, 0, 34), 'r')
	b = binary.BigEndian.AppendUint64(b, uint64(c.committed)) // written
	b = binary.BigEndian.AppendUint64(b, uint64(flushed))
	b = binary.BigEndian.AppendUint64(b, uint64(c.committed)) // applied
	b = binary.BigEndian.AppendUint64(b, uint64(wall.Now().Sub(epoch).Microseconds()))
	if wantsKeepalive {
		b = append(b, 1)
	} else {
		b = append(b, 0)
	}
	c.Frontend().Send(&pgproto3.CopyData{Data: b})
}

// pausedStream keeps a connection open between two transactions, while a copy takes its turn.
//
// A new connection would make the server decode the log again from the slot's restart LSN. That trails
// the position by the checkpoint interval and by the oldest open transaction, so a copy with short turns
// would multiply the server's work. On a paused connection, the server fills the buffers and then waits.
type pausedStream struct {
	conn      *logConn
	at        lsn        // of the feed
	since     lsn        // of its history
	following []*capture // the tables that took their changes from the connection

	stopKeepalives func() // returns once the connection is no longer in use
}

// isEnding reports whether the server is trying to end a connection that nobody reads. With full buffers, its
// process hangs in sending the reason, which is its only blocking write. A shutdown waits for that process, and
// so does a checkpoint that enforces max_slot_wal_keep_size, or a standby that must replay a conflicting record.
// A shutdown ends db first, so a failure of the query counts too.
func (c *logConn) isEnding(ctx context.Context, db *pgx.Conn) bool {
	var isEnding bool
	err := db.QueryRow(ctx, `select exists (select from pg_stat_activity where pid = $1 and wait_event = 'ClientWrite')`,
		int64(c.PID())).Scan(&isEnding)
	return isEnding || err != nil
}

// keepAlive is called periodically while a delivery waits for the job. A failure ends the stream, but not the
// delivery, whose writes to the reader's state have been sealed and cannot be undone.
func (f *feed) keepAlive(ctx context.Context) {
	c := f.stream
	if c == nil || c.isAbandoned {
		return
	}
	if c.isEnding(ctx, f.queries) || f.sendStatus(ctx) != nil {
		c.isAbandoned = true
		_ = c.Close(ctx) // The server reads nothing more.
	}
}

// maxPause bounds the life of a paused connection, which occupies one of the server's max_wal_senders.
const maxPause = 30 * time.Second

// pause keeps the connection of a stream that has ended between two transactions, for up to maxPause.
func (f *feed) pause(ctx context.Context, conn *logConn) {
	paused, cancel := context.WithCancel(ctx)
	stopped := make(chan struct{})
	d, server, began := f.db, f.server.Started, wall.Now()
	mustClose := func() bool {
		if wall.Now().Sub(began) < minTurn+statusInterval { // A usual turn needs no further connection.
			return false
		}
		db, err := d.connectTo(paused, server)
		if err != nil {
			return paused.Err() == nil && sqlState(err) != tooManyConnections
		}
		defer release(db)
		return conn.isEnding(ctx, db)
	}
	go func() {
		defer close(stopped)
		// Without these, the server would close the connection after wal_sender_timeout.
		for wall.Sleep(paused, statusInterval) == nil {
			conn.queueStatus(0, false)
			if conn.Frontend().Flush() != nil || wall.Now().Sub(began) >= maxPause || mustClose() {
				_ = conn.Close(ctx) // The next stream connects again.
				return
			}
		}
	}()
	f.paused = &pausedStream{conn: conn, at: f.lsn, since: f.history.Since, following: f.followingTables(),
		stopKeepalives: func() {
			cancel()
			<-stopped
		}}
}

// canResume reports whether the paused connection provides all that a new connection would.
func (f *feed) canResume() bool {
	p := f.paused
	switch {
	case p == nil:
		return false
	case p.at != f.lsn, p.since != f.history.Since, f.history.origin != f.server.origin:
		return false // The feed has moved to another position or server.
	case p.conn.publications != checksum(f.publications(true)):
		return false
	}
	for _, t := range f.tables {
		if !t.takesLog() || !p.conn.partitioned[t.at.Table.OID] {
			continue
		}
		// A new table and a repair must each see the first change of every partition; see
		// checkPartition. Only a new connection names the partitions again.
		if t.at.Repair != nil || !slices.Contains(p.following, t) {
			return false
		}
	}
	return true
}

// resume returns the paused connection. If there is none that can continue, it returns nil.
func (f *feed) resume(ctx context.Context) *logConn {
	if !f.canResume() {
		f.closePaused(ctx)
		return nil
	}
	p := f.paused
	f.paused = nil
	p.stopKeepalives()
	if p.conn.IsClosed() {
		return nil
	}
	return p.conn
}

// closePaused closes the paused connection, if there is one. That releases the slot.
func (f *feed) closePaused(ctx context.Context) {
	if p := f.paused; p != nil {
		f.paused = nil
		p.stopKeepalives()
		_ = p.conn.Close(ctx) // nothing is pending
	}
}
