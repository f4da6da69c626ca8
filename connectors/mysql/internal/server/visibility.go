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
// We rely on the order of MariaDB's group commit instead. A group holds a lock from the moment that
// it leaves the log until it commits, and it waits for a semisynchronous replica in between. When
// End returns, at most one group before that end is therefore pending, and it is the next to commit.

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
	end, err := c.End()
	if err != nil || end == c.visibleThrough {
		return err
	}
	first, err := c.commitStatus()
	if err != nil {
		return err
	}
	// A file without transactions may have been opened by the very group that is pending. An
	// earlier call has ruled that out if it has waited for the same file.
	isPastRotation := end.File == c.visibleThrough.File
	if !isPastRotation {
		if isPastRotation, err = c.hasLoggedIn(end.File); err != nil {
			return err
		}
	}
	began := wall.Now()
	stillSince := began
	for status := first; ; {
		if status.awaitsReplica {
			stillSince = wall.Now()
		}
		if status.groups != first.groups { // the pending group has committed, or a later one
			break
		}
		if status.offset == end && isPastRotation && !status.awaitsReplica {
			break
		}
		if wall.Now().Sub(stillSince) >= stillTime { // an idle server after a rotation or a checkpoint
			break
		}
		if wall.Now().Sub(began) > visibilityTimeout {
			return errInvisible
		}
		// A busy server commits within a round trip, and a longer wait puts more transactions in doubt.
		if err := wall.Sleep(ctx, wall.Now().Sub(began)/8); err != nil {
			return err
		}
		if status, err = c.commitStatus(); err != nil {
			return err
		}
	}
	c.visibleThrough = end
	return nil
}

// commitStatus describes the progress of MariaDB's commits.
type commitStatus struct {
	groups        string // the number of groups that have committed
	offset        Offset // that a snapshot of this or another session has had
	awaitsReplica bool
}

func (c *Conn) commitStatus() (commitStatus, error) {
	status, err := c.variables(`show status where variable_name in ('Binlog_group_commits', 'Binlog_snapshot_file',
		'Binlog_snapshot_position', 'Rpl_semi_sync_master_wait_sessions')`)
	return commitStatus{
		groups:        status["binlog_group_commits"],
		offset:        parseOffset(status["binlog_snapshot_file"], status["binlog_snapshot_position"]),
		awaitsReplica: status["rpl_semi_sync_master_wait_sessions"] != "0",
	}, err
}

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
