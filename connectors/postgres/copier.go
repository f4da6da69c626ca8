package postgres

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/storage/readahead"
)

const (
	copyConnections = 4
	rangesAhead     = 4
	blocksPerRange  = 4
	rangesPerTurn   = 4 * rangesAhead // at least, if the job takes as many rows as in the previous turn
	minRangeRows    = 256
	// maxBlocks is the number of blocks that a copier may hold.
	maxBlocks = (rangesAhead + 2) * (blocksPerRange + 2)
	// connectDelay separates the starts of the connections, so that a short copy needs only one.
	connectDelay = 100 * time.Millisecond
	// awaitSlowJob turns off the timeouts with which a slow job would never finish a copy that cannot resume.
	awaitSlowJob = "set local idle_in_transaction_session_timeout = 0; set local tcp_user_timeout = 0"
)

// copier reads tables on several connections that share a snapshot. Each connection claims the next
// range of keys, and decodes it into blocks, which the feed takes in order.
//
// Because of that order, a position is a single key. Each range takes its own lock, so DDL waits
// for a range, and not for the whole copy. Ranges of pages would need no index, but updates and
// rewrites move rows between them, so they could not resume under a new snapshot.
type copier struct {
	ranges chan *keyRange // in the order of the tables and their keys
	limits decoder

	claiming sync.Mutex
	tables   []*tableCopy // those with unclaimed ranges
	// keyless is closed once the last table without a key has been read; it may be nil. The next table is
	// not read ahead, because its lock could make that copy give way, and start over.
	keyless chan struct{}

	session  *readSession
	canceled <-chan struct{}
	cause    func() error // of the cancellation
	running  sync.WaitGroup
}

// tableCopy is the rest of a table to copy.
type tableCopy struct {
	model     *capture // is never changed; each connection decodes with a fork of it
	read      tableRead
	op        string
	rangeRows int
	unclaimed string   // the predicate for the rows outside the claimed ranges
	bound     []string // the last key of these ranges; nil if there is none

	isFiltered bool // by a repair, whose rows form a single range
	// whole, unless it is nil, replaces the ranges with one query, whose rows have no order.
	whole func(context.Context, admission) (boundQuery, error)
}

// startsOver reports whether giving way would undo the progress of a copy.
func (t *tableCopy) startsOver() bool { return len(t.model.order) == 0 && t.whole == nil }

// keyRange is a part of a table.
type keyRange struct {
	table  *tableCopy
	rows   *rowStream
	last   bool // of the table
	blocks chan block
	err    error         // valid once blocks is closed
	ended  chan struct{} // closed after blocks
}

// block has consecutive rows of a range, up to the size of a chunk.
type block struct {
	connectors.Chunk
	rows, bytes int
	key         []string // of the last row
	last        bool     // of the table; it may be empty

	taken chan struct{} // nil unless its connection waits for the consumer
}

// take lets the connection that has read the block continue, and returns the block.
func (b block) take() block {
	if b.taken != nil {
		close(b.taken)
	}
	return b
}

func (b block) release() {
	if b.Rows != nil {
		b.Rows.Release()
	}
}

// blockBytes returns the size of a block. Full chunks would take half the heap of a small process, which
// would then spend its time collecting garbage.
func blockBytes(ctx context.Context) int {
	const least = 64 << 10
	return int(min(maxChunkBytes, max(least, readahead.Limit(ctx)/maxBlocks)))
}

func (f *feed) newTableCopy(ctx context.Context, t *capture) *tableCopy {
	c := &tableCopy{model: t.fork(), read: t.reading(), op: connectors.OpInsert, unclaimed: "true", bound: t.at.After}
	if t.at.After != nil {
		c.unclaimed = t.order.predicate(">", t.at.After)
	}
	if t.at.Repair != nil {
		c.unclaimed, c.isFiltered = c.unclaimed+" and "+t.repairPredicate(), true
	}
	if t.at.Refresh || (t.at.After != nil && !t.order.comparable()) { // the log may have brought the row
		c.op = connectors.OpUpdate
	}
	blockRows := int64(f.maxRows)
	if t.catalog.Rows > 0 && t.catalog.Bytes > 0 {
		blockRows = min(blockRows, int64(blockBytes(ctx))*t.catalog.Rows/t.catalog.Bytes)
	}
	c.rangeRows = blocksPerRange * int(blockRows)
	if t.at.Copied > t.copiedBefore {
		// The ranges that are read ahead are lost at the end of each turn.
		c.rangeRows = min(c.rangeRows, int(t.at.Copied-t.copiedBefore)/rangesPerTurn)
	}
	c.rangeRows = max(minRangeRows, c.rangeRows)
	t.copiedBefore = t.at.Copied
	return c
}

