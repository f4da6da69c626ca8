package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
)

// A query holds a lock that conflicts only with DDL. But while DDL waits for that lock, every other
// statement on the table waits behind the DDL. So all reads of the application's tables run in a
// readSession, which ends them as soon as they make another session wait.

const (
	// maxBlocking is how long DDL and a read wait for each other's locks before the read gives way.
	maxBlocking = 250 * time.Millisecond
	// endIfFrozen makes the server release the locks of a process that has stopped, and so cannot give way.
	endIfFrozen = "set local idle_in_transaction_session_timeout = '5s'"
)

var errBlocking = sabot.WithKind(sabot.Retry, fmt.Errorf("%w, such as a migration or a vacuum", connectors.ErrGaveWay))

// tableRead is a table that a source is about to read.
type tableRead struct {
	catalog    *catalog
	definition *definition // which the columns of a result must have
	compared   []string    // as in tableUse
	trust      []string
	rowLimit   connectors.RowLimit // larger values become placeholders; see sieve

	// patience is how long the read waits for DDL or a vacuum to end, beyond a first attempt.
	patience time.Duration
	timeout  time.Duration // of each statement; 0: none
	// interruptsVacuum is for a read that the log waits for. A vacuum may take hours.
	interruptsVacuum bool
}

func (t *capture) reading() tableRead {
	return tableRead{catalog: t.catalog, definition: t.at.Table, compared: t.at.Table.Key, trust: t.source.Trust,
		rowLimit: t.rowLimit}
}

// reading returns the read of a table that no feed follows.
func (s Source) reading(c *catalog, compared []string) tableRead {
	return tableRead{catalog: c, definition: &c.definition, compared: compared, trust: s.Trust, patience: lockTimeout}
}

// readSession is a group of connections that read tables. A further connection, the observer, checks each
// table before it is read, and watches for sessions that wait for the group's locks. The observer must not
// be in a snapshot, which does not see the catalog that the planner uses.
type readSession struct {
	// observe calls use with the observer, and with a context that outlasts the reads. Canceling a query
	// would close the observer, which belongs to the caller.
	observe   func(use func(context.Context, beginner) error) error
	observing sync.Mutex

	mu           sync.Mutex
	pids         []int32   // of the readers
	stalledSince time.Time // when a reader last began to wait for its consumer; zero if it has continued

	last observation // of the previous check; only checkBlocking uses it

	cancel  context.CancelCauseFunc // ends the reads
	stopped chan struct{}
}

// startReading returns a session, and the context for its reads. If they block another session, that context
// ends with the cause errBlocking, which closes their connections. The caller must not use the observer until
// it has called stop.
func startReading(ctx context.Context, observer beginner) (*readSession, context.Context) {
	s := &readSession{stopped: make(chan struct{})}
	s.observe = func(use func(context.Context, beginner) error) error {
		s.observing.Lock()
		defer s.observing.Unlock()
		return use(ctx, observer)
	}
	var reading context.Context
	reading, s.cancel = context.WithCancelCause(ctx)
	go func() {
		defer close(s.stopped)
		for wall.Sleep(reading, maxBlocking) == nil {
			if err := s.observe(s.checkBlocking); err != nil {
				s.cancel(err)
			}
		}
	}()
	return s, reading
}

// stop ends the reads, and returns once the observer is free.
func (s *readSession) stop() {
	s.cancel(context.Canceled)
	<-s.stopped
}

// watch adds the backend of a connection to the readers.
func (s *readSession) watch(pid uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pids = append(s.pids, int32(pid))
}

// unwatch removes a reader that ends before the session. Its connection may get another borrower, and its
// PID another process.
func (s *readSession) unwatch(pid uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pids = slices.DeleteFunc(slices.Clone(s.pids), func(p int32) bool { return p == int32(pid) })
}

