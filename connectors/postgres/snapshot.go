package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/endprobe"
	"github.com/sabot-stream/sabot/connectors/internal/plancheck"
)

// minPatience is how far the log first trails while a snapshot is pending.
const minPatience = 200 * time.Millisecond

var errNoFreeSlot = invalid("a snapshot needs a free replication slot: drop an unused one, or raise " +
	"max_replication_slots")

// snapshot copies the rows that are still to be copied, and leaves all tables at the snapshot's
// LSN.
//
// A snapshot does not survive its connection, so an interrupted copy continues under a newer one.
// The rows that were copied before are first brought up to that snapshot from the log. The job
// therefore always holds a subset of one state of the database, which satisfies the same unique
// constraints.
func (f *feed) snapshot(ctx context.Context) error {
	slot, err := f.prepare(ctx)
	if err != nil {
		return err
	}
	tables := f.dueTables()
	if len(tables) == 0 { // all have been postponed
		return nil
	}
	var db *pgx.Conn
	var p *pendingSnapshot
	if r := f.takeRenewal(tables); r != nil {
		db, p = r.db, r.pendingSnapshot
	} else if db, err = f.connect(ctx); err != nil {
		return err
	}
	defer release(db)
	if p == nil {
		p = f.newPendingSnapshot()
	}
	turn := &copyTurn{began: f.began}
	if f.lsn == 0 {
		if err := f.beginAtSnapshot(ctx, db, slot); err != nil {
			return err
		}
		f.history = historyAt(f.server.origin, f.lsn)
	} else {
		if err := f.followToSnapshot(ctx, db, p, turn); errors.Is(err, errNoFreeSlot) {
			return cmp.Or(f.postponeAll(tables, err), errRestart)
		} else if err != nil {
			return err
		}
		if !f.streamsChangesOf(tables) {
			f.history.recordSnapshot(f.lsn)
		}
	}
	// The tables that follow the log have just been verified.
	fresh := slices.DeleteFunc(slices.Clone(tables), func(t *capture) bool { return t.at.follows() })
	if err := f.verify(ctx, db, fresh); err != nil {
		return err
	}
	if slices.ContainsFunc(tables, (*capture).wantsRows) { // otherwise there may be no snapshot
		f.answer(p.probe)
	}
	if turn.hasFreeSlot, err = f.hasFreeSlot(ctx); err != nil {
		return err
	}
	if err := f.copyTables(ctx, db, tables, turn); err != nil {
		return err
	}
	return f.flush(ctx)
}

// streamsChangesOf reports whether the stream includes the publications of these tables. If so, the last
// transaction in the history is also the last that can have changed their rows in the snapshot. The stream
// omits a table's changes from before it joined the publication. But a failover that loses such a change
// also loses the membership, and the table's verification notices that.
func (f *feed) streamsChangesOf(tables []*capture) bool {
	streamed := f.publications(true)
	for _, t := range tables {
		if !slices.Contains(streamed, t.source.publication()) {
			return false
		}
	}
	return true
}

// beginAtSnapshot opens a snapshot on db for a feed that has no place in the log yet.
func (f *feed) beginAtSnapshot(ctx context.Context, db *pgx.Conn, slot slotState) (err error) {
	needsSnapshot := func(t *capture) bool { return t.Position != "" || !t.source.ChangesOnly }
	if slot.confirmed != 0 && !slices.ContainsFunc(f.tables, needsSnapshot) {
		f.lsn = slot.confirmed // without a copy, a slot created by the user marks the start
		return nil
	}
	if f.lsn, err = f.awaitSnapshot(ctx, db, slot.exists, false); err != nil || !slot.exists {
		return err
	}
	return f.takeOverSlot(ctx, f.lsn)
}

// pendingSnapshot is a snapshot that may be waiting for open transactions. The log continues
// meanwhile, but must not pass the snapshot's LSN, which is not known yet. The server reports that
// LSN right after it has written it, so the stream trails the end of the log by feed.patience. If
// it passes the snapshot all the same, the feed takes another one with twice the patience.
type pendingSnapshot struct {
	probe endprobe.ID // which it answers, because it follows all earlier commits

	done    chan struct{} // closed once the next four fields are set
	through int64         // the server's time before it began; see serverTime
	at      lsn
	err     error
	held    *heldSnapshot // until the log has reached it; nil after an error

	isReady bool // the feed has seen done
	cleared lsn  // the stream may advance up to here
}

