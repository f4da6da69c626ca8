package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
)

// A server writes a transaction to the binlog before it makes the transaction visible to queries.
// MySQL has a function that waits for the second step. MariaDB has only the status variables
// Binlog_snapshot_file and Binlog_snapshot_position, which are meant to hold the offset of the
// session's snapshot. They cannot be taken at their word:
//
//   - All sessions share their storage, and every SHOW STATUS writes it. A session may therefore
//     read the offset of another session, which may be older or newer than its own.
//   - A rotation or a checkpoint event advances the offset past a commit that is still in progress.
//     That commit may then move the offset back.
//
// So the offset never serves as the place of a snapshot. We only ask whether an end of the log has
// become visible. A group of commits holds one lock from the moment that it leaves the log, also
// while it waits for a semisynchronous replica, and trades it for a second one under which it
// commits. SHOW STATUS takes the second lock. After SHOW MASTER STATUS and SHOW STATUS, at most one
// group before that end is therefore pending, and it is the next to commit. That end is visible if:
//
//   - another group has committed since, or
//   - the offset has reached it, the file has a transaction, and no group waits for a replica, or
//   - no group has committed or waited for a replica for stillTime.
//
// Only the first is a proof. The second fails if the server suspends a committing thread while it
// writes a checkpoint event and answers us, and the third if it suspends that thread for stillTime.
// An idle server offers nothing better to a client that takes no lock.

const (
	// visibilityTimeout bounds the wait for transactions that are in the binlog, but not yet
	// committed. With semisynchronous replication, they wait for a replica.
	visibilityTimeout = 5 * time.Second
	// stillTime is how long MariaDB must stand still before we conclude that no commit is pending.
	stillTime = time.Second
)

var errInvisible = base.WithKind(base.Retry, errors.New("a transaction in the binlog has not finished its commit"))

// AwaitVisible waits until queries see the effects of transactions that the server has logged. It
// must be called outside a transaction.
func (c *Conn) AwaitVisible(ctx context.Context, logged GTIDs) error {
	if c.MariaDB {
		return c.awaitGroupCommit(ctx)
	}
	done, err := c.awaitExecuted(logged)
	if err == nil && !done {
		return errInvisible
	}
	return err
}

func (c *Conn) awaitExecuted(set GTIDs) (bool, error) {
	timedOut, err := c.value(fmt.Sprintf("select wait_for_executed_gtid_set(%s, %d)", literal(set.String()),
		visibilityTimeout/time.Second))
	return timedOut == "0", err
}

// awaitGroupCommit waits until MariaDB has committed all that it has logged so far, and sets
// Conn.visibleThrough.
func (c *Conn) awaitGroupCommit(ctx context.Context) error {
	first, _, err := c.commitStatus()
	if err != nil || first.end == c.visibleThrough {
		return err
	}
	// A file without transactions may have been opened by the very group that is pending. An
	// earlier call has ruled that out if it has waited for the same file.
	file, isPastRotation := first.end.File, true
	if file != c.visibleThrough.File {
		if isPastRotation, err = c.hasLoggedIn(file); err != nil {
			return err
		}
		if first, _, err = c.commitStatus(); err != nil { // its end must include that transaction
			return err
		}
	}
	w := commitWait{first: first, isPastRotation: isPastRotation && first.end.File == file}
	began := wall.Now()
	for status := first; !w.isOver(status, wall.Now()); {
		waited := wall.Now().Sub(began)
		if waited > visibilityTimeout {
			return errInvisible
		}
		// A busy server commits within a round trip, so the pauses begin at zero.
		if err := wall.Sleep(ctx, waited/8); err != nil {
			return err
		}
		if status, _, err = c.commitStatus(); err != nil {
			return err
		}
	}
	c.visibleThrough = first.end
	return nil
}

// commitWait decides when an end of MariaDB's binlog has become visible.
type commitWait struct {
	first          commitStatus // has that end
	isPastRotation bool         // the file has a transaction before that end
	stillSince     time.Time
}

// isOver must be called with each status, beginning with the first.
func (w *commitWait) isOver(s commitStatus, now time.Time) bool {
	if s.awaitsReplica || w.stillSince.IsZero() {
		w.stillSince = now
	}
	switch {
	case s.groups != w.first.groups:
		return true
	case w.isPastRotation && s.hasPassed(w.first.end):
		return true
	}
	return now.Sub(w.stillSince) >= stillTime // an idle server after a rotation or a checkpoint
}

// commitStatus describes the progress of MariaDB's commits.
type commitStatus struct {
	end           Offset // of the binlog, just before the other fields were read
	groups        string // the number of groups that have committed
	offset        Offset // that a snapshot of this or another session has had
	awaitsReplica bool   // a group waits for a replica before it commits
}

// hasPassed reports whether the commits have reached an end, provided that its file has a transaction.
func (s commitStatus) hasPassed(end Offset) bool {
	return !s.awaitsReplica && s.offset.File == end.File && s.offset.Byte >= end.Byte
}

// commitStatus reads the status, and then runs further statements in the same round trip. It also
// returns their results.
func (c *Conn) commitStatus(further ...string) (commitStatus, [][][]string, error) {
	own := []string{"select @@rpl_semi_sync_master_wait_point", "show master status",
		`show status where variable_name in ('Binlog_group_commits', 'Binlog_snapshot_file',
			'Binlog_snapshot_position', 'Rpl_semi_sync_master_wait_sessions')`}
	results, err := c.compound(append(own, further...)...)
	if err != nil {
		return commitStatus{}, nil, err
	} else if len(results) < len(own) {
		return commitStatus{}, nil, errNoBinlog
	}
	waitPoint, status := results[0][0][0], byName(results[2])
	return commitStatus{
		end:    endIn(results[1]),
		groups: status["binlog_group_commits"],
		offset: parseOffset(status["binlog_snapshot_file"], status["binlog_snapshot_position"]),
		// With AFTER_COMMIT, the transactions of the waiting sessions are visible already.
		awaitsReplica: waitPoint == "AFTER_SYNC" && status["rpl_semi_sync_master_wait_sessions"] != "0",
	}, results[len(own):], nil
}

// endIn returns the offset in the result of SHOW MASTER STATUS.
func endIn(result [][]string) Offset { return parseOffset(result[0][0], result[0][1]) }

// hasLoggedIn reports whether MariaDB has logged a transaction since it opened a file of the binlog.
func (c *Conn) hasLoggedIn(file string) (bool, error) {
	before, err := c.loggedBefore(file)
	if err != nil {
		return false, err
	}
	logged, err := c.Executed()
	if err != nil {
		return false, err
	}
	return !before.Contains(logged), nil
}
