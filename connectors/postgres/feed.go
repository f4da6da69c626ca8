package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/endprobe"
	"github.com/sabot-stream/sabot/connectors/internal/ledger"
	"github.com/sabot-stream/sabot/connectors/silence"
	"github.com/sabot-stream/sabot/internal/base/clock"
)

// wall is the clock for network deadlines.
var wall = clock.Real()

// process begins the application_name of this process's replication connections.
var process = "sabot " + wall.Random(8)

// errRestart makes a feed start over from its delivered positions, without a delay.
var errRestart = errors.New("restart the feed")

// errCopyDue is an errRestart whose only purpose is to begin a copy. The log could continue without it.
var errCopyDue = fmt.Errorf("%w for a copy", errRestart)

const (
	defaultRows   = 8192
	maxChunkBytes = 1 << 20
	queueDepth    = 4 // deliveries that may wait for the lane
)

// feed reads the tables of one replication slot. Other goroutines use only out and the atomic
// fields.
type feed struct {
	db      database
	slot    string
	process string
	env     connectors.Env
	log     *slog.Logger
	tables  []*capture

	// application names the replication connections of this feed, and of the earlier feeds for the
	// same source in this process.
	application string

	out       chan delivery // closed when the feed has ended with err
	err       error
	wake      func()
	probes    *endprobe.Tracker         // counts deliveries
	committed atomic.Pointer[position]  // the last that the job has committed, if it has an LSN
	end       atomic.Uint64             // of the server's log, as of the last verification; 0: unknown
	returned  atomic.Uint64             // Read has returned all before this LSN; 0 in a snapshot or transaction
	caughtUp  atomic.Int64              // when returned was last seen at end, in microseconds
	expires   atomic.Pointer[time.Time] // as in connectors.Lag; nil under backpressure
	outage    atomic.Pointer[connectors.Outage]
	waiting   atomic.Pointer[connectors.Outage] // set while a snapshot has waited long for open transactions

	patience    time.Duration // see pendingSnapshot
	began       time.Time     // the start of the session
	retries     connectors.Retries
	server      serverState                   // as of the beginning of the session
	incarnation string                        // likewise; only for mirrors
	cannotEmit  bool                          // the user may not write messages to the log
	idle        atomic.Pointer[pgconn.PgConn] // a replication connection for the next use
	queries     *pgx.Conn                     // for queries
	stream      *logConn                      // for the log; nil while it is not being read
	paused      *pausedStream                 // may be nil; it outlives a session that ends with errRestart
	renewal     *renewal                      // likewise
	endSnapshot func()                        // gives up the snapshot of the current copy; may be nil
	maxStall    time.Duration                 // tests shorten it

	confirmation confirmation

	decoder
	until   lsn       // as in position
	history history   // likewise
	replay  *replay   // nil once the stream has reached lsn
	since   time.Time // commit time of the last transaction
	partial bool      // the last delivery ended inside a transaction
	flushed time.Time // when positions were last delivered

	owesPosition bool // the log has advanced since then, without any rows

	needsTimes   bool  // some table does
	through      int64 // as in connectors.Changes
	hasHeartbeat bool  // through has reached the time of a verification
}

func newFeed(req connectors.LogRequest) *feed {
	tables := req.Tables
	f := &feed{
		decoder: decoder{maxRows: cmp.Or(req.MaxRows, defaultRows), maxBytes: maxChunkBytes, pace: req.Pace},
		env:     req.Env,
		log:     cmp.Or(req.Log, slog.New(slog.DiscardHandler)),
		out:     make(chan delivery, queueDepth),
		wake:    func() {},
		probes:  endprobe.New(),
		since:   wall.Now(),

		patience: minPatience,
		maxStall: maxStall,
	}
	for _, t := range tables {
		f.tables = append(f.tables, newCapture(t, req.Env))
		f.needsTimes = f.needsTimes || t.NeedsTimes
	}
	first := f.tables[0].source
	f.db, f.slot, f.process = first.database(), first.slot(req.Job), cmp.Or(first.process, process)
	f.application = fmt.Sprintf("%s %08x", f.process, checksum([]string{req.Job, f.tables[0].Name, first.Table}))
	return f
}

