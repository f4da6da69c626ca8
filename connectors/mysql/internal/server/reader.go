package server

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-mysql-org/go-mysql/mysql"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
)

// Reader is the only kind of connection over which the rows of tables are read. From its first Read
// until End, a Lookout ends it as soon as another session waits for one of its tables.
//
// A Lookout cannot act if the whole process is frozen or cut off. The server then ends the session by
// its own timeouts, which the first Read lowers.
type Reader struct {
	conn      *Conn
	lookout   *Lookout
	isLimited bool // the timeouts have been lowered
	// failure is set once the connection has been closed.
	failure atomic.Pointer[error]
}

// Query is a query of one table.
type Query struct {
	Table     *Table
	SQL       string
	Arguments []any // for the placeholders of a prepared statement
	// Stall is how long the caller may wait for its consumer before End. It is 0 if the caller never does. The
	// first Query of a transaction decides.
	Stall time.Duration
	// IsCopy means that the caller follows the binlog. It may take a table without a tablespace for an
	// empty one, because the log will show the IMPORT TABLESPACE.
	IsCopy bool

	Fields func([]*mysql.Field) error // checks the fields of the result; may be nil
	Row    func([]mysql.FieldValue) error
}

// Connect opens a Reader, which only its own methods close. It first opens the lookout's connection,
// so that no read begins unless it can be ended.
func (l *Lookout) Connect(ctx context.Context) (*Reader, error) {
	l.using.Lock()
	err := l.dial(ctx)
	l.using.Unlock()
	r := &Reader{lookout: l}
	if err == nil {
		r.conn, err = l.address.connectBeyond(ctx, l.id)
	}
	switch n := code(err); {
	case n == mysql.ER_USER_LIMIT_REACHED, n == mysql.ER_TOO_MANY_USER_CONNECTIONS:
		return nil, fmt.Errorf("%w; a job that copies a table needs max_user_connections of at least 4, and each "+
			"one-off query or verification 3 more", err)
	case err != nil:
		return nil, err
	}
	return r, nil
}

func gaveWay(t *Table) error {
	return base.WithKind(base.Retry, fmt.Errorf("table %s is being altered or locked, so try again later: %w", t.Name,
		connectors.ErrGaveWay))
}

func lost(q Query, err error) error {
	if q.Stall > 0 {
		err = fmt.Errorf("%w; the server also ends a read whose rows nobody takes for %s", err, q.Stall)
	}
	return base.WithKind(base.Retry, fmt.Errorf("read table %s: %w", q.Table.Name, err))
}

