package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
)

// slotState is a row of pg_replication_slots.
type slotState struct {
	exists      bool
	invalidated bool // the server has removed log that the slot needs
	confirmed   lsn  // the slot provides the transactions that commit from here on
}

func (f *feed) readSlot(ctx context.Context, name string) (s slotState, err error) {
	var confirmed *int64
	err = f.queries.QueryRow(ctx, `select (confirmed_flush_lsn - '0/0')::bigint, wal_status is not distinct from 'lost'
		from pg_replication_slots where slot_name = $1 and database = current_database()`, name).
		Scan(&confirmed, &s.invalidated)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return s, nil
	case err != nil:
		return s, fmt.Errorf("find replication slot %s: %w", name, err)
	case confirmed == nil:
		return s, fmt.Errorf("replication slot %s is still being created", name)
	}
	s.exists, s.confirmed = true, lsn(*confirmed)
	return s, nil
}

// checkSlot verifies that the slot still has all changes after the position. Otherwise the server
// would silently start at the oldest change that it retains.
func (f *feed) checkSlot(ctx context.Context) error {
	if len(f.publications(true)) == 0 { // no table depends on the log
		return nil
	}
	slot, err := f.readSlot(ctx, f.slot)
	if err != nil {
		return err
	}
	if f.lsn == 0 { // a position of an earlier version, at the beginning of its slot
		f.lsn = slot.confirmed
	}
	end, err := f.endOfLog(ctx)
	why := ""
	switch {
	case err != nil:
		return err
	case !slot.exists:
		why = "no longer exists"
	case slot.invalidated:
		why = "has lost its log (see max_slot_wal_keep_size)"
	case slot.confirmed > f.lsn:
		why = "is ahead of the job, as after a savepoint restore or if another job reads it"
	case end < f.lsn:
		why = "belongs to a server that is behind the job, as after a restore from a backup"
	default:
		return nil
	}
	// The gap affects all tables. A snapshot repairs a mirrored table, so a request for one of them
	// extends to all. The other tables lose changes, which the user must accept for each.
	requested := slices.ContainsFunc(f.tables, func(t *capture) bool { return t.at.Resync })
	for _, t := range f.tables {
		switch {
		case !t.at.follows():
			continue
		case !t.SkipLost && !t.at.Resync && !(requested && t.source.mirrors()):
			return t.diverged("replication slot %s %s, so changes of table %s are missing", f.slot, why, t.source.Table)
		case t.source.mirrors():
			f.log.Warn("taking a new snapshot", "table", t.source.Table, "reason", "replication slot "+f.slot+" "+why)
		default:
			legacy := t.source.legacySlot(f.job)
			if old, err := f.readSlot(ctx, legacy); err != nil {
				return err
			} else if old.exists && !slot.exists {
				return invalid("source %q: its unread changes are in the slot of an earlier version: set slot: %s, "+
					"or drop that slot to skip them", t.Name, legacy)
			}
			f.log.Warn("changes are lost", "table", t.source.Table, "reason", "replication slot "+f.slot+" "+why)
		}
		t.at = position{Copying: true, Truncate: t.source.mirrors(), Resync: true}
	}
	f.lsn, f.until = 0, 0
	if err := f.flush(ctx); err != nil {
		return err
	}
	return errRestart
}

// slotTimeout bounds how long a new owner of a slot waits for the previous owner's connection to
// end.
const slotTimeout = 30 * time.Second

// acquireSlot starts to stream the log from the position.
func (f *feed) acquireSlot(ctx context.Context) (*pgconn.PgConn, error) {
	sql := fmt.Sprintf(`START_REPLICATION SLOT %s LOGICAL %s (proto_version '1', publication_names %s)`,
		identifier(f.slot), f.lsn, literal(quoteList(f.publications(true))))
	for began := wall.Now(); ; {
		conn, err := f.replication(ctx)
		if err != nil {
			return nil, err
		}
		if err = startStream(ctx, conn, sql); err == nil {
			return conn, nil
		}
		_ = conn.Close(ctx) // the first error is the reason
		if sqlState(err) != objectInUse || wall.Now().Sub(began) > slotTimeout {
			return nil, fmt.Errorf("read replication slot %s: %v", f.slot, err) // the next attempt checks the slot
		}
		// The slot is in use. If a previous owner of the tables holds it, terminate that
		// connection, which also fences the owner. A connection of this process closes without
		// intervention, unless it belongs to another reader.
		var own bool
		err = f.queries.QueryRow(ctx, `select coalesce(bool_or(a.application_name = $2), false)
			from pg_replication_slots s join pg_stat_activity a on a.pid = s.active_pid where s.slot_name = $1`,
			f.slot, f.process).Scan(&own)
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