// run reads until ctx ends or the retry policy gives up. After any other error, it reconnects with
// backoff.
func (f *feed) run(ctx context.Context) {
	defer f.wake()
	defer close(f.out)
	ctx, closeClients := connectors.WithProcessClients(ctx)
	defer closeClients()
	defer func() {
		for _, t := range f.tables {
			t.discard()
		}
	}()
	for backoff := time.Duration(0); f.err == nil; {
		err := markTransient(f.session(ctx))
		f.end.Store(0)
		if errors.Is(err, errRestart) && ctx.Err() == nil {
			continue
		}
		f.closePaused(ctx)
		f.dropRenewal()
		if errors.Is(err, connectors.ErrReplan) {
			f.err = err
			return
		}
		if permanent(err) || errors.Is(err, errMessage) {
			err = sabot.WithKind(sabot.Invalid, err)
		}
		if f.err = cmp.Or(ctx.Err(), f.retries.GiveUp(wall.Now(), err)); f.err != nil {
			return
		}
		since := wall.Now()
		if previous := f.outage.Load(); previous != nil {
			since, backoff = previous.Since, min(2*backoff, 10*time.Second)
		} else {
			backoff = 100 * time.Millisecond
		}
		f.outage.Store(&connectors.Outage{Since: since, Err: err})
		f.log.Warn("reading from Postgres failed; retrying", "slot", f.slot, "wait", backoff, "error", err)
		f.err = wall.Sleep(ctx, backoff)
	}
}

// session reads from the delivered positions on, and returns only with an error.
func (f *feed) session(ctx context.Context) (err error) {
	if err := f.rewind(); err != nil {
		return err
	}
	f.db.group, f.began = &backendGroup{}, wall.Now()
	defer f.closeIdle(ctx)
	if err := f.identifyServer(ctx); err != nil {
		return err
	}
	if f.queries, err = f.connect(ctx); err != nil {
		return err
	}
	defer release(f.queries)
	if slices.ContainsFunc(f.tables, func(t *capture) bool { return t.source.mirror != nil }) {
		if f.incarnation, err = incarnationOf(ctx, f.queries); err != nil {
			return err
		}
	}
	err = f.read(ctx)
	if errors.Is(err, connectors.ErrReplan) { // if a table has lost its key, the application's updates are failing
		return cmp.Or(f.prune(ctx), err)
	}
	return err
}

// read copies the tables that need it, and follows the log.
func (f *feed) read(ctx context.Context) error {
	if !f.canResume() {
		f.closePaused(ctx)
	}
	if err := f.checkSlot(ctx); err != nil {
		return err
	}
	if f.markDue() {
		if err := f.snapshot(ctx); err != nil {
			return err
		}
	}
	f.dropRenewal() // Its tables have been postponed.
	if err := f.markSlot(ctx); err != nil {
		return err
	}
	return f.followUntilDue(ctx)
}

// load decodes the initial positions.
func (f *feed) load() (err error) {
	for _, t := range f.tables {
		if t.delivered, err = decodePosition(t.Position); err != nil {
			return err
		}
	}
	return f.rewind()
}

// rewind discards everything that was decoded since the last delivery.
func (f *feed) rewind() error {
	f.lsn, f.until, f.rows, f.bytes = 0, 0, 0, 0
	f.history, f.replay = history{}, nil
	f.confirmation.began = time.Time{} // An outage is no measure of the server's work.
	f.commitTime, f.through = 0, 0
	for _, t := range f.tables {
		t.discard()
		t.at, t.spool = t.delivered, nil
		if t.State != nil {
			t.State.Rollback()
		}
		if t.at.follows() && t.at.LSN >= f.lsn {
			f.lsn, f.until, f.history = t.at.LSN, t.at.Until, t.at.History
		}
	}
	for _, t := range f.tables {
		switch {
		case !t.at.follows() || t.at.LSN == f.lsn:
			// It continues with the others.
		case t.maySkipChanges(): // it was set aside while they advanced, or read through another slot
			f.env.ReportNewCopy(t.source.Table, "it was set aside, or read through another replication slot")
			f.copyAgain(t)
		default:
			return t.incomplete("it was read through another replication slot before")
		}
	}
	f.partial = f.inTransaction()
	return nil
}

