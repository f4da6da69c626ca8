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
)

// minPatience is how long the log first waits for a snapshot; see awaitSnapshot.
const minPatience = time.Second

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
	begin := f.beginSnapshot
	var turn *copyTurn
	if f.delaysTables() {
		begin, turn = f.awaitSnapshot, &copyTurn{began: wall.Now(), least: minTurn}
	}
	db, err := f.connect(ctx)
	if err != nil {
		return err
	}
	defer closeNow(db)
	at := slot.confirmed // without a copy, a slot created by the user marks the start
	needsSnapshot := func(t *capture) bool { return t.Position != "" || !t.source.ChangesOnly }
	if at == 0 || slices.ContainsFunc(f.tables, needsSnapshot) {
		at, err = begin(ctx, db, slot.exists)
		if errors.Is(err, errNoFreeSlot) && f.lsn != 0 {
			return f.postponeAll(tables, err)
		} else if err != nil {
			return err
		}
		if slot.exists && f.lsn == 0 { // a later snapshot still needs the log from f.lsn on
			if err := f.takeOverSlot(ctx, at); err != nil {
				return err
			}
		}
	}
	// Catch up first, so that earlier rows and newly copied rows belong to the same database state.
	if f.lsn != 0 {
		if err := f.follow(ctx, at, nil); err != nil {
			return err
		}
	}
	f.lsn, f.history = at, historyAt(f.server.origin, at)
	// The tables that follow the log have just been verified.
	fresh := slices.DeleteFunc(slices.Clone(tables), func(t *capture) bool { return t.at.follows() })
	if err := f.verify(ctx, db, fresh); err != nil {
		return err
	}
	if err := f.copyTables(ctx, db, tables, turn); err != nil {
		return err
	}
	return f.flush(ctx)
}

// awaitSnapshot is beginSnapshot for a copy that delays other tables. If open transactions keep the snapshot
// waiting, it follows the log until they have ended, and returns errRestart: the log may have passed the
// snapshot by then. The next attempt waits twice as long, because other transactions may always be open.
func (f *feed) awaitSnapshot(ctx context.Context, db *pgx.Conn, temporary bool) (lsn, error) {
	var at lsn
	var err error
	attempt, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		at, err = f.beginSnapshot(attempt, db, temporary)
	}()
	defer func() {
		cancel()
		<-done
	}()
	timer := wall.NewTimer(f.patience)
	defer timer.Stop()
	select {
	case <-done:
		f.patience = minPatience
		return at, err
	case <-timer.C:
	}
	f.patience *= 2
	if err := f.follow(ctx, 0, done); err != nil {
		return 0, err
	}
	<-done
	return 0, cmp.Or(err, f.restart(ctx))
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
		if !f.tables[0].source.Create {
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
		t.at.Table, t.at.Copied = nil, 0
		if t.source.mirror != nil {
			mirrored = append(mirrored, t)
			continue
		}
		c, err := t.source.readCatalog(ctx, f.queries, cmp.Or(t.Declared, t.Name))
		if err == nil {
			err = t.source.checkSetup(ctx, f.queries, c, f.slot)
		}
		if err != nil {
			return slot, fmt.Errorf("source %q: %w", t.Name, err)
		}
		if sql := t.source.publishTable(c); sql != "" {
			err := publishSafely(ctx, f.queries, c.table, sql)
			if sqlState(err) == uniqueViolation || sqlState(err) == duplicateObject {
				return slot, errRestart // another job was faster
			} else if err != nil {
				return slot, fmt.Errorf("source %q: %s: %w", t.Name, sql, err)
			}
			slot.confirmed = 0 // the log before this point cannot be decoded with the publication
		}
	}
	return slot, f.publishMirrored(ctx, mirrored)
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
	waiting := "the snapshot is waiting for open transactions on the server to end"
	if f.server.Standby {
		waiting = "the snapshot is waiting for the primary to log its open transactions; if the primary is idle, " +
			"run select pg_log_standby_snapshot() there"
	}
	// A long wait counts as an outage, so that a run with --until-idle ends.
	warned := make(chan struct{})
	slow := time.AfterFunc(10*time.Second, func() {
		f.log.Warn(waiting, "slot", f.slot)
		f.waiting.Store(&connectors.Outage{Since: wall.Now(), Err: errors.New(waiting)})
		close(warned)
	})
	row, err := queryText(ctx, conn, "CREATE_REPLICATION_SLOT "+name+" LOGICAL pgoutput"+options, 3)
	if !slow.Stop() {
		<-warned
		f.waiting.Store(nil)
	}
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
