package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors/internal/mirroring"
)

// sinkPool has the connections of a sink, or of all sinks of a mirror. The engine calls Refused while Publish
// holds a connection, so the two must not wait for the same connections. It keeps them out of the process's pool
// between outputs, because each has temporary tables and the definition of its table.
type sinkPool struct {
	publishers, others *mirroring.Pool[*writer]

	names    sync.Map // of databases, by URL; parsing a URL reads files
	isSource sync.Map // by URL: whether the mirror reads that database
}

const (
	publisherConnections = 4
	otherConnections     = 2

	// mirrorLockTimeout replaces lockTimeout for a mirror, whose other tables need the connection.
	mirrorLockTimeout = 2 * time.Second
)

func (s *Sink) connections() *sinkPool {
	s.poolOnce.Do(func() {
		if s.pool == nil {
			s.pool = &sinkPool{
				publishers: mirroring.NewPool[*writer](publisherConnections, publisherConnections),
				others:     mirroring.NewPool[*writer](otherConnections, otherConnections),
			}
		}
	})
	return s.pool
}

// Close closes the idle connections. The sink reconnects if it is used again.
func (s *Sink) Close() error {
	return errors.Join(s.connections().publishers.Close(), s.connections().others.Close())
}

// writer is a connection of a sinkPool.
type writer struct {
	*sinkConn
	table     *destination // see loadTable
	isCached  bool         // an earlier call has read table from the catalog
	database  string       // as from incarnationOf
	utf8      bool         // as in destination
	temporary bool
	types     map[string]targetColumn // see lookUpType

	handedOver bool // see handoverMarker
}

// Close implements io.Closer.
func (w *writer) Close() error {
	release(w.Conn)
	return nil
}

func (s *Sink) connect(ctx context.Context) (*writer, error) {
	d := s.database()
	d.isExclusive = true
	if s.mirrored != nil {
		d.lockTimeout = mirrorLockTimeout
	}
	conn, err := d.connectSink(ctx)
	if err != nil {
		return nil, err
	}
	w := &writer{sinkConn: conn, types: map[string]targetColumn{}}
	err = conn.QueryRow(ctx, `select current_setting('server_encoding') in ('UTF8', 'SQL_ASCII'),
		has_database_privilege(current_database(), 'temporary')`).Scan(&w.utf8, &w.temporary)
	if err == nil {
		w.database, err = incarnationOf(ctx, conn)
	}
	if err != nil {
		closeNow(conn.Conn)
		return nil, markTransient(fmt.Errorf("read the settings of %s: %w", s.database(), err))
	}
	return w, nil
}

// with calls use with a connection from a pool. For a mirror, writer.table has only the name of the table.
func (s *Sink) with(ctx context.Context, pool *mirroring.Pool[*writer], use func(*writer) error) error {
	return pool.With(ctx, s.URL, func(lent **writer, isOwn bool) (err error) {
		if !isOwn {
			if *lent != nil {
				closeNow((*lent).Conn)
			}
			if *lent, err = s.connect(ctx); err != nil {
				return err
			}
		}
		w := *lent
		w.isCached = w.table != nil && s.mirrored == nil
		if s.mirrored != nil { // the connection has served another table
			schema, name := splitName(s.Table)
			w.table = &destination{tableName: tableName{cmp.Or(schema, w.path.creationSchema()), name}}
			err = w.path.admit(s.Table, w.table.schema)
			w.handedOver = false
		}
		if err == nil && s.copiesView() {
			err = w.findHandover(ctx)
		}
		if err == nil {
			err = use(w)
		}
		isBroken := w.IsClosed() || !w.isIdle() || (sqlState(err) != "" && sqlState(err) != lockNotAvailable)
		if mayBeOutdated := err != nil && s.mirrored == nil; isBroken || mayBeOutdated {
			// After a failover or a change of the table or its types, the other connections have the same fault.
			closeNow(w.Conn)
			*lent = nil
			_ = s.Close() // never fails
		}
		return markTransient(err)
	})
}

// loadTable sets w.table to the definition by which rows are checked and encoded. For a mirror, that is the one
// that the table is about to get. Otherwise it comes from the catalog, and the connection caches it.
func (s *Sink) loadTable(ctx context.Context, w *writer, rows *arrow.Schema) (err error) {
	switch {
	case s.mirrored != nil:
		err = w.layOut(ctx, rows, s.Key)
	case w.table == nil:
		w.table, err = s.describe(ctx, w.sinkConn)
	}
	return err
}

// oidOfOutputs returns the OID of the writer's outputsTable, or 0.
func (w *writer) oidOfOutputs(ctx context.Context) (oid uint32, err error) {
	err = w.QueryRow(ctx, "select coalesce(to_regclass($1)::oid::bigint, 0)", w.outputs()).Scan(&oid)
	return oid, err
}
