package postgres

import (
	"context"
	"errors"
	"fmt"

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
	// The columns that the job reads are not known yet, so openCurrent compares them.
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
	if lost && !s.createsSlot() {
		f.add(dropSlot(slot)+";\n"+createSlot(slot, hasFailoverSlots(c.Server, c.Standby)),
			"replication slot %s has lost its log", slot)
	}
	if !exists && s.createsSlot() {
		dryrun.Note(ctx, "replication slot %s does not exist, so the job will create it", slot)
	}
	return f.err(" as an administrator")
}

// noteRowSecurity warns in a check if the table has row-level security.
func (c *catalog) noteRowSecurity(ctx context.Context) {
	if c.HasRowSecurity {
		dryrun.Note(ctx, "%s", connectors.RowSecurityWarning)
	}
}