// startCopier begins to read tables as the transaction of db sees them, and ends that transaction. The
// caller must use neither db nor f.queries until it has called stop.
func (f *feed) startCopier(ctx context.Context, db *pgx.Conn, tables []*tableCopy, connections int) (*copier, error) {
	var snapshot string
	if connections > 1 {
		if err := db.QueryRow(ctx, "select pg_export_snapshot()").Scan(&snapshot); err != nil {
			return nil, fmt.Errorf("export the snapshot: %w", err)
		}
	}
	c := &copier{ranges: make(chan *keyRange, rangesAhead), tables: tables,
		limits: decoder{lsn: f.lsn, maxRows: f.maxRows, maxBytes: blockBytes(ctx), pace: f.pace}}
	c.session, ctx = startReading(ctx, f.queries)
	c.canceled, c.cause = ctx.Done(), func() error { return context.Cause(ctx) }
	c.running.Go(func() { c.work(ctx, db) })
	for i := 1; i < connections; i++ {
		c.running.Go(func() {
			if wall.Sleep(ctx, time.Duration(i)*connectDelay) != nil || !c.needsHelp() {
				return
			}
			// The copy can do without this connection, as when the server has none to spare.
			db, err := f.connect(ctx)
			if err != nil {
				return
			}
			defer release(db)
			if importSnapshot(ctx, db, snapshot) == nil {
				c.work(ctx, db)
			}
		})
	}
	return c, nil
}

func importSnapshot(ctx context.Context, db *pgx.Conn, name string) error {
	_, err := db.PgConn().Exec(ctx, "begin isolation level repeatable read read only; set transaction snapshot "+
		literal(name)).ReadAll()
	return err
}

// stop ends the reads, and releases the blocks that were not taken. Current may be nil.
func (c *copier) stop(current *keyRange) {
	c.session.stop()
	c.running.Wait()
	close(c.ranges)
	current.release()
	for r := range c.ranges {
		r.release()
	}
}

func (r *keyRange) release() {
	if r != nil {
		for b := range r.blocks {
			b.release()
		}
	}
}

// needsHelp reports whether a further connection would speed up the copy.
func (c *copier) needsHelp() bool {
	if len(c.ranges) == cap(c.ranges) { // The job is slower than the server.
		return false
	}
	c.claiming.Lock()
	defer c.claiming.Unlock()
	return len(c.tables) > 0
}

// work reads ranges until there are no more, or one fails.
func (c *copier) work(ctx context.Context, db *pgx.Conn) {
	c.session.watch(db.PgConn().PID())
	defer c.session.unwatch(db.PgConn().PID())
	var table *tableCopy
	var t *capture
	for {
		r := c.claim(ctx, db.PgConn())
		if r == nil {
			endTransaction(ctx, db)
			return
		}
		if r.table != table {
			table, t = r.table, r.table.model.fork()
		}
		if r.err == nil {
			r.err = c.read(ctx, r, t)
		}
		if r.rows != nil {
			r.rows.stop()
		}
		failed := r.err != nil
		if failed && ctx.Err() != nil {
			r.err = context.Cause(ctx)
		}
		close(r.blocks)
		close(r.ended)
		if failed {
			closeNow(db) // That ends its query.
			return
		}
	}
}