func (f *feed) followingTables() []*capture {
	return slices.DeleteFunc(slices.Clone(f.tables), func(t *capture) bool { return !t.takesLog() })
}

func (f *feed) copying() bool {
	return slices.ContainsFunc(f.tables, func(t *capture) bool { return t.at.Copying })
}

// inTransaction reports whether the decoded rows end inside a transaction.
func (f *feed) inTransaction() bool { return f.lsn < f.until }

// publications returns the publications of all tables, or only of the tables that follow the log.
// The others may be newer than the position, and the server fails on changes that predate a
// publication.
func (f *feed) publications(following bool) (names []string) {
	for _, t := range f.tables {
		if name := t.source.publication(); (!following || t.takesLog()) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// flush delivers the decoded rows with the positions after them.
func (f *feed) flush(ctx context.Context) error {
	for _, t := range f.tables {
		if err := f.generate(ctx, t); err != nil {
			return err
		}
	}
	if f.until <= f.lsn {
		f.until = 0
	}
	// Rows count as progress, unless an error would make the copy of their table start over.
	if f.rows > 0 && !slices.ContainsFunc(f.tables, func(t *capture) bool { return t.at.Truncate }) {
		f.retries.Reset()
	}
	f.history.mark(f.lsn)
	chunks := make([]connectors.Chunk, len(f.tables))
	shared := position{LSN: f.lsn, Until: f.until, History: f.history}.encodeShared()
	for i, t := range f.tables {
		t.at.LSN, t.at.Until, t.at.History = f.lsn, f.until, f.history
		var err error
		if chunks[i], err = t.chunk(ctx, shared); err != nil {
			delivery{chunks: chunks}.release()
			return err
		}
		switch {
		case t.NeedsTimes && t.spool != nil: // Earlier changes are still to come.
			chunks[i].Changes.Through = t.spool.through
		case t.NeedsTimes:
			chunks[i].Changes.Through = f.through
		}
	}
	for i, t := range f.tables { // only now, so that an error above can undo all of their writes
		if t.State != nil {
			chunks[i].State = t.State.Seal()
		}
	}
	f.rows, f.bytes, f.partial, f.flushed = 0, 0, f.inTransaction(), wall.Now()
	f.owesPosition = false
	if err := f.deliver(ctx, chunks); err != nil {
		return err
	}
	for i, t := range f.tables {
		t.Position, t.delivered = chunks[i].After, t.at
	}
	for _, t := range f.tables {
		if t.lacksRow {
			t.lacksRow = false
			return f.resnapshot(ctx, t, "it has no key, and "+ledger.ErrMissing.Error())
		}
	}
	return nil
}

// noteAnswer records that the server has just answered.
func (f *feed) noteAnswer(ctx context.Context) {
	f.expires.Store(new(silence.Overdue(ctx, statusInterval)))
}

// hasDeliveredLog reports whether the flushed rows are a state of the tables that are not being
// copied, with any times that they need.
func (f *feed) hasDeliveredLog() bool { return !f.partial && (f.hasHeartbeat || !f.needsTimes) }

// deliver queues chunks for the reader. Without chunks, it only updates the reader's lag. Under
// backpressure it keeps the replication connection alive. It fails only if ctx ends.
func (f *feed) deliver(ctx context.Context, chunks []connectors.Chunk) error {
	d := delivery{chunks: chunks, inTransaction: f.partial, since: f.since}
	if f.hasDeliveredLog() && !f.copying() {
		d.read = f.lsn
	}
	f.noteAnswer(ctx)
	if len(f.out) == cap(f.out) { // nobody listens to the server until the lane reads again
		f.expires.Store(nil)
	}
	for began := wall.Now(); ; {
		keepalive := wall.NewTimer(statusInterval)
		select {
		case f.out <- d:
			keepalive.Stop()
			f.probes.Queued(1)
			f.noteAnswer(ctx)
			f.outage.Store(nil)
			f.wake()
			return nil
		case <-ctx.Done():
			keepalive.Stop()
			d.release()
			return ctx.Err()
		case <-keepalive.C:
			f.keepAlive(ctx)
			if wall.Now().Sub(began) >= f.maxStall {
				f.giveUpSnapshots()
			}
		}
	}
}
