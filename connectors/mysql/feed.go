package mysql

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/endprobe"
	"github.com/sabot-stream/sabot/connectors/internal/logfeed"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/column"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
	"github.com/sabot-stream/sabot/internal/clock"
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
	byName  map[connectors.TableName][]*table // by folded name

	conn     *server.Conn // for queries
	settings *server.Settings
	binlog   *server.Binlog
	charsets map[uint64]string
	mappings map[uint64]*mapping // by the id of a table in the log

	log          logPosition        // except for its GTIDs and Witness
	gtids        server.GTIDs       // the transactions that have been read
	last         server.Transaction // that has begun
	inside       bool               // of the last transaction
	xid          string             // of the last transaction, if it is an XA transaction
	touched      []*table           // by the last transaction
	caughtUp     bool
	probe        endprobe.ID // that began before the last lookup of the log's end
	reportedIdle bool        // the last delivery had CaughtUp
	nextCopy     int         // the index of the table whose turn it is

	rows, bytes     int  // collected and not yet delivered
	moved           bool // the positions have changed since the last delivery
	flushed         time.Time
	through         int64         // as in connectors.Changes
	heartbeat       time.Time     // when through was last taken from the server's clock
	creationChecked time.Time     // see readCreationTimes
	before          []column.Cell // buffers for a row
	after           []column.Cell
}

// mapping is a decoded table map event, which describes the row events that follow it.
type mapping struct {
	event  []byte // without its header, to recognize it
	tables []*table
	layout *column.Layout // nil without tables
	key    []string
}

// newFeed returns a feed without connections, and the place in the log of each table, which may be
// nil.
func newFeed(req connectors.LogRequest) (*feed, []*logPosition, error) {
	f := &feed{req: req, logger: cmp.Or(req.Log, slog.New(slog.DiscardHandler)), flushed: wall.Now()}
	f.last.Time = f.flushed
	var logs []*logPosition
	for _, captured := range req.Tables {
		p, err := decodePosition(captured.Position)
		if err != nil {
			return nil, nil, err
		}
		t := newTable(captured)
		t.at = p.Table
		t.setColumns(p.Columns)
		f.tables, logs = append(f.tables, t), append(logs, p.Log)
	}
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
	f.byName = map[connectors.TableName][]*table{}
	for _, t := range f.tables {
		name := f.settings.FoldTable(t.name)
		f.byName[name] = append(f.byName[name], t)
	}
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

func (f *feed) isCopying() bool {
	return slices.ContainsFunc(f.tables, func(t *table) bool { return t.at.Phase != complete })
}

// room returns the number of rows that the next delivery can still take.
func (f *feed) room() int {
	if f.bytes >= maxChunkBytes {
		return 0
	}
	return f.req.Pace.Limit(cmp.Or(f.req.MaxRows, defaultRows)) - f.rows
}

func (f *feed) appendRow(t *table, op string, row []column.Cell) {
	before := t.changes.Len()
	f.bytes += t.appendRow(op, row)
	f.rows++
	if t.changes.Len() > before { // otherwise it is a bad record
		f.setCommitTime(t)
	}
}

// setCommitTime gives the last change of a table the time of the current transaction, if there is
// one.
func (f *feed) setCommitTime(t *table) {
	if t.NeedsTimes && f.inside {
		t.changes.SetCommitTime(f.last.Time.UnixMicro())
	}
}

// flush delivers the collected rows with the positions after them. If there is nothing new, it only
// reports the lag.
func (f *feed) flush(ctx context.Context) error {
	for _, t := range f.touched {
		if t.follows() && t.step > t.at.Step && !f.last.XA {
			t.at.Step, f.log.Open = t.step, f.transaction()
			f.moved = true
		}
	}
	d := logfeed.Delivery{Since: f.last.Time}
	d.InTransaction = f.log.Open != "" || slices.ContainsFunc(f.tables, (*table).holdsResults)
	d.CaughtUp = f.caughtUp && !d.InTransaction && !f.isCopying()
	f.reportedIdle = d.CaughtUp
	if d.CaughtUp {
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
		c.After = joinPosition(log, t.columnsJSON, t.at)
		c.Unordered, c.Done = t.at.Phase != complete, t.done()
		if t.NeedsTimes {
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
	f.setCommitTime(t)
	advance()
	f.moved = true
	return f.flush(ctx)
}

// takes counts a change of a table in the current transaction, and reports whether it has yet to be
// returned.
func (f *feed) takes(t *table) bool {
	if t.step == 0 {
		f.touched = append(f.touched, t)
	}
	t.step++
	return t.step > t.at.Step
}

// copyAgain schedules a new copy of a table.
func (f *feed) copyAgain(t *table, why string) {
	f.logger.Warn("copying a table again", "table", t.name.String(), "reason", why)
	t.at = progress{Phase: waiting, Truncate: true, Resync: true, Prepared: t.at.Prepared}
	t.stale = true
	f.moved, f.caughtUp = true, false
}

// transaction names the current transaction in a message.
func (f *feed) transaction() string { return f.last.GTID.String() }
