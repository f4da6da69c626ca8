package server

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"
)

// Snapshot says which transactions of the binlog a consistent snapshot sees.
//
// The server reports the exact offset only under a global lock, so the transactions that commit
// while the snapshot is taken are in doubt. MariaDB also reports an offset without a lock, but that
// offset may be wrong; see visibility.go.
type Snapshot struct {
	End Offset // no transaction after it is visible

	// The snapshot is certain to see these transactions.
	visible        GTIDs  // of MySQL
	visibleThrough Offset // of MariaDB
}

// Sees reports whether the snapshot is certain to see a transaction, which has an event that ends at an offset.
// XA means that the transaction commits a prepared one.
func (s Snapshot) Sees(g GTID, at Offset, xa bool) bool {
	if s.visible.set != nil {
		return s.visible.has(g)
	}
	return !s.visibleThrough.Before(at) && !xa // MariaDB commits these after their group
}

// MaySee reports whether the snapshot may see the transaction that has an event that ends at an offset.
func (s Snapshot) MaySee(at Offset) bool { return !s.End.Before(at) }

const startSnapshot = "start transaction with consistent snapshot"

// beginSnapshot implements Reader.BeginAfter. The snapshot holds no locks before its first query.
func (c *Conn) beginSnapshot(ctx context.Context, logged GTIDs, committed []string) (s Snapshot, err error) {
	if err := c.AwaitVisible(ctx, logged); err != nil {
		return s, err
	}
	if c.MariaDB {
		if err := c.awaitXA(ctx, committed); err != nil {
			return s, err
		}
		return c.beginMariaDBSnapshot()
	}
	// A transaction enters the binlog first, becomes visible next, and enters gtid_executed last.
	if s.visible, err = c.Executed(); err != nil {
		return s, err
	}
	if err := c.Exec(startSnapshot); err != nil {
		return s, err
	}
	s.End, err = c.End()
	return s, err
}

// beginMariaDBSnapshot must follow AwaitVisible. It takes both marks in the same round trip as the
// snapshot, because the chance of a snapshot without doubt falls exponentially with their distance.
func (c *Conn) beginMariaDBSnapshot() (Snapshot, error) {
	before, after, err := c.commitStatus(startSnapshot, "show master status")
	if err != nil {
		return Snapshot{}, err
	}
	if before.end.File == c.visibleThrough.File && before.hasPassed(before.end) {
		c.visibleThrough = before.end
	}
	return Snapshot{End: endIn(after[0]), visibleThrough: c.visibleThrough}, nil
}

// awaitXA waits until MariaDB no longer lists some XA transactions as prepared. An XID that stays listed has been
// used again.
func (c *Conn) awaitXA(ctx context.Context, xids []string) error {
	for deadline := wall.Now().Add(time.Second); len(xids) > 0 && wall.Now().Before(deadline); {
		rows, err := c.rows("xa recover")
		if err != nil {
			return err
		}
		var listed []string
		for _, row := range rows {
			format, data := row[0], row[3]
			n, _ := strconv.Atoi(row[1]) // the length of the first part
			if xid := fmt.Sprintf("x%x,x%x,%s", data[:n], data[n:], format); slices.Contains(xids, xid) {
				listed = append(listed, xid)
			}
		}
		if xids = listed; len(xids) > 0 {
			if err := wall.Sleep(ctx, time.Millisecond); err != nil {
				return err
			}
		}
	}
	return nil
}
