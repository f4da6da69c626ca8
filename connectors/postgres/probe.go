package postgres

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/connectors/internal/endprobe"
)

// streamProbe is the probe that a replication connection works on; see connectors.EndProber.
type streamProbe struct {
	id endprobe.ID // 0: none
	activityMark
	passed bool // the stream has been seen at end, or beyond
}

// activityMark changes whenever the catalog may have changed. The end of the log alone would miss a
// commit that becomes visible long after it is logged, as when it waits for a synchronous standby.
type activityMark struct {
	end      lsn
	snapshot string // lists the transactions that have not finished
}

// hasNewProbe reports whether a probe waits for the stream to find its end.
func (s *logStream) hasNewProbe() bool { return s.probes.Pending() > s.probe.id }

// beginProbe finds the end for the latest probe. The caller must verify the tables afterwards.
func (s *logStream) beginProbe(ctx context.Context) (activityMark, error) {
	id := s.probes.Begin()
	end, snapshot, err := s.endOfCommits(ctx)
	if err == nil {
		s.probe = streamProbe{id: id, activityMark: activityMark{end, snapshot}}
	}
	return s.probe.activityMark, err
}

// readActivity returns the current mark, whose end is that of endOfLog.
func (f *feed) readActivity(ctx context.Context) (mark activityMark, _ error) {
	var end int64
	err := f.queries.QueryRow(ctx, `select (case when pg_is_in_recovery() then pg_last_wal_replay_lsn()
		else pg_current_wal_flush_lsn() end - '0/0')::bigint, txid_current_snapshot()::text`).Scan(&end, &mark.snapshot)
	if err != nil {
		return mark, fmt.Errorf("find the end of the log: %w", err)
	}
	mark.end = lsn(end)
	return mark, nil
}

// verifyForProbe begins a probe between two periodic verifications. The log does not show that a
// table has left its publication, say, so without a verification a stale view would pass for fresh.
func (s *logStream) verifyForProbe(ctx context.Context) error {
	mark, err := s.beginProbe(ctx)
	if err != nil || mark == s.verifiedMark {
		return err
	}
	return s.verifyUpTo(ctx, max(mark.end, s.verified), mark)
}

// passesProbe reports whether the stream has just passed the end of its probe, between two
// transactions.
func (s *logStream) passesProbe() bool {
	if s.probe.id == 0 || s.probe.passed || s.open || s.replay != nil || s.lsn < s.probe.end {
		return false
	}
	s.probe.passed = true
	return true
}

// answerProbe ends the probe if everything before its end has been delivered.
func (s *logStream) answerProbe() {
	if s.probe.id != 0 && !s.open && s.lsn >= s.probe.end && s.answer(s.probe.id) {
		s.probe = streamProbe{}
	}
}

// answer ends a probe whose end the log has reached, and reports whether it could. A probe waits
// for no copy, but a verification relies on it to see the rows that it has asked to repair.
func (f *feed) answer(probe endprobe.ID) bool {
	repairsKeys := func(t *capture) bool { return t.at.Repair != nil && len(t.at.Repair.Keys) > 0 }
	if f.rows > 0 || !f.hasDeliveredLog() || slices.ContainsFunc(f.tables, repairsKeys) {
		return false
	}
	f.probes.Answer(probe)
	f.wake()
	return true
}

// interruptForProbes ends the current read of a replication connection at each probe, until stop is
// called.
func (f *feed) interruptForProbes(conn net.Conn) (stop func()) {
	return f.probes.OnRequest(func() {
		_ = conn.SetReadDeadline(time.Unix(1, 0)) // if the connection is closed, the read fails anyway
	})
}

// endOfCommits returns an LSN that follows all commits so far, and that the stream will reach soon.
// It also returns activityMark.snapshot.
//
// The flush position would miss commits with synchronous_commit = off. The insert position may
// follow records of an open transaction, which nothing flushes for many seconds. So if the two
// differ, an empty message is committed, which flushes the log. On a standby, the end is the replay
// position.
func (f *feed) endOfCommits(ctx context.Context) (_ lsn, snapshot string, err error) {
	var inserted, flushed int64
	err = f.queries.QueryRow(ctx, `select
		(case when standby then pg_last_wal_replay_lsn() else pg_current_wal_insert_lsn() end - '0/0')::bigint,
		(case when standby then pg_last_wal_replay_lsn() else pg_current_wal_flush_lsn() end - '0/0')::bigint,
		txid_current_snapshot()::text
		from pg_is_in_recovery() standby`).Scan(&inserted, &flushed, &snapshot)
	if err != nil {
		return 0, "", fmt.Errorf("find the end of the log: %w", err)
	}
	if flushed >= inserted {
		return lsn(inserted), snapshot, nil
	}
	end := inserted
	if !f.cannotEmit {
		// The commit must not wait for a synchronous standby.
		err = f.queries.QueryRow(ctx, `select (pg_logical_emit_message(true, 'sabot', ''::text) - '0/0')::bigint
			from set_config('synchronous_commit', 'local', true)`).Scan(&end)
		f.cannotEmit = sqlState(err) == insufficientPrivilege
	}
	if f.cannotEmit {
		// A transaction with an id has a commit record, which the server flushes within
		// wal_writer_delay.
		_, err = f.queries.Exec(ctx, "select txid_current() from set_config('synchronous_commit', 'local', true)")
	}
	if err != nil {
		return 0, "", fmt.Errorf("flush the log: %w", err)
	}
	return lsn(end), snapshot, nil
}
