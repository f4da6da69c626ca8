package postgres

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
)

// While a copy stays in one snapshot, the slot retains all later log, and no vacuum can remove the rows
// that have been deleted since. A copy with a key therefore moves on to newer snapshots, in one of two ways:
//
//   - If it takes turns with the log, it gives up its snapshot, and then waits for the next one. That wait
//     lasts until the open transactions have ended, and on a standby until the primary logs them. It is
//     worthwhile only on a primary, and only if complete tables advance meanwhile.
//   - Otherwise it renews its snapshot: it continues in the old one until the next one exists.

const (
	// minRenewal is the least time between two renewals.
	minRenewal = 5 * time.Second
	// maxStall is how long a copy that can resume keeps its snapshots while the job takes no rows.
	maxStall = 30 * time.Second
)

// errStalled ends a copy after maxStall.
var errStalled = errors.New("the job has taken no rows for a long time")

// giveUpSnapshots is called while a delivery has waited for maxStall.
func (f *feed) giveUpSnapshots() {
	f.dropRenewal()
	if f.endSnapshot != nil {
		f.endSnapshot()
	}
}

// renewal is the next snapshot of a copy.
type renewal struct {
	*pendingSnapshot
	db     *pgx.Conn
	tables []*capture // that were published before it began
	cancel context.CancelFunc
}

// isRenewed reports whether the next snapshot exists. If a renewal is due, it starts one.
func (f *feed) isRenewed(ctx context.Context, turn *copyTurn) bool {
	now := wall.Now()
	if r := f.renewal; r != nil {
		select {
		case <-r.done:
		default:
			return false
		}
		if r.err == nil {
			return true
		}
		f.log.Info("taking a newer snapshot for a copy failed; retrying", "slot", f.slot, "error", r.err)
		f.dropRenewal()
	}
	least := max(minRenewal, turnFactor*turn.firstBlock.Sub(turn.began))
	if now.Sub(turn.firstBlock) < least || now.Sub(turn.examined) < minRenewal {
		return false
	}
	turn.examined = now
	var end lsn
	err := turn.session.observe(func(ctx context.Context, _ beginner) (err error) {
		end, err = f.endOfLog(ctx)
		return err
	})
	if err == nil && end > f.lsn { // The session itself reports a broken observer.
		f.startRenewal(ctx)
	}
	return false
}

func (f *feed) startRenewal(ctx context.Context) {
	r := &renewal{pendingSnapshot: f.newPendingSnapshot(), tables: f.dueTables()}
	attempt, cancel := context.WithCancel(ctx)
	r.cancel = cancel
	f.renewal = r
	go func() {
		defer close(r.done)
		if r.db, r.err = f.connect(attempt); r.err != nil {
			return
		}
		if r.through, r.err = f.serverTime(attempt, r.db); r.err != nil {
			return
		}
		if r.at, r.err = f.beginSnapshot(attempt, r.db, true); r.err == nil {
			r.held, _ = holdSnapshot(ctx, r.db)
		}
	}()
}

// endRenewal is called when a copy ends. It keeps the next snapshot only if that exists, and is needed.
func (f *feed) endRenewal() {
	if f.renewal == nil {
		return
	}
	select {
	case <-f.renewal.done:
		if f.renewal.err == nil && f.copying() {
			return
		}
	default:
	}
	f.dropRenewal()
}

// takeRenewal returns the snapshot that the previous session has left, or nil if there is none in which
// these tables can be copied. The caller must release its connection.
func (f *feed) takeRenewal(tables []*capture) *renewal {
	r := f.renewal
	if r == nil {
		return nil
	}
	isUsable := f.lsn != 0 && f.lsn < r.at && serverOf(r.db.PgConn()) == f.server.Started
	for _, t := range tables {
		isUsable = isUsable && slices.Contains(r.tables, t)
	}
	if !isUsable {
		f.dropRenewal()
		return nil
	}
	f.renewal = nil
	r.cancel()
	return r
}

// dropRenewal gives up the next snapshot, if there is one.
func (f *feed) dropRenewal() {
	r := f.renewal
	if r == nil {
		return
	}
	f.renewal = nil
	r.cancel()
	<-r.done
	_ = r.held.resume() // The snapshot is not needed.
	if r.db != nil {
		closeNow(r.db)
	}
}