// admit checks some tables for foreign code, and calls plan, which must return once the server has planned
// the queries that read them. The tables must have the same patience.
func (s *readSession) admit(ctx context.Context, tables []tableRead, plan func([]admission) error) error {
	deadline := wall.Now().Add(tables[0].patience)
	for pause := maxBlocking; ; pause *= 2 { // The server logs each failure.
		err := s.observe(func(ctx context.Context, observer beginner) error {
			return admitAll(ctx, observer, tables, func(admitted []admission) error {
				s.observing.Unlock() // The plan may take locks, so the watch must continue.
				defer s.observing.Lock()
				return plan(admitted)
			})
		})
		if !errors.Is(err, errVacuum) || wall.Now().Add(pause).After(deadline) {
			return err
		}
		if err := wall.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// start starts a query for a table on a watched connection, which must be in a transaction. The server
// unlocks the table as soon as it has sent the last row. Build may run other queries on the table.
//
// The error is errRedefined if the table must no longer be read, and wraps connectors.ErrGaveWay if it is
// locked. After any error, db can only be closed.
func (s *readSession) start(ctx context.Context, db *pgconn.PgConn, t tableRead,
	build func(admission) (boundQuery, error)) (rows *rowStream, err error) {
	err = s.admit(ctx, []tableRead{t}, func(admitted []admission) error {
		if err := t.lock(ctx, db); err != nil {
			return err
		}
		q, err := build(admitted[0])
		if err != nil {
			return err
		}
		if rows, err = q.start(ctx, db, "rollback to read; release read"); err != nil {
			return err
		}
		rows.limitRows(t.rowLimit)
		return t.definition.checkFields(rows.fields)
	})
	if err != nil && rows != nil {
		rows.stop()
	}
	if sqlState(err) == lockNotAvailable {
		return nil, fmt.Errorf("%w: %w", connectors.ErrGaveWay, err)
	} else if err != nil {
		return nil, err
	}
	return rows, nil
}

// lock sets a savepoint, and blocks DDL on the table until the transaction returns to it. Parsing a query
// takes that lock without planning. Unlike LOCK, it also accepts a foreign table.
//
// DDL is not MVCC-safe: a table that was rewritten or replaced between the snapshot and the lock
// looks empty, and the read needs a newer snapshot.
func (t tableRead) lock(ctx context.Context, db *pgconn.PgConn) error {
	table := t.catalog.table
	isReplaced, err := queryText(ctx, db, fmt.Sprintf(`savepoint read; %s; %s; set local statement_timeout = %d;
		prepare locking as select from %s; deallocate locking;
		select %[5]s::regclass::oid <> %d or bool_or(coalesce(pg_relation_filenode(relid), 0)
			is distinct from (select relfilenode from pg_class where oid = relid))
		from (select relid from pg_partition_tree(%[5]s::regclass) union select %[5]s::regclass) t`,
		endIfFrozen, setLockTimeout(max(maxBlocking, t.patience)), t.timeout.Milliseconds(),
		table.sql(), literal(table.sql()), table.oid), 1)
	if err == nil && isReplaced[0] == "t" {
		return errRedefined
	}
	return err
}

// scan runs one query in a readSession of its own, and passes the rows to visit. Their values are valid only
// during the call. The connection db must be in a transaction, and is closed after an error.
func (t tableRead) scan(ctx context.Context, observer, db *pgx.Conn, build func(admission) boundQuery,
	visit func([][]byte) error) error {
	s, ctx := startReading(ctx, observer)
	defer s.stop()
	s.watch(db.PgConn().PID())
	rows, err := s.start(ctx, db.PgConn(), t, func(a admission) (boundQuery, error) { return build(a), nil })
	if err == nil {
		err = rows.each(visit)
	}
	if err != nil {
		closeNow(db) // at once, because it may have the lock
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

// query is like scan for the current rows of a table, which it reads on a connection from the pool. If it
// has to give way before its first row, it tries again.
func (t tableRead) query(ctx context.Context, d database, observer *pgx.Conn, build func(admission) boundQuery,
	visit func([][]byte) error) error {
	for deadline := wall.Now().Add(t.patience); ; {
		db, err := d.connectTo(ctx, serverOf(observer.PgConn()))
		if err != nil {
			return err
		}
		hasRows := false
		if _, err = db.Exec(ctx, "begin read only"); err == nil {
			err = t.scan(ctx, observer, db, build, func(values [][]byte) error {
				hasRows = true
				return visit(values)
			})
		}
		endTransaction(ctx, db)
		release(db)
		if !errors.Is(err, errBlocking) || hasRows || wall.Now().After(deadline) {
			return err
		}
	}
}

// heldSnapshot is a transaction that only keeps a snapshot for later reads. It locks no table, but CREATE INDEX
// CONCURRENTLY waits for all older snapshots of its database. So it must give way too, and is its own observer.
type heldSnapshot struct {
	session *readSession
	ended   chan struct{}
	err     error // why it has given up the snapshot; valid once ended is closed
}

var errResumed = errors.New("the owner has taken the connection back")

// holdSnapshot watches the transaction of db, and ends it if it blocks another session or ctx ends. The returned
// context ends with it. Until it has called resume, the caller may use db only through session.observe.
func holdSnapshot(ctx context.Context, db *pgx.Conn) (*heldSnapshot, context.Context) {
	h := &heldSnapshot{ended: make(chan struct{})}
	h.session, ctx = startReading(ctx, db)
	go func() {
		defer close(h.ended)
		<-h.session.stopped
		if cause := context.Cause(ctx); cause != errResumed {
			h.err = h.session.observe(func(ctx context.Context, _ beginner) error {
				endTransaction(ctx, db)
				return cause
			})
		}
	}()
	return h, ctx
}

// resume ends the watch. It returns an error, such as errBlocking, if the snapshot is gone. It may be called
// again, and h may be nil.
func (h *heldSnapshot) resume() error {
	if h == nil {
		return nil
	}
	h.session.cancel(errResumed)
	<-h.ended
	return h.err
}

// whileHolding calls wait, which does not use db, and watches the snapshot of db meanwhile.
func whileHolding(ctx context.Context, db *pgx.Conn, wait func() error) error {
	h, _ := holdSnapshot(ctx, db)
	err := wait()
	return cmp.Or(err, h.resume())
}

// endTransaction rolls back the transaction of a connection that has only read, or closes the connection.
func endTransaction(ctx context.Context, db *pgx.Conn) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), poolTimeout)
	defer cancel()
	if _, err := db.Exec(ctx, "rollback"); err != nil {
		closeNow(db)
	}
}
