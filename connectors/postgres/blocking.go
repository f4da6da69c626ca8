package postgres

import (
	"context"
	"time"
)

// A read can hold up another session in four ways:
//
//   - DDL waits for its lock on a table.
//   - CREATE INDEX CONCURRENTLY, on any table of the database, waits for its snapshot.
//   - A vacuum waits for the page at which its scan has stopped, or for a chance to truncate the table.
//   - On a standby, the replay of the log waits for its lock, its snapshot or its page. Commits on the
//     primary may be waiting for that replay.
//
// The first two appear in pg_locks. The others are wait events, which only a user with pg_read_all_stats can see.
// For any other user, a stalled read gives way to every vacuum of its table, and a replay that stands still
// counts as a conflict. The server does not say for which query its replay waits, so all reads give way.

// blockingQuery returns the fields of an observation. $1 has the readers, $2 is the least wait for a lock, and
// $3 says whether a reader is stalled.
//
// It ignores a wait for SHARE UPDATE EXCLUSIVE, which holds up no reads or writes, and may come from another
// readSession. pg_blocking_pids knows nothing of the process that replays the log, so locks are also compared
// directly. A received log that ends with a page may end inside a record, which cannot be replayed yet.
const blockingQuery = `
with locks as materialized (select *, pid = any ($1::int[] || pg_backend_pid()) as ours from pg_locks),
tables as (select database, relation from locks where ours and granted and relation >= ` + firstUserOID + `)
select exists (select from locks where case
		when granted or ours or mode = 'ShareUpdateExclusiveLock'
			or waitstart < clock_timestamp() - $2::text::interval is not true then false
		when mode = 'AccessExclusiveLock' and (database, relation) in (table tables) then true
		else pg_blocking_pids(pid) && ($1::int[] || pg_backend_pid()) end),
	exists (select from locks l, pg_stat_get_activity(l.pid) a
		where mode = 'ShareUpdateExclusiveLock' and granted and not ours and (database, relation) in (table tables)
			and case when backend_type is null then $3::bool else wait_event_type in ('BufferPin', 'Buffer')
				or wait_event = 'VacuumTruncate' and backend_type = 'client backend' end),
	coalesce(pg_last_wal_replay_lsn() - '0/0', 0)::bigint,
	case when pg_is_in_recovery() then coalesce(pg_last_wal_receive_lsn() > pg_last_wal_replay_lsn(), false)
		and coalesce((select bool_or(coalesce(wait_event_type in ('Lock', 'BufferPin', 'Buffer')
				or wait_event like 'RecoveryConflict%', false)) from pg_stat_activity where backend_type = 'startup'),
			(pg_last_wal_receive_lsn() - '0/0') % current_setting('wal_block_size')::int <> 0
				and current_setting('recovery_min_apply_delay') = '0' and not pg_is_wal_replay_paused())
		else false end`

// observation is the result of one look at the server.
type observation struct {
	lockWaits   bool  // a session has waited long for a lock or a snapshot of the reads
	vacuumWaits bool  // a vacuum is waiting for the reads at this moment, or may be
	replayed    int64 // the LSN up to which a standby has replayed its log
	replayWaits bool  // the replay is waiting for some query at this moment, or may be
}

// isBlocking reports whether the reads must give way. A wait without a known start must also appear in the
// previous observation.
func (o observation) isBlocking(last observation) bool {
	standsStill := o.replayWaits && last.replayWaits && o.replayed == last.replayed
	return o.lockWaits || (o.vacuumWaits && last.vacuumWaits) || standsStill
}

// checkBlocking returns errBlocking if the readers or the observer hold up another session.
func (s *readSession) checkBlocking(ctx context.Context, observer beginner) error {
	s.mu.Lock()
	pids := s.pids
	isStalled := !s.stalledSince.IsZero() && wall.Now().Sub(s.stalledSince) >= maxBlocking
	s.mu.Unlock()
	var now observation
	// Within a transaction, the server would otherwise repeat its first answer about other sessions.
	err := observer.QueryRow(ctx, "select pg_stat_clear_snapshot()").Scan(nil)
	if err == nil {
		err = observer.QueryRow(ctx, blockingQuery, pids, (maxBlocking/2).String(), isStalled).
			Scan(&now.lockWaits, &now.vacuumWaits, &now.replayed, &now.replayWaits)
	}
	if err != nil {
		return err
	}
	isBlocking := now.isBlocking(s.last)
	s.last = now
	if isBlocking {
		return errBlocking
	}
	return nil
}

// noteStall records that a reader waits for its consumer, until end is called.
func (s *readSession) noteStall() (end func()) {
	set := func(since time.Time) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.stalledSince = since
	}
	set(wall.Now())
	return func() { set(time.Time{}) }
}
