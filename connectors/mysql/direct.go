package mysql

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	protocol "github.com/go-mysql-org/go-mysql/mysql"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/plancheck"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
)

// A direct read returns the rows of a table to a one-off query or a preview. It takes a single query, and needs no
// access to the binlog.
//
// The server cannot share a snapshot between connections, so the readers of one statement take turns on one
// connection. If a reader needs it while another is unfinished, the other's remaining rows are kept in memory.
//
// A snapshot does not cover migrations. After RENAME TABLE or EXCHANGE PARTITION, it would show the earlier rows of
// another table. So a statement locks all of its tables before its first query for rows takes the snapshot.

// maxReadAheadBytes limits these rows for each reader.
const maxReadAheadBytes = 64 << 20

// directStall is how long the server keeps the snapshot and the locks of a statement that takes no rows.
const directStall = time.Minute

var errReaderClosed = errors.New("the reader is closed")

// transaction is the connection and the snapshot of a statement's readers on one server.
type transaction struct {
	address  server.Address
	settings *server.Settings
	lookout  *server.Lookout
	conn     *server.Reader

	// queries is the parent of the readers' contexts, so that Close can end them.
	queries    context.Context
	endQueries context.CancelFunc

	turn   chan struct{} // its token guards conn, the fields below, and the readers
	active *directReader // whose query is running, or nil
	first  *server.Table // nil until a reader has been opened
	locked map[connectors.TableName]bool
	// coveredViews has the views that have passed checkEngine.
	coveredViews map[connectors.TableName]bool
	// hasSnapshot is set by the first query for rows. No further table can be locked then.
	hasSnapshot bool
}

func beginTransaction(ctx context.Context, address server.Address, s *server.Settings) (_ *transaction, err error) {
	x := &transaction{address: address, settings: s, lookout: address.NewLookout(s.ID)}
	x.turn, x.locked = make(chan struct{}, 1), map[connectors.TableName]bool{}
	x.coveredViews = map[connectors.TableName]bool{}
	if x.conn, err = x.lookout.Connect(ctx); err != nil {
		x.lookout.Close()
		return nil, err
	}
	x.queries, x.endQueries = context.WithCancel(context.WithoutCancel(ctx))
	if err := x.conn.Begin(ctx); err != nil {
		x.Close()
		return nil, err
	}
	return x, nil
}

// Close implements io.Closer. A statement that reaches its time limit calls it while readers are open.
// They then fail.
func (x *transaction) Close() error {
	x.endQueries()
	x.turn <- struct{}{}
	defer x.endTurn()
	if r := x.active; r != nil {
		r.stop()
	}
	x.conn.Close()
	x.lookout.Close()
	return nil
}

