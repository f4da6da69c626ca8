package postgres

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
)

// Probe implements connectors.Prober.
func (s *Sink) Probe(ctx context.Context, _ connectors.Env) error {
	return s.with(ctx, s.connections().others, func(w *writer) error {
		noteSuperuser(ctx, w)
		return s.checkWritable(ctx, w.sinkConn)
	})
}

// diagnose reports the problems that a reader would encounter. If the table is missing, c is nil.
func (s Source) diagnose(ctx context.Context, db *pgx.Conn, req connectors.DescribeRequest, c *catalog) {
	f := s.feedToCheck(db, req)
	dryrun.Problem(ctx, s.Capabilities().Advise(f.load(), req.Source))
	t, setup := f.tables[0], s.checkSetup(ctx, db, c, f.slot)
	dryrun.Problem(ctx, setup)
	unreachable := f.identifyServer(ctx)
	f.closeIdle(ctx)
	if unreachable != nil && setup == nil {
		dryrun.Problem(ctx, fmt.Errorf("%w; check max_wal_senders and pg_hba.conf", unreachable))
	}
	if c == nil {
		return
	}
	if !t.at.follows() {
		dryrun.Problem(ctx, s.checkMayPublish(c, db.Config().User))
		dryrun.Problem(ctx, s.checkFirstStart(ctx, db, c, f.slot))
		return
	}
	var err error
	if t.at.Table != nil && !s.mirrors() {
		err = t.compare(t.at.Table, c)
	}
	if err == nil && unreachable == nil {
		err = f.checkPosition(ctx)
	}
	dryrun.Problem(ctx, s.Capabilities().Advise(err, req.Source))
}

// feedToCheck returns a feed for the table's committed position, which is never run.
func (s Source) feedToCheck(db *pgx.Conn, req connectors.DescribeRequest) *feed {
	// The columns that the job reads are not known yet, so openSample compares them.
	table := connectors.CapturedTable{Name: req.Source, Source: s, Schema: arrow.NewSchema(nil, nil),
		SkipLost: req.SkipLost}
	if req.Known != nil && len(req.Known.Splits) > 0 {
		table.Position = req.Known.Splits[0].Position
	}
	f := newFeed(connectors.LogRequest{Env: req.Env, Tables: []connectors.CapturedTable{table}})
	f.queries = db
	return f
}

// checkPosition is checkSlot for a feed that is never run.
func (f *feed) checkPosition(ctx context.Context) error {
	// A running job moves its slot past the checkpoint that we have read.
	var active bool
	err := f.queries.QueryRow(ctx, "select exists (select from pg_replication_slots where slot_name = $1 and active)",
		f.slot).Scan(&active)
	if err != nil || (active && f.history.Database == f.server.Database) {
		return err
	}
	if err := f.checkSlot(ctx); !errors.Is(err, errRestart) {
		return err
	}
	return nil
}

// checkLog implements connectors.DescribeRequest.ChecksLog.
func (s Source) checkLog(ctx context.Context, db *pgx.Conn, req connectors.DescribeRequest, c *catalog) error {
	f := s.feedToCheck(db, req)
	t := f.tables[0]
	if err := f.load(); err != nil || !t.at.follows() {
		return err
	}
	if was := t.at.Table; was != nil && c.isNamesakeOf(was) {
		return t.replaced(was, c)
	}
	defer f.closeIdle(ctx)
	if err := f.identifyServer(ctx); err != nil {
		return err
	}
	return f.checkPosition(ctx)
}

// checkFirstStart tests that the slot could be created.
func (s Source) checkFirstStart(ctx context.Context, db *pgx.Conn, c *catalog, slot string) error {
	var free int
	var exists, lost bool
	err := db.QueryRow(ctx, `select current_setting('max_replication_slots')::int - count(*),
			count(*) filter (where slot_name = $1) > 0,
			count(*) filter (where slot_name = $1 and wal_status = 'lost') > 0
		from pg_replication_slots`, slot).Scan(&free, &exists, &lost)
	if err != nil {
		return fmt.Errorf("read the replication slots: %w", err)
	}
	var f findings
	if free < 1 && !lost && !(exists && s.ChangesOnly) {
		f.add("", "%v", errNoFreeSlot)
	}
	if lost && !s.Create {
		f.add(dropSlot(slot)+";\n"+createSlot(slot, hasFailoverSlots(c.Server, c.Standby)),
			"replication slot %s has lost its log", slot)
	}
	if !exists && s.Create {
		dryrun.Note(ctx, "replication slot %s does not exist, so the job will create it", slot)
	}
	return f.err(" as an administrator")
}