// Err returns the error that has made the Reader unusable, or nil. Any goroutine may call it.
func (r *Reader) Err() error {
	if err := r.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// abort ends the session, and returns Err. Closing the socket is not enough: the server would only
// notice that when the statement sends its next row. Any goroutine may call it.
func (r *Reader) abort(cause error) error {
	if r.failure.CompareAndSwap(nil, &cause) {
		r.conn.socket.Close()
		r.lookout.forget(r)
		_ = r.kill("connection") // a server that cannot be reached is left to its timeouts
	}
	return r.Err()
}

func (r *Reader) kill(what string) error {
	return r.lookout.use(func(c *Conn) error { return r.conn.session.kill(c, what) })
}

// run runs statements that read no rows. If they fail or ctx ends, the Reader becomes unusable.
func (r *Reader) run(ctx context.Context, statements func() error) error {
	unwatch := context.AfterFunc(ctx, func() { r.conn.socket.Close() })
	err := statements()
	if !unwatch() || err != nil {
		return r.abort(cmp.Or(ctx.Err(), err))
	}
	return nil
}

// Begin begins a transaction, whose queries all see the state of the database at the first Read. Lock does not
// count as one.
func (r *Reader) Begin(ctx context.Context) error {
	return r.run(ctx, func() error { return r.conn.Exec("begin") })
}

// BeginAfter begins a transaction that sees at least the logged transactions. Committed has the XIDs
// of the latest XA transactions among them.
func (r *Reader) BeginAfter(ctx context.Context, logged GTIDs, committed []string) (s Snapshot, err error) {
	err = r.run(ctx, func() error {
		s, err = r.conn.beginSnapshot(ctx, logged, committed)
		return err
	})
	return s, err
}

// End ends the transaction, if there is one, and releases its locks.
func (r *Reader) End(ctx context.Context) error {
	r.isLimited = false
	defer r.lookout.forget(r)
	return r.run(ctx, func() error { return r.conn.Exec("commit", "set "+defaultTimeouts) })
}

// Close ends the connection. It must not be called during another call.
func (r *Reader) Close() {
	r.failure.CompareAndSwap(nil, &net.ErrClosed) // a later abort would reopen the lookout's connection
	r.lookout.forget(r)
	r.conn.Close()
}

// SharesServer reports whether another connection has reached the same server. Equal values of
// Settings.ID do not prove that: MariaDB's is 1 by default, and a cloned MySQL server keeps its own.
func (r *Reader) SharesServer(ctx context.Context, other *Conn) (bool, error) {
	name := literal("sabot " + rand.Text())
	if err := other.Exec("do get_lock(" + name + ", 0)"); err != nil { // its Close releases the lock
		return false, err
	}
	var holder string
	err := r.run(ctx, func() (err error) {
		holder, err = r.conn.value("select is_used_lock(" + name + ")")
		return err
	})
	return holder != "", err
}

// Lock locks a table or a view until End, so that its definition stays as it is. Stall is as in
// Query.
func (r *Reader) Lock(ctx context.Context, t *Table, stall time.Duration) error {
	ignore := func([]mysql.FieldValue) error { return nil }
	err := r.Read(ctx, Query{Table: t, SQL: "select " + t.noRows(), Stall: stall, Row: ignore})
	switch {
	case !t.IsView:
		return err
	case code(err) == mysql.ER_BAD_FIELD_ERROR, code(err) == mysql.ER_UNKNOWN_TABLE:
		return nil
	}
	return cmp.Or(err, Invalid("view %s cannot be locked", t.Name))
}

// Read runs a query. If ctx ends or a callback fails, it ends the statement on the server, and the
// transaction continues. Err tells whether the Reader has survived an error.
//
// If the query has given way to another session, the error wraps connectors.ErrGaveWay.
func (r *Reader) Read(ctx context.Context, q Query) error {
	if err := cmp.Or(r.Err(), ctx.Err()); err != nil {
		return err
	}
	if err := r.limitTimeouts(ctx, q.Stall); err != nil {
		return err
	}
	r.lookout.watch(r, q.Table)
	began := wall.Now()
	stopped, err := r.stream(ctx, q)
	switch n := code(err); {
	case err != nil && (n == 0 || n == errConnectionKilled || n == errIdleTimeout):
		if stopped == nil && r.Err() == nil && q.Stall == 0 {
			r.lookout.noteLoss(wall.Now().Sub(began))
		}
		return r.abort(cmp.Or(stopped, lost(q, err)))
	case n == mysql.ER_LOCK_WAIT_TIMEOUT, n == mysql.ER_LOCK_DEADLOCK, n == mysql.ER_TABLE_DEF_CHANGED:
		return r.abort(gaveWay(q.Table))
	case stopped != nil:
		// The kill may have arrived after the end of the statement, and must not hit the next query.
		if err := r.conn.Exec("do 0"); err != nil && code(err) != mysql.ER_QUERY_INTERRUPTED {
			_ = r.abort(err) // Err reports it
		}
		r.conn.setDeadline(time.Time{})
		return stopped
	case n == errTablespaceDiscarded && q.IsCopy:
		return nil
	}
	return err
}

// stream reads a result to its end, which it hastens if ctx ends or a callback fails. It returns that
// reason, and the error of the statement.
func (r *Reader) stream(ctx context.Context, q Query) (stopped, err error) {
	interrupt := func() {
		if r.Err() != nil || r.kill("query") != nil {
			r.conn.socket.Close()
		}
	}
	cancel := sync.OnceFunc(func() {
		interrupt()
		r.conn.setDeadline(wall.Now().Add(lookoutTimeout)) // the kill may have preceded the statement
	})
	unwatch := context.AfterFunc(ctx, cancel)
	stopAt := func(err error) error {
		stopped = err
		if err != nil {
			interrupt()
		}
		return nil
	}
	err = r.conn.execute(q.SQL, q.Arguments, func(fields []*mysql.Field) error {
		if q.Fields == nil {
			return nil
		}
		return stopAt(q.Fields(fields))
	}, func(values []mysql.FieldValue) error {
		if stopped != nil {
			return nil
		}
		return stopAt(q.Row(values))
	})
	if !unwatch() {
		cancel() // waits for the call that is in progress
		stopped = cmp.Or(stopped, ctx.Err())
	}
	return stopped, err
}

// limitTimeouts sets how long the server waits for us while the session holds locks.
func (r *Reader) limitTimeouts(ctx context.Context, stall time.Duration) error {
	if r.isLimited {
		return nil
	}
	r.isLimited = true
	limit := cmp.Or(stall, r.lookout.briefLimit())
	set := fmt.Sprintf("set @@net_write_timeout = %d, wait_timeout = %[1]d", limit/time.Second)
	return r.run(ctx, func() error { return r.conn.Exec(set) })
}

const maxBriefLimit = time.Minute

// briefLimit returns how long the server waits for a Reader that does not wait for its consumer.
func (l *Lookout) briefLimit() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.patience
}

// noteLoss doubles the briefLimit if it may have ended a query after the given time. Otherwise no
// query could succeed over a slow network.
func (l *Lookout) noteLoss(after time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if after >= l.patience {
		l.patience = min(2*l.patience, maxBriefLimit)
	}
}