func (f *feed) newPendingSnapshot() *pendingSnapshot {
	return &pendingSnapshot{probe: f.probes.Begin(), done: make(chan struct{})}
}

// await waits for the snapshot for at most the given time.
func (p *pendingSnapshot) await(d time.Duration) {
	timer := wall.NewTimer(d)
	defer timer.Stop()
	select {
	case <-p.done:
		p.isReady = true
	case <-timer.C:
	}
}

// followToSnapshot opens a snapshot on db, unless p has one from a renewal. It delivers the log up to its
// LSN, so that earlier rows and newly copied rows belong to the same state of the database.
func (f *feed) followToSnapshot(ctx context.Context, db *pgx.Conn, p *pendingSnapshot, turn *copyTurn) (err error) {
	defer func() {
		if lost := p.held.resume(); err == nil && errors.Is(lost, errBlocking) {
			err = errRestart
		} else if err == nil {
			err = lost
		}
	}()
	stopWaiting := func() {}
	if p.at == 0 {
		if p.through, err = f.serverTime(ctx, f.queries); err != nil {
			return err
		}
		attempt, cancel := context.WithCancel(ctx)
		go func() {
			defer close(p.done)
			if p.at, p.err = f.awaitSnapshot(attempt, db, true, true); p.err == nil {
				p.held, _ = holdSnapshot(ctx, db)
			}
		}()
		stopWaiting = func() {
			cancel()
			<-p.done
		}
		defer stopWaiting()
	}
	f.endSnapshot = func() {
		stopWaiting()
		_ = p.held.resume() // The snapshot is given up either way.
		closeNow(db)
		p.err = errRestart
	}
	defer func() { f.endSnapshot = nil }()
	p.await(f.patience)
	isLate, streamed := !p.isReady, wall.Now()
	if p.isReady && p.err != nil {
		return p.err
	}
	if err := f.follow(ctx, p, nil); err != nil {
		return err
	}
	f.patience = minPatience
	// A long time in the log, for a backlog or for open transactions, must not earn a long turn.
	turn.began = turn.began.Add(max(0, wall.Now().Sub(streamed)-minProbedTurn))
	if isLate { // the stream has verified a catalog that may be older than the snapshot
		if err := f.verify(ctx, f.queries, f.followingTables()); err != nil {
			return err
		}
	}
	f.through, f.hasHeartbeat = max(f.through, p.through), true
	if err := f.flush(ctx); err != nil {
		return err
	}
	return p.err // The snapshot may have been given up meanwhile.
}

// limit is called before the stream advances to an LSN. It returns the LSN of the snapshot at which
// the stream must stop, or 0 if there is none yet.
func (s *logStream) limit(ctx context.Context, at lsn) (lsn, error) {
	p := s.snapshot
	switch {
	case p == nil:
		return 0, nil
	case p.isReady:
		return p.at, nil
	case at > p.cleared:
		end, err := s.endOfLog(ctx)
		if err != nil {
			return 0, err
		}
		p.cleared = max(at, end)
		p.await(s.patience)
	}
	select {
	case <-p.done:
		p.isReady = true
	default:
		return 0, nil
	}
	switch {
	case p.err != nil:
		return 0, p.err
	case p.at <= s.lsn: // at the same LSN, it may have read the transaction that commits there
		s.patience *= 2
		return 0, errRestart
	}
	return p.at, nil
}