// claim queues and returns the next range, with its table locked and its query started on db. It
// returns nil if there is none.
func (c *copier) claim(ctx context.Context, db *pgconn.PgConn) *keyRange {
	c.claiming.Lock()
	defer c.claiming.Unlock()
	if len(c.tables) == 0 {
		return nil
	}
	if c.keyless != nil {
		<-c.keyless // It ends with ctx, too.
	}
	// The range is queued first, so that no lock is held while the queue is full. The feed reads
	// its other fields only after a block.
	t := c.tables[0]
	r := &keyRange{table: t, blocks: make(chan block, blocksPerRange+1), ended: make(chan struct{})}
	select {
	case c.ranges <- r:
	case <-ctx.Done():
		return nil
	}
	if t.startsOver() {
		c.keyless = r.ended
		if _, r.err = db.Exec(ctx, awaitSlowJob).ReadAll(); r.err != nil {
			c.tables = nil
			return r
		}
	}
	r.rows, r.err = c.session.start(ctx, db, t.read, func(a admission) (q boundQuery, err error) {
		q, r.last, err = t.nextRange(ctx, db, a)
		return q, err
	})
	switch {
	case r.err != nil:
		c.tables = nil
	case r.last:
		c.tables = c.tables[1:]
	}
	return r
}

// nextRange chooses the next range, and returns its query.
func (t *tableCopy) nextRange(ctx context.Context, db *pgconn.PgConn, a admission) (
	q boundQuery, isLast bool, err error) {
	if t.whole != nil {
		q, err = t.whole(ctx, a)
		return q, true, err
	}
	end, err := t.endOfRange(ctx, db, a)
	if err != nil {
		return q, false, err
	}
	rest, order := t.unclaimed, t.model.order
	if end != nil {
		rest += " and " + order.indexed().predicate("<=", end)
		t.unclaimed, t.bound = order.indexed().predicate(">", end), end
	}
	if len(order) > 0 {
		rest += " order by " + order.columns()
	}
	return a.query(quoteList(t.model.layout), rest), end == nil, nil
}

// endOfRange returns the key at which the next range ends, or nil if it has the rest of the table.
func (t *tableCopy) endOfRange(ctx context.Context, db *pgconn.PgConn, a admission) (end []string, err error) {
	prefix := t.model.order.indexed()
	if len(prefix) == 0 || t.isFiltered { // without an index on the order, each range would scan the whole table
		return nil, nil
	}
	where := "true"
	if t.bound != nil {
		where = prefix.predicate(">", t.bound)
	}
	rest := fmt.Sprintf("%s order by %s offset %d limit 1", where, prefix.columns(), t.rangeRows-1)
	result := a.query(prefix.columns(), rest).run(ctx, db)
	if result.Err != nil || len(result.Rows) == 0 {
		return nil, result.Err
	}
	for _, value := range result.Rows[0] {
		end = append(end, string(value))
	}
	return end, t.model.at.Table.checkFields(result.FieldDescriptions)
}

// read decodes a range with t.
func (c *copier) read(ctx context.Context, r *keyRange, t *capture) error {
	d := c.limits
	key := make([][]byte, len(t.keyAt)) // of the last row, whose buffer the next message overwrites
	send := func(last bool) error {
		b := block{Chunk: t.takeRows(), rows: d.rows, bytes: d.bytes, last: last}
		for _, value := range key {
			b.key = append(b.key, string(value))
		}
		if d.bytes > 2*maxChunkBytes { // A full queue of large rows would not fit in memory.
			b.taken = make(chan struct{})
		}
		d.rows, d.bytes = 0, 0
		if !r.table.startsOver() {
			defer c.session.noteStall()()
		}
		select {
		case r.blocks <- b:
		case <-ctx.Done():
			b.release()
			return ctx.Err()
		}
		if b.taken == nil {
			return nil
		}
		select {
		case <-b.taken:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	var row tuple
	for {
		values, ok, err := r.rows.next()
		if err != nil {
			return err
		} else if !ok {
			break
		}
		if d.rows == 0 {
			t.build.Reserve()
		}
		row.setNullable(values)
		// For the destination of a mirror, the bad record already sets the table aside.
		if err := t.checkIdentified(&row); err != nil && !t.source.takesUpserts() {
			return err
		}
		d.appendRow(t, r.table.op, &row)
		for i, at := range t.keyAt {
			key[i] = append(key[i][:0], row.values[at]...)
		}
		if d.full() {
			if err := send(false); err != nil {
				return err
			}
		}
	}
	if d.rows > 0 || r.last {
		return send(r.last)
	}
	return nil
}
