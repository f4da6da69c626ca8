package server

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/go-mysql-org/go-mysql/mysql"

	"github.com/sabot-stream/sabot/internal/base"
)

const (
	// probeInterval is the time from a lock to its first probe, and between two probes.
	probeInterval = 100 * time.Millisecond
	// probeMillis is how long a probe waits for its lock on MySQL. MariaDB does not wait at all.
	probeMillis = 150
	// briefProbeMillis replaces it for the rest of a round once a probe has timed out. The probes take
	// turns, so several migrations would otherwise add to each other's wait.
	briefProbeMillis = 10
	// lookoutTimeout limits each use of a Lookout's connection, and each attempt to replace it.
	lookoutTimeout = 3 * time.Second
)

// Lookout makes Readers give way to other sessions.
//
// A transaction keeps the metadata lock of each table that it has read. A migration waits for that
// lock, and the server queues all later statements on the table behind the migration. Without
// further privileges, a user cannot see the sessions that wait. But a query for no rows joins the
// same queue, so the lookout sends one over a connection of its own. If that probe has to wait, the
// lookout kills the sessions of the table's Readers, which any user may do to their own.
//
// It is safe for concurrent use.
type Lookout struct {
	address Address
	id      string

	using sync.Mutex // guards conn and the failure
	conn  *Conn      // nil until the first Connect, and after a failure
	// After a failure to reconnect, the next uses fail at once. Otherwise each Reader would wait in turn.
	failure  error
	failedAt time.Time

	mu       sync.Mutex
	locks    []lock
	patrol   *time.Timer // nil while there are no locks
	patience time.Duration

	patrols sync.WaitGroup
}

// lock is a metadata lock that a Reader holds or has requested.
type lock struct {
	reader *Reader
	table  *Table
	since  time.Time
}

// NewLookout returns a lookout for the server with the given Settings.ID. It does not connect yet.
func (a Address) NewLookout(id string) *Lookout {
	return &Lookout{address: a, id: id, patience: time.Second}
}

// Close closes the connection. All Readers must have been closed. A later Connect opens it again.
func (l *Lookout) Close() {
	l.mu.Lock()
	if l.patrol != nil && l.patrol.Stop() {
		l.patrol = nil
		l.patrols.Done()
	}
	l.mu.Unlock()
	l.patrols.Wait()
	l.using.Lock()
	defer l.using.Unlock()
	if l.conn != nil {
		l.conn.Close()
		l.conn = nil
	}
}

// dial opens the connection unless it is open. The connection outlives ctx, because the statement
// of a canceled read must still be killed. The caller holds l.using.
func (l *Lookout) dial(ctx context.Context) (err error) {
	if l.conn == nil {
		l.conn, err = l.address.connectBeyond(ctx, l.id)
	}
	return err
}

// use calls do with the connection, and once more with a new one if that fails. An idle connection
// may have been closed by a proxy or an administrator.
func (l *Lookout) use(do func(*Conn) error) (err error) {
	l.using.Lock()
	defer l.using.Unlock()
	if l.conn == nil && wall.Now().Sub(l.failedAt) < lookoutTimeout {
		return l.failure
	}
	for range 2 {
		ctx, cancel := context.WithTimeout(context.Background(), lookoutTimeout)
		err = l.dial(ctx)
		cancel()
		if err != nil {
			l.failure, l.failedAt = err, wall.Now()
			return err
		}
		l.conn.setDeadline(wall.Now().Add(lookoutTimeout))
		if err = do(l.conn); err == nil {
			return nil
		}
		l.conn.Close()
		l.conn = nil
	}
	return err
}

// watch records that a Reader is about to lock a table.
func (l *Lookout) watch(r *Reader, t *Table) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.ContainsFunc(l.locks, func(held lock) bool { return held.reader == r && held.table.Name == t.Name }) {
		l.locks = append(l.locks, lock{r, t, wall.Now()})
	}
	l.schedule()
}

// forget records that a Reader holds no more locks.
func (l *Lookout) forget(r *Reader) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.locks = slices.DeleteFunc(l.locks, func(held lock) bool { return held.reader == r })
}

// schedule arranges for the next round of probes. The caller holds l.mu.
func (l *Lookout) schedule() {
	if l.patrol != nil || len(l.locks) == 0 {
		return
	}
	l.patrols.Add(1)
	l.patrol = time.AfterFunc(probeInterval, func() {
		defer l.patrols.Done()
		l.probeAll()
		l.mu.Lock()
		defer l.mu.Unlock()
		l.patrol = nil
		l.schedule()
	})
}

// probeAll ends the Readers whose locks another session waits for.
func (l *Lookout) probeAll() {
	probed, millis := map[string]bool{}, probeMillis
	for _, held := range l.held() {
		t := held.table
		if probed[t.SQL()] || wall.Now().Sub(held.since) < probeInterval {
			continue
		}
		probed[t.SQL()] = true
		var isWanted bool
		err := l.use(func(c *Conn) (err error) {
			// An overloaded MySQL server may let one probe time out although nobody waits.
			if isWanted, err = c.isWanted(t, millis); isWanted {
				isWanted, err = c.isWanted(t, millis)
				millis = briefProbeMillis
			}
			return err
		})
		switch {
		case err != nil: // nobody would notice a migration
			l.abort(t, base.WithKind(base.Retry, fmt.Errorf("watch the lock on table %s: %w", t.Name, err)))
		case isWanted:
			l.abort(t, gaveWay(t))
		}
	}
}

func (l *Lookout) held() []lock {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.locks)
}

// abort ends all Readers of a table.
func (l *Lookout) abort(t *Table, cause error) {
	for _, held := range l.held() {
		if held.table.Name == t.Name {
			held.reader.abort(cause)
		}
	}
}

// isWanted reports whether a new query of a table would have to wait for a lock.
func (c *Conn) isWanted(t *Table, millis int) (bool, error) {
	probe := fmt.Sprintf("select /*+ max_execution_time(%d) */ %s", millis, t.noRows())
	if c.MariaDB {
		probe = "set statement lock_wait_timeout = 0 for select " + t.noRows()
	}
	switch err := c.Exec(probe); code(err) {
	case mysql.ER_LOCK_WAIT_TIMEOUT, errQueryTimeout:
		return true, nil
	case mysql.ER_BAD_FIELD_ERROR, mysql.ER_UNKNOWN_TABLE, errTablespaceDiscarded: // these follow the lock
		return false, nil
	default: // after a REVOKE, for example, the probe fails before it could wait
		return false, err
	}
}

// noRows returns the rest of a query after "select" that locks the table, but evaluates nothing.
func (t *Table) noRows() string {
	if t.IsView {
		// A query that names a missing column fails before it is optimized, but keeps its metadata locks.
		return "missing.missing from " + t.SQL() + " v"
	}
	return "1 from " + t.From() + " limit 0"
}
