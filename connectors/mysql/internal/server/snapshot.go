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
// MariaDB knows the exact offset. MySQL knows it only under a global lock, so a few transactions are in doubt:
// those that were committing while the snapshot was taken.
type Snapshot struct {
	End     Offset // no transaction after it is visible
	visible GTIDs  // of MySQL
}

// Sees reports whether the snapshot is certain to see a transaction, which has an event that ends at an offset.
// XA means that the transaction commits a prepared one.
func (s Snapshot) Sees(g GTID, at Offset, xa bool) bool {
	if s.visible.set != nil {
		return s.visible.has(g)
	}
	return s.MaySee(at) && !xa // MariaDB commits these after it has advanced the offset of snapshots
}

// MaySee reports whether the snapshot may see the transaction that has an event that ends at an offset.
func (s Snapshot) MaySee(at Offset) bool { return !s.End.Before(at) }

// beginSnapshot implements Reader.BeginAfter. The snapshot holds no locks before its first query.
func (c *Conn) beginSnapshot(ctx context.Context, logged GTIDs, committed []string) (s Snapshot, err error) {
	if err := c.AwaitVisible(ctx, logged); err != nil {
		return s, err
	}
	if c.MariaDB {
		if err := c.awaitXA(ctx, committed); err != nil {
			return s, err
		}
		s.End, err = c.beginMariaDBSnapshot()
		return s, err
	}
	// A transaction enters the binlog first, becomes visible next, and enters gtid_executed last.
	executed, err := c.value("select @@global.gtid_executed")
	if err == nil {
		err = c.Exec("start transaction with consistent snapshot")
	}
	if err == nil {
		s.End, err = c.End()
	}
	if err == nil {
		s.visible, err = c.ParseGTIDs(executed)
	}
	return s, err
}

func (c *Conn) beginMariaDBSnapshot() (Offset, error) {
	if err := c.Exec("start transaction with consistent snapshot"); err != nil {
		return Offset{}, err
	}
	status, err := c.variables("show status like 'binlog_snapshot_%'")
	return parseOffset(status["binlog_snapshot_file"], status["binlog_snapshot_position"]), err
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
