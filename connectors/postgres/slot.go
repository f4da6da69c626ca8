package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/sabot-stream/sabot/connectors"
)

// slotState is a row of pg_replication_slots.
type slotState struct {
	exists      bool
	invalidated string // why the server has given up the slot; empty if it has not
	confirmed   lsn    // the slot provides the transactions that commit from here on
}

// invalidations explains the values of pg_replication_slots.invalidation_reason.
var invalidations = map[string]string{
	"wal_removed":            "has lost its log (see max_slot_wal_keep_size)",
	"rows_removed":           "was invalidated by a conflict with recovery (see hot_standby_feedback)",
	"wal_level_insufficient": "was invalidated because the primary's wal_level is not logical",
	"idle_timeout":           "was invalidated while the job was down (see idle_replication_slot_timeout)",
}

func (f *feed) readSlot(ctx context.Context, name string) (s slotState, err error) {
	var confirmed *int64
	var reason string
	var mirrored bool
	// Some of these columns are missing before version 17, so they are read from JSON.
	err = f.queries.QueryRow(ctx, `select (confirmed_flush_lsn - '0/0')::bigint,
			coalesce(j ->> 'invalidation_reason', case when j ->> 'conflicting' = 'true' then 'rows_removed'
				when wal_status = 'lost' then 'wal_removed' else '' end),
			pg_is_in_recovery() and j ->> 'synced' is not distinct from 'true'
		from pg_replication_slots s, to_jsonb(s) j where slot_name = $1 and database = current_database()`, name).
		Scan(&confirmed, &reason, &mirrored)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return s, nil
	case err != nil:
		return s, fmt.Errorf("find replication slot %s: %w", name, err)
	case mirrored: // worth a few retries, because the standby may be about to be promoted
		return s, fmt.Errorf("replication slot %s is synchronized from the primary, and cannot be read on a standby: "+
			"connect to the primary, or choose another slot", name)
	case confirmed == nil:
		return s, retry("replication slot %s is still being created", name)
	case reason != "":
		s.invalidated = cmp.Or(invalidations[reason], "was invalidated ("+reason+")")
	}
	s.exists, s.confirmed = true, lsn(*confirmed)
	return s, nil
}

// checkSlot verifies that the slot still has all changes after the position, and in the same history.
// Otherwise the server would silently start at the oldest change that it retains. The last part of the
// test is left in f.replay.
func (f *feed) checkSlot(ctx context.Context) error {
	if len(f.publications(true)) == 0 { // no table depends on the log
		return nil
	}
	slot, err := f.readSlot(ctx, f.slot)
	if err != nil {
		return err
	}
	end, err := f.endOfLog(ctx)
	if err != nil {
		return err
	}
	v := f.history.judge(f.lsn, f.until, logState{f.server, slot.confirmed, end, checksum(f.publications(true))})
	ahead := slot.confirmed > f.lsn
	if !slot.exists && f.history.Started != f.server.Started { // The URL may be the same, and lead elsewhere.
		f.log.Warn("the server lacks the job's replication slot; if the job has read another server before, that one "+
			"may still retain its log for the slot", "slot", f.slot, "remedy there", dropSlot(f.slot))
	}
	switch {
	case v.outcome == diverges && (!ahead || f.history.Database != f.server.Database):
		return f.skipGap(ctx, connectors.Diverged, v.why)
	case !slot.exists:
		return f.skipGap(ctx, connectors.Incomplete, "replication slot "+f.slot+" no longer exists")
	case slot.invalidated != "":
		return f.skipGap(ctx, connectors.Incomplete, "replication slot "+f.slot+" "+slot.invalidated)
	case ahead:
		return f.skipGap(ctx, connectors.Incomplete, "replication slot "+f.slot+" is ahead of the job, as after a "+
			"savepoint restore, if the slot was created again, or if another job reads it")
	case v.outcome == lags:
		return retry("%s", v.why)
	case v.outcome == rewinds:
		f.lsn, f.history = v.at, f.history.rewind(f.server.origin, v.at)
		return f.restart(ctx)
	case v.outcome == unproven:
		return f.resolveDoubt(ctx, v.why)
	}
	f.replay = &v.replay
	f.confirmation.confirmed = slot.confirmed
	f.confirmation.due = 0 // It may belong to an earlier history. If not, the next status finds it again.
	return nil
}

// restart delivers the positions, and returns errRestart on success.
func (f *feed) restart(ctx context.Context) error {
	return cmp.Or(f.flush(ctx), errRestart)
}

// logChanged returns the error for a log that is incomplete or has diverged. It concerns all tables
// of the slot.
func (t *capture) logChanged(kind connectors.ChangeKind, why string) error {
	subject := "database " + t.source.database().name()
	if kind == connectors.Incomplete {
		subject = "the log of " + subject
	}
	return connectors.Changed(kind, subject, why)
}

