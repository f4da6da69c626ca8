package mysql

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/endprobe"
	"github.com/sabot-stream/sabot/connectors/internal/ledger"
	"github.com/sabot-stream/sabot/connectors/internal/logfeed"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/column"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
)

var wall = clock.Real()

const (
	defaultRows   = 8192
	maxChunkBytes = 1 << 20
)

// feed is the state of one session: its connections, its place in the log, and the rows that it has
// yet to deliver. After an error, a new feed continues from the delivered positions.
type feed struct {
	req     connectors.LogRequest // whose tables have the delivered positions
	logger  *slog.Logger
	deliver logfeed.DeliverFunc
	probes  *endprobe.Tracker
	tables  []*table
	targets map[connectors.TableName][]target // by folded name

	conn     *server.Conn // for queries
	settings *server.Settings
	binlog   *server.Binlog
	charsets map[uint64]string
	mappings map[uint64]*mapping // by the id of a table in the log

	log          logPosition        // except for its GTIDs and Witness
	gtids        server.GTIDs       // the transactions that have been read
	last         server.Transaction // that has begun
	inside       bool               // of the last transaction
	touched      []*table           // by the last transaction
	caughtUp     bool
	probe        endprobe.ID // whose end the log has reached
	reportedIdle bool        // the last delivery had CaughtUp

	xid           string                // of the last transaction, if it prepares an XA transaction
	commitsXA     bool                  // the last transaction commits one
	preparing     heldEvents            // of the last transaction
	held          map[string]heldEvents // of prepared transactions, by XID
	heldBytes     int
	committedXIDs []string // the latest ones

	trusted map[tableUse]bool // the results of trusts since the last DDL

	links    links
	nextCopy int           // the index of the table whose turn it is
	isPaused bool          // the engine has no room for the next chunk of some copy
	wake     chan struct{} // see signal
	signaled atomic.Bool

	rows, bytes     int  // collected and not yet delivered
	moved           bool // the positions have changed since the last delivery
	flushed         time.Time
	through         int64           // as in connectors.Changes
	heartbeat       time.Time       // when through was last taken from the server's clock
	creationChecked time.Time       // see readCreationTimes
	changes         []ledger.Change // buffers for the rows of an event
	cells           []column.Cell
}

// newFeed returns a feed without connections, and the place in the log of each table, which may be
// nil.
func newFeed(req connectors.LogRequest) (*feed, []*logPosition, error) {
	f := &feed{req: req, logger: cmp.Or(req.Log, slog.New(slog.DiscardHandler)), flushed: wall.Now()}
	f.last.Time = f.flushed
	f.held, f.trusted = map[string]heldEvents{}, map[tableUse]bool{}
	f.wake = make(chan struct{}, 1)
	var logs []*logPosition
	for _, captured := range req.Tables {
		p, err := decodePosition(captured.Position)
		if err != nil {
			return nil, nil, err
		}
		t := newTable(captured)
		t.at, t.rowLimit = p.Table, req.RowLimit
		f.links.limit = max(f.links.limit, t.copyConnections)
		t.setColumns(p.Columns)
		f.tables, logs = append(f.tables, t), append(logs, p.Log)
	}
	f.links.limit = cmp.Or(f.links.limit, defaultCopyConnections)
	return f, logs, nil
}

// connect opens the connection for queries. If it succeeds, the caller must close it.
func (f *feed) connect(ctx context.Context) (err error) {
	if f.conn, err = f.tables[0].address.Connect(ctx); err != nil {
		return err
	}
	if err := f.checkSettings(); err != nil {
		f.conn.Close()
		return err
	}
	f.links.lookout = f.tables[0].address.NewLookout(f.settings.ID)
	return nil
}

func (f *feed) checkSettings() (err error) {
	if f.settings, err = f.conn.Settings(); err != nil {
		return err
	}
	return f.settings.Err()
}

// filter returns the tables that meet a condition.
func (f *feed) filter(keep func(*table) bool) []*table {
	return slices.DeleteFunc(slices.Clone(f.tables), func(t *table) bool { return !keep(t) })
}

// isCopying reports whether some table needs more than the log to catch up.
func (f *feed) isCopying() bool {
	return slices.ContainsFunc(f.tables, func(t *table) bool {
		return t.at.Phase != complete || t.hasRepairs() || t.at.Refresh != nil || t.spools()
	})
}

// signal makes the feed attend to its reads. Any goroutine may call it.
func (f *feed) signal() {
	f.signaled.Store(true)
	base.Signal(f.wake)
}

// deliveryRows returns the number of rows that a delivery can take.
func (f *feed) deliveryRows() int { return f.req.Pace.Limit(cmp.Or(f.req.MaxRows, defaultRows)) }

// room returns the number of rows that the next delivery can still take.
func (f *feed) room() int {
	if f.bytes >= maxChunkBytes {
		return 0
	}
	return f.deliveryRows() - f.rows
}

// countWrite accounts for a write to a table's state, which needs a delivery even if it returns no row.
func (f *feed) countWrite() {
	const typicalBytes = 64
	f.bytes, f.moved = f.bytes+typicalBytes, true
}