// sampleReader reads a table with a plain query, which needs neither a slot nor a publication.
type sampleReader struct {
	feed *feed
	rows *rowStream // nil after the last row
}

func openSample(ctx context.Context, req connectors.OpenRequest, table connectors.CapturedTable) (connectors.Reader,
	error) {
	table.Name = req.Source
	f := newFeed(logRequest(req, table))
	committed, err := decodePosition(table.Position)
	if err != nil {
		return nil, err
	}
	db, err := f.db.connect(ctx)
	if err != nil {
		return nil, err
	}
	f.server.Started = serverOf(db.PgConn())
	t := f.tables[0]
	c, err := t.source.readCatalog(ctx, db, req.Source)
	if err == nil && committed.follows() && committed.Table != nil && !t.source.mirrors() {
		err = t.compare(committed.Table, c)
	}
	if err == nil && c.ForeignCode != "" {
		err = invalid("table %s cannot be read, because %s", t.source.Table, c.ForeignCode)
	}
	if err == nil && t.source.mirror != nil && table.Described != nil {
		err = t.checkDescribed(ctx, db, c)
	}
	for _, name := range t.columns {
		if err == nil && c.column(name) == nil {
			err = invalid("table %s has no column %q", t.source.Table, name)
		}
	}
	if err != nil {
		closeNow(db)
		return nil, t.source.Capabilities().Advise(err, req.Source)
	}
	f.queries, t.at = db, position{Copying: true}
	t.define(&c.definition, c)
	t.setLayout(t.columns)
	r := &sampleReader{feed: f}
	if err := r.start(ctx, t); err != nil {
		_ = r.Close() // never fails
		return nil, fmt.Errorf("read table %s: %w", t.source.Table, err)
	}
	return r, nil
}

// checkDescribed fails if a name now denotes another column than was described, which may be an excluded one.
func (t *capture) checkDescribed(ctx context.Context, db *pgx.Conn, c *catalog) error {
	incarnation, err := incarnationOf(ctx, db)
	if err != nil {
		return err
	}
	now := c.objectIDs(incarnation, t.source.Table).identity(connectors.Identity{})
	return compareIdentities(connectors.IdentityOf(t.Described), now, t.Schema)
}

// start starts the query. The check has its own connection, so that its lock does not last until the last row.
func (r *sampleReader) start(ctx context.Context, t *capture) error {
	checker, err := r.feed.connect(ctx)
	if err != nil {
		return err
	}
	defer closeNow(checker)
	return t.reading().admit(ctx, checker, lockTimeout, func(a admission) (err error) {
		r.rows, err = a.query(quoteList(t.columns), "true").start(ctx, r.feed.queries.PgConn())
		if err == nil && t.source.mirror != nil {
			return t.catalog.checkFields(r.rows.fields)
		}
		return err
	})
}

// Read implements connectors.Reader.
func (r *sampleReader) Read(ctx context.Context) (connectors.Chunk, error) {
	if r.rows == nil {
		return connectors.Chunk{}, io.EOF
	}
	f, t := r.feed, r.feed.tables[0]
	var row tuple
	for f.rows, f.bytes = 0, 0; !f.full(); {
		values, ok, err := r.rows.next()
		if err != nil {
			return connectors.Chunk{}, err
		} else if !ok {
			r.rows.stop()
			r.rows = nil
			break
		}
		row.setNullable(values)
		f.appendRow(t, connectors.OpInsert, &row)
	}
	return t.chunk(ctx, t.at.encodeShared())
}

// Close implements connectors.Reader.
func (r *sampleReader) Close() error {
	if r.rows != nil {
		r.rows.stop()
	}
	closeNow(r.feed.queries)
	return nil
}