// skipGap handles a log that does not continue the position. It fails, or schedules the snapshots
// that the user has allowed. It always returns an error, which is errRestart on success.
func (f *feed) skipGap(ctx context.Context, kind connectors.ChangeKind, why string) error {
	// The gap affects all tables. A request for one snapshot extends to all tables that may skip
	// changes. For each of the others, the user must accept the loss.
	requested := slices.ContainsFunc(f.tables, func(t *capture) bool { return t.at.Resync })
	for _, t := range f.tables {
		switch {
		case !t.at.follows():
			continue
		case !t.SkipLost && !t.at.Resync && !(requested && t.maySkipChanges()):
			return t.logChanged(kind, why)
		case t.source.mirrors() && t.at.Resync: // This table's snapshot has been requested already.
		case t.source.mirrors():
			f.env.ReportNewCopy(t.source.Table, why)
		default:
			f.log.Warn("changes are lost", "table", t.source.Table, "reason", why)
			t.skipsGap = true
		}
		t.at = position{Copying: true, Truncate: t.source.mirrors(), Resync: true}
	}
	f.lsn, f.until, f.history = 0, 0, history{}
	return f.restart(ctx)
}

// resolveDoubt handles a log that may or may not continue the position. An ordinary crash can cause
// that, so a table that may skip changes gets a new snapshot. The others need the user's consent.
func (f *feed) resolveDoubt(ctx context.Context, why string) error {
	for _, t := range f.tables {
		switch {
		case !t.at.follows():
		case !t.maySkipChanges() && !t.SkipLost && !t.at.Resync:
			return t.logChanged(connectors.Diverged, why)
		case t.source.mirrors():
			f.env.ReportNewCopy(t.source.Table, why)
			t.at = recopy()
		}
	}
	f.history = historyAt(f.server.origin, f.lsn)
	return f.restart(ctx)
}

// slotTimeout bounds how long a new owner of a slot waits for the previous owner's connection to
// end.
const slotTimeout = 30 * time.Second

// closeTimeout is how long the server may take to release the slot of a connection that a feed has
// closed.
const closeTimeout = 2 * time.Second

// acquireSlot starts to stream the log, from the last change before the position if the slot has it.
func (f *feed) acquireSlot(ctx context.Context) (*logConn, error) {
	sql := fmt.Sprintf(`START_REPLICATION SLOT %s LOGICAL %s (proto_version '1', publication_names %s)`,
		identifier(f.slot), f.history.Last.LSN, literal(quoteList(f.publications(true))))
	for began := wall.Now(); ; {
		conn, err := f.replication(ctx)
		if err != nil {
			return nil, err
		}
		if err = startStream(ctx, conn, sql); err == nil {
			return &logConn{PgConn: conn, publications: checksum(f.publications(true)),
				relations: map[uint32]relation{}, partitioned: map[uint32]bool{}}, nil
		}
		_ = conn.Close(ctx)  // the first error is the reason
		if !transient(err) { // not wrapped, so that the next attempt checks the slot and explains it
			return nil, fmt.Errorf("read replication slot %s: %v", f.slot, err)
		}
		if sqlState(err) != objectInUse || wall.Now().Sub(began) > slotTimeout {
			return nil, retry("read replication slot %s: %w", f.slot, err)
		}
		// The slot is in use. If a previous owner of the tables holds it, terminate that
		// connection, which also fences the owner. A connection of this process closes without
		// intervention, unless it belongs to another reader, or its end has not reached the server.
		var holder string
		err = f.queries.QueryRow(ctx, `select coalesce(max(a.application_name), '')
			from pg_replication_slots s join pg_stat_activity a on a.pid = s.active_pid where s.slot_name = $1`,
			f.slot).Scan(&holder)
		isLost := holder == f.application && wall.Now().Sub(began) > closeTimeout
		own := strings.HasPrefix(holder, f.process) && !isLost
		if err == nil && own && wall.Now().Sub(began) > slotTimeout/3 {
			return nil, invalid("another source of this job reads replication slot %s: give both the same url and "+
				"slot to share it, or give each its own slot", f.slot)
		}
		if err == nil && !own {
			_, err = f.queries.Exec(ctx, `select pg_terminate_backend(active_pid) from pg_replication_slots
				where slot_name = $1 and active`, f.slot)
		}
		if err != nil {
			return nil, fmt.Errorf("terminate the previous reader of replication slot %s: %w", f.slot, err)
		}
		if err := wall.Sleep(ctx, 50*time.Millisecond); err != nil {
			return nil, err
		}
	}
}

// startStream sends START_REPLICATION and waits for the beginning of the stream.
func startStream(ctx context.Context, conn *pgconn.PgConn, sql string) error {
	conn.Frontend().Send(&pgproto3.Query{String: sql})
	if err := conn.Frontend().Flush(); err != nil {
		return err
	}
	for {
		message, err := conn.ReceiveMessage(ctx)
		if err != nil {
			return err
		}
		switch m := message.(type) {
		case *pgproto3.CopyBothResponse:
			return nil
		case *pgproto3.ErrorResponse:
			return pgconn.ErrorResponseToPgError(m)
		}
	}
}