// yield delivers the collected rows if there is no room for more.
func (f *feed) yield(ctx context.Context) error {
	if f.room() > 0 {
		return nil
	}
	return f.flush(ctx)
}

// appendRow collects a change. ID is the row's connectors.RowID, if the table has that column.
func (f *feed) appendRow(t *table, op string, row []column.Cell, id int64) {
	before := t.changes.Len()
	f.bytes += t.appendRow(op, row, id)
	f.rows++
	if t.changes.Len() > before && t.NeedsTimes && t.commitTime != 0 { // a bad record adds no change
		t.changes.SetCommitTime(t.commitTime)
	}
}

// flush delivers the collected rows with the positions after them. If there is nothing new, it only
// reports the lag.
func (f *feed) flush(ctx context.Context) error {
	for _, t := range f.touched {
		if t.follows() && t.step > t.at.Step {
			t.at.Step, f.log.Open = t.step, f.transaction()
			f.moved = true
		}
	}
	d := logfeed.Delivery{Since: f.last.Time}
	d.InTransaction = f.log.Open != "" || slices.ContainsFunc(f.tables, (*table).isBehind)
	d.CaughtUp = f.caughtUp && !d.InTransaction && !f.isCopying()
	f.reportedIdle = d.CaughtUp
	// A probe waits for no copy, but a verification relies on it to see the repaired rows.
	if !d.InTransaction && !slices.ContainsFunc(f.tables, (*table).hasRepairs) {
		d.Answers = f.probe
	}
	if f.rows > 0 || f.moved {
		d.Chunks = f.chunks()
	}
	f.rows, f.bytes = 0, 0
	f.moved, f.flushed = false, wall.Now()
	for i, c := range d.Chunks { // a failed delivery is never followed by another session
		f.req.Tables[i].Position = c.After
	}
	return f.deliver(ctx, d)
}

func (f *feed) chunks() []connectors.Chunk {
	f.log.GTIDs = f.gtids.String()
	f.log.Witness = cmp.Or(f.binlog.Witness(), f.log.Witness)
	log := toJSON(f.log)
	chunks := make([]connectors.Chunk, len(f.tables))
	for i, t := range f.tables {
		c := t.chunk()
		c.FollowsGap, t.skipsGap = t.skipsGap, false
		c.After, c.State = joinPosition(log, t.columnsJSON, t.at), t.State.Seal()
		c.Unordered, c.Done = t.at.Phase != complete, t.done()
		if t.NeedsTimes && t.at.Phase == complete && !t.isBehind() {
			c.Changes.Through = f.through
		}
		chunks[i] = c
	}
	return chunks
}

// truncate delivers the truncation of a table as a separate chunk. The engine may take checkpoints
// while it retracts the rows, so the position before it is delivered first. Advance moves the
// position past it.
func (f *feed) truncate(ctx context.Context, t *table, advance func()) error {
	if err := f.flush(ctx); err != nil {
		return err
	}
	t.appendTruncation()
	if t.NeedsTimes && f.inside {
		t.changes.SetCommitTime(f.last.Time.UnixMicro())
	}
	advance()
	f.moved = true
	return f.flush(ctx)
}

// count counts a step of a table in the current transaction.
func (f *feed) count(t *table) {
	if t.step == 0 {
		f.touched = append(f.touched, t)
	}
	t.step++
}

// step applies the next change of a table in the current transaction, unless the position is past it. A change
// counts when it begins and when it ends. A position in between makes the next session apply it again.
func (f *feed) step(t *table, apply func() error) error {
	f.count(t)
	if t.step >= t.at.Step {
		if err := apply(); err != nil {
			return err
		}
	}
	f.count(t)
	return nil
}

// maxRestarts is the number of incomplete copies in a row at which a mirrored table is set aside.
// Any other table then fails, if the log is the cause; see feed.abandon.
const maxRestarts = 10

// copyAgain schedules a new copy of a table.
func (f *feed) copyAgain(t *table, why string) {
	f.req.ReportNewCopy(t.name.String(), why)
	f.stopReads(t)
	was := t.at
	t.at = progress{Phase: waiting, Truncate: true, Resync: true, Single: was.Single, Restarts: was.Restarts}
	if was.Phase == copying || was.Phase == copied {
		t.at.Restarts++
	}
	if t.at.Restarts >= maxRestarts && t.role == mirrored {
		f.setAside(t, fmt.Sprintf("its copy has started over %d times, most recently because %s", maxRestarts, why),
			"remove that cause, or exclude the table")
	}
	t.stale, t.doubts = true, doubts{}
	t.rowBytes, t.chunks = 0, 0
	f.moved, f.caughtUp = true, false
	f.signal()
	if t.role == mirrored && was.Phase == complete {
		f.copyForQueries(t.name)
	}
}

// copyForQueries schedules new copies for the queries of a mirrored table; see
// connectors.MirroredTable.Queried.
func (f *feed) copyForQueries(name connectors.TableName) {
	for _, t := range f.tables {
		if t.role == queried && t.maySkipChanges() && t.name == name && t.follows() {
			f.copyAgain(t, "its destination is copied again")
		}
	}
}

// transaction names the current transaction in a message.
func (f *feed) transaction() string { return f.last.GTID.String() }