// takeTurn waits for the connection, and frees it of the query of any other reader than r, which may be nil.
// If it succeeds, the caller must call endTurn.
func (x *transaction) takeTurn(ctx context.Context, r *directReader) error {
	select {
	case x.turn <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	if other := x.active; other != nil && other != r && (r == nil || r.err == nil) {
		other.readAhead(ctx)
	}
	return nil
}

func (x *transaction) endTurn() { <-x.turn }

// lock implements connectors.Current.Lock.
func (s tableSource) lock(ctx context.Context, statement connectors.SharedClientFunc) error {
	catalog, err := s.address.Connect(ctx)
	if err != nil {
		return err
	}
	defer catalog.Close()
	settings, t, err := lookUp(catalog, s.name)
	if err != nil {
		return err
	}
	x, err := joinTransaction(ctx, statement, catalog, s.address, settings)
	if err != nil {
		return err
	}
	if err := x.takeTurn(ctx, nil); err != nil {
		return err
	}
	defer x.endTurn()
	return x.lock(ctx, t)
}

// lock locks a table, unless it is locked already. The caller has the turn.
func (x *transaction) lock(ctx context.Context, t *server.Table) error {
	switch {
	case x.locked[t.Name]:
		return x.conn.Err()
	case x.hasSnapshot:
		return server.Invalid("the statement has begun to read its server before it needed table %s, which a "+
			"migration may have replaced since: first copy the table with CREATE TEMPORARY TABLE AS", t.Name)
	}
	err := x.conn.Lock(ctx, t, directStall)
	x.locked[t.Name] = err == nil
	return err
}

// admit locks a table, and checks that it can be read in the snapshot. Catalog is another connection.
func (x *transaction) admit(ctx context.Context, catalog *server.Conn, t *server.Table) error {
	if err := x.takeTurn(ctx, nil); err != nil {
		return err
	}
	defer x.endTurn()
	err := x.lock(ctx, t)
	if err == nil && t.IsView {
		err = catalog.CheckView(t)
	}
	if err != nil {
		return err
	}
	if x.first == nil {
		x.first = t // a single query needs no snapshot
		return nil
	}
	if err := x.checkEngine(catalog, x.first); err != nil {
		return err
	}
	return x.checkEngine(catalog, t)
}

// checkEngine returns an error if the snapshot does not cover a table or a view. The caller has the turn.
func (x *transaction) checkEngine(catalog *server.Conn, t *server.Table) error {
	switch {
	case t.Engine == "InnoDB", x.coveredViews[t.Name]:
		return nil
	case !t.IsView:
		return server.Invalid("table %s has the engine %s, which has no snapshots, so a statement cannot read "+
			"it twice or with other tables: run alter table %s engine = InnoDB", t.Name, t.Engine, t.SQL())
	}
	isCovered, err := catalog.HasSnapshots(t, directStall)
	if err != nil {
		return err
	}
	if !isCovered {
		return server.Invalid("view %s reads a table that has no snapshots, so a statement cannot read it twice or "+
			"with other tables: change the engine of its tables to InnoDB", t.Name)
	}
	x.coveredViews[t.Name] = true
	return nil
}

// directReader implements connectors.Reader for a direct read.
type directReader struct {
	x     *transaction
	ownsX bool

	next   func() (connectors.Chunk, int, bool) // also returns the size of the chunk
	stop   func()
	cancel context.CancelFunc // ends the query

	ready []connectors.Chunk // that Read has yet to return
	err   error              // that follows them; nil until the query has ended
}

// openDirect opens the only table of a request. Statement and keys are as in connectors.OpenRequest.
func openDirect(ctx context.Context, req connectors.LogRequest, statement connectors.SharedClientFunc,
	keys arrow.RecordBatch) (connectors.Reader, error) {
	req.Tables[0].Name, req.Tables[0].Position = req.Source, ""
	f, _, err := newFeed(req)
	if err != nil {
		return nil, err
	}
	t := f.tables[0]
	tracking := t.address
	tracking.TracksSession = true
	catalog, err := tracking.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer catalog.Close()
	settings, c, err := lookUp(catalog, t.name)
	if err != nil {
		return nil, err
	}
	if err := t.checkExcluded(c); err != nil {
		return nil, err
	}
	now := plancheck.Table{Name: t.name.String(), AnyKey: true}
	now.Read = func(f arrow.Field) (bool, string) { return t.readsColumn(c, f) }
	if err := plancheck.Compare(t.CapturedTable, now, plancheck.Stop); err != nil {
		return nil, t.Source.Capabilities().Advise(err, req.Source)
	}

	from, arguments := selectByKeys(c, keys)
	c.Key = nil // the job may not read it, and the query has no order
	t.adopt(c)
	q := server.Query{Table: c, SQL: t.selectList() + from, Arguments: arguments, Stall: directStall}
	q.Fields = t.checkFields

	r := &directReader{ownsX: statement == nil}
	if r.ownsX {
		r.x, err = beginTransaction(ctx, t.address, settings)
	} else {
		r.x, err = joinTransaction(ctx, statement, catalog, t.address, settings)
	}
	if err != nil {
		return nil, err
	}
	r.prepare(r.x.queries, f, q)
	if err := r.x.admit(ctx, catalog, c); err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

// joinTransaction returns the statement's transaction on the server to which catalog is connected.
func joinTransaction(ctx context.Context, statement connectors.SharedClientFunc, catalog *server.Conn,
	address server.Address, settings *server.Settings) (*transaction, error) {
	// The statement numbers its servers, because neither a host name nor Settings.ID identifies one.
	for n := 0; ; n++ {
		isNew := false
		shared, err := statement(fmt.Sprint("mysql ", n), func() (io.Closer, error) {
			isNew = true
			return beginTransaction(ctx, address, settings)
		})
		if err != nil {
			return nil, err
		}
		x := shared.(*transaction)
		if isNew {
			return x, nil
		}
		isSame, err := x.isOnServer(ctx, catalog, address, settings.ID)
		switch {
		case err != nil:
			return nil, err
		case !isSame:
			continue
		case x.settings.Account != settings.Account:
			return nil, server.Invalid("the statement reads one server as %s and as %s, which cannot share a snapshot: "+
				"use the same user and host in both urls", x.address, address)
		}
		return x, nil
	}
}

// isOnServer reports whether catalog, which has the given address and Settings.ID, reaches the transaction's server.
func (x *transaction) isOnServer(ctx context.Context, catalog *server.Conn, address server.Address, id string) (
	bool, error) {
	isSameAddress := x.address.String() == address.String()
	switch {
	case id != x.settings.ID && isSameAddress:
		return false, server.ErrTwoServers
	case id != x.settings.ID:
		return false, nil
	case isSameAddress:
		return true, nil
	}
	if err := x.takeTurn(ctx, nil); err != nil {
		return false, err
	}
	defer x.endTurn()
	return x.conn.SharesServer(ctx, catalog)
}

// prepare arranges for the first call of next to start a query, whose rows the feed's only table collects.
func (r *directReader) prepare(ctx context.Context, f *feed, q server.Query) {
	ctx, r.cancel = context.WithCancel(ctx)
	t := f.tables[0]
	r.next, r.stop = iter.Pull2(func(yield func(connectors.Chunk, int) bool) {
		q.Row = func(values []protocol.FieldValue) error {
			f.cells = t.appendCopied(f.cells[:0], values)
			t.at.Rows++
			f.appendRow(t, connectors.OpInsert, f.cells, t.at.Rows)
			if f.room() > 0 {
				return nil
			}
			bytes := f.bytes
			f.rows, f.bytes = 0, 0
			if !yield(t.chunk(), bytes) {
				return errReaderClosed
			}
			return nil
		}
		if r.err = r.x.conn.Read(ctx, q); r.err == nil {
			r.ready, r.err = append(r.ready, t.chunk()), io.EOF
		} else if rest := t.chunk(); rest.Rows != nil {
			rest.Rows.Release()
		}
		r.x.active = nil
	})
}

// fetch adds the next chunk to r.ready, or sets r.err. It returns the size of the chunk.
func (r *directReader) fetch(ctx context.Context) (bytes int) {
	defer context.AfterFunc(ctx, r.cancel)()
	r.x.active = r
	r.x.hasSnapshot = true
	chunk, bytes, ok := r.next()
	if ok {
		r.ready = append(r.ready, chunk)
	}
	return bytes
}

// readAhead ends the reader's query.
func (r *directReader) readAhead(ctx context.Context) {
	for bytes := 0; r.err == nil; bytes += r.fetch(ctx) {
		if bytes > maxReadAheadBytes {
			r.stop()
			r.err = server.Invalid("the statement reads several tables of a MySQL server at the same time, and one "+
				"has more than %d MiB left: select fewer columns, or create a materialized view", maxReadAheadBytes>>20)
			return
		}
	}
}

// Read implements connectors.Reader.
func (r *directReader) Read(ctx context.Context) (connectors.Chunk, error) {
	if err := ctx.Err(); err != nil {
		return connectors.Chunk{}, err
	}
	if err := r.x.takeTurn(ctx, r); err != nil {
		return connectors.Chunk{}, err
	}
	defer r.x.endTurn()
	if r.err == nil {
		r.fetch(ctx)
	}
	if len(r.ready) == 0 {
		return connectors.Chunk{}, r.err
	}
	chunk := r.ready[0]
	r.ready = r.ready[1:]
	return chunk, nil
}

// Close implements connectors.Reader. It ends an unfinished query, but not the statement's snapshot.
func (r *directReader) Close() error {
	r.x.turn <- struct{}{}
	r.stop()
	r.cancel()
	for _, chunk := range r.ready {
		if chunk.Rows != nil {
			chunk.Rows.Release()
		}
	}
	r.ready = nil
	r.x.endTurn()
	if r.ownsX {
		return r.x.Close()
	}
	return nil
}