// prepare checks the tables that have not been read yet and publishes them. It returns the state of
// the slot.
func (f *feed) prepare(ctx context.Context) (slotState, error) {
	slot, err := f.readSlot(ctx, f.slot)
	if err != nil {
		return slot, err
	}
	// An invalidated slot cannot be repaired, only replaced.
	if slot.invalidated != "" {
		if !f.tables[0].source.createsSlot() {
			return slot, invalid("replication slot %s %s. Run this SQL:\n\n%s;\n%s;\n", f.slot, slot.invalidated,
				dropSlot(f.slot), createSlot(f.slot, hasFailoverSlots(f.server.version, f.server.Standby)))
		}
		slot = slotState{}
		if _, err := f.queries.Exec(ctx, dropSlot(f.slot)); err != nil {
			return slot, fmt.Errorf("drop replication slot %s: %w", f.slot, err)
		}
	}
	// Publish the tables before the snapshot, so that the log covers every change after it.
	var mirrored []*capture
	for _, t := range f.dueTables() {
		if t.at.follows() {
			continue
		}
		t.at.Table, t.at.Copied, t.at.Step = nil, 0, 0
		if t.source.mirror != nil {
			mirrored = append(mirrored, t)
			continue
		}
		c, err := t.source.readCatalog(ctx, f.queries, cmp.Or(t.Declared, t.Name))
		if err == nil {
			err = t.source.checkSetup(ctx, f.queries, c, f.slot)
		}
		if err != nil {
			return slot, plancheck.Blame(t.Name, err)
		}
		if sql := t.source.publishTable(c); sql != "" {
			f.dropRenewal()
			err := publishSafely(ctx, f.queries, c.table, setLockTimeout(f.publishingWait(ctx, c.OID))+"; "+sql)
			if sqlState(err) == uniqueViolation || sqlState(err) == duplicateObject {
				return slot, errRestart // another job was faster
			} else if err != nil {
				if err := f.postpone(t, fmt.Errorf("%s: %w", sql, err)); err != nil {
					return slot, err
				}
			}
			slot.confirmed = 0 // the log before this point cannot be decoded with the publication
		}
	}
	return slot, f.publishMirrored(ctx, mirrored)
}

// awaitSnapshot is beginSnapshot for a copy that cannot continue without it. followsLog says whether the
// feed reads the log meanwhile.
func (f *feed) awaitSnapshot(ctx context.Context, db *pgx.Conn, temporary, followsLog bool) (lsn, error) {
	waiting := "the snapshot is waiting for open transactions on the server to end"
	if f.server.Standby {
		waiting = "the snapshot is waiting for the primary to log its open transactions; if the primary is idle, " +
			"run select pg_log_standby_snapshot() there"
	}
	// A long wait counts as an outage, so that a run with --until-idle ends.
	warned := make(chan struct{})
	slow := time.AfterFunc(10*time.Second, func() {
		f.log.Warn(waiting, "slot", f.slot)
		f.waiting.Store(&connectors.Outage{Since: wall.Now(), Err: errors.New(waiting), OfCopy: followsLog})
		close(warned)
	})
	at, err := f.beginSnapshot(ctx, db, temporary)
	if !slow.Stop() {
		<-warned
		f.waiting.Store(nil)
	}
	return at, err
}

// beginSnapshot opens a transaction on db that sees exactly the transactions that commit before the
// returned LSN. Only the creation of a slot provides such a snapshot, so a temporary slot is used
// if the job has its own.
func (f *feed) beginSnapshot(ctx context.Context, db *pgx.Conn, temporary bool) (at lsn, err error) {
	conn, err := f.replication(ctx)
	if err != nil {
		return 0, err
	}
	defer conn.Close(ctx)
	name, options := identifier(f.slot), ""
	if temporary {
		name = identifier(slotName("sabot_snapshot_"+wall.Random(8))) + " TEMPORARY"
	} else if hasFailoverSlots(f.server.version, f.server.Standby) {
		options = " (FAILOVER true)"
	}
	// If this process were killed, its sender and its slot would otherwise last until the open transactions end.
	if err := noticeDisconnects(ctx, conn, time.Second); err != nil {
		return 0, err
	}
	row, err := queryText(ctx, conn, "CREATE_REPLICATION_SLOT "+name+" LOGICAL pgoutput"+options, 3)
	switch {
	case sqlState(err) == limitExceeded:
		return 0, errNoFreeSlot
	case sqlState(err) == duplicateObject:
		return 0, errRestart
	case err != nil:
		return 0, fmt.Errorf("create replication slot %s: %w", name, err)
	}
	// The result has the slot's consistent point and an exported snapshot. The snapshot must be
	// imported while the replication connection is still open.
	if err := at.UnmarshalText([]byte(row[1])); err != nil {
		return 0, errMessage
	}
	return at, importSnapshot(ctx, db, row[2])
}
