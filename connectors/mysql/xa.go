package mysql

import (
	"context"
	"slices"

	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/statement"
)

// The log has the rows of an XA transaction where it is prepared, and its outcome in a later transaction. The
// rows stay locked in between, so they can be applied at the commit. The feed holds their events until then.
// If these are large, or a new session has begun, it reads them from the binlog again.

const (
	// maxHeldBytes bounds the events of all prepared transactions in memory.
	maxHeldBytes = 8 << 20
	// recentXIDs bounds feed.committedXIDs.
	recentXIDs = 64
)

// preparedXA is an XA transaction that has been neither committed nor rolled back.
type preparedXA struct {
	XID    string `json:"xid"`
	GTID   string `json:"gtid"`   // of the transaction that has prepared it
	Before string `json:"before"` // the transactions that precede that one
}

// heldEvents are the events of an XA transaction that may concern captured tables.
type heldEvents struct {
	events     []server.Event
	bytes      int
	incomplete bool // some did not fit
}

// hold keeps an event of the XA transaction that is being prepared.
func (f *feed) hold(e server.Event) {
	h := &f.preparing
	if h.incomplete || f.heldBytes+h.bytes+e.Bytes() > maxHeldBytes {
		*h = heldEvents{incomplete: true}
		return
	}
	h.events, h.bytes = append(h.events, e), h.bytes+e.Bytes()
}

// prepareXA ends the transaction that has the rows of an XA transaction.
func (f *feed) prepareXA(ctx context.Context, isOnePhase bool) error {
	p, held := preparedXA{XID: f.xid, GTID: f.transaction(), Before: f.gtids.String()}, f.preparing
	f.preparing, f.last.XA = heldEvents{}, false
	if isOnePhase {
		return f.replayXA(ctx, p, held)
	}
	f.log.Prepared = append(f.log.Prepared, p)
	f.held[p.XID] = held
	f.heldBytes += held.bytes
	return nil
}

// endXA applies or forgets a prepared transaction.
func (f *feed) endXA(ctx context.Context, xid string, commits bool) error {
	i := slices.IndexFunc(f.log.Prepared, func(p preparedXA) bool { return p.XID == xid })
	held, isHeld := f.held[xid]
	held.incomplete = held.incomplete || !isHeld
	if commits {
		f.commitsXA = true
		f.committedXIDs = append(f.committedXIDs[max(0, len(f.committedXIDs)+1-recentXIDs):], xid)
		if i < 0 {
			return f.abandonAll("transaction " + f.transaction() + " commits an XA transaction that was prepared " +
				"before the job's part of the log")
		}
		if err := f.replayXA(ctx, f.log.Prepared[i], held); err != nil {
			return err
		}
	}
	if i >= 0 { // only now, because a position inside the commit still needs it
		f.log.Prepared = slices.Delete(slices.Clone(f.log.Prepared), i, i+1)
	}
	delete(f.held, xid)
	f.heldBytes -= held.bytes
	return nil
}

// replayXA applies the events of an XA transaction as a part of the current transaction.
func (f *feed) replayXA(ctx context.Context, p preparedXA, held heldEvents) error {
	if held.incomplete {
		return f.readAgain(ctx, p)
	}
	for _, e := range held.events {
		if err := f.replay(ctx, e); err != nil {
			return err
		}
	}
	return nil
}

func (f *feed) replay(ctx context.Context, e server.Event) error {
	switch event := e.Event.(type) {
	case *replication.TableMapEvent:
		f.mapTable(event, e.RawData)
	case *replication.RowsEvent:
		return f.applyRows(ctx, e)
	case *replication.QueryEvent:
		switch s := parseStatement(f.conn, event); s.Kind {
		case statement.DML:
			return f.applyDML(s)
		case statement.RollbackToSavepoint:
			return f.undo()
		}
	case *replication.GenericEvent:
		if e.TooLarge > 0 && !slices.Contains(passiveEvents, e.Header.EventType) {
			return f.skipStatement(e)
		}
	}
	return nil
}

// readAgain reads and applies the events of a prepared transaction, on a connection of its own.
func (f *feed) readAgain(ctx context.Context, p preparedXA) error {
	lost := "the binlog no longer has the rows of the XA transaction that transaction " + f.transaction() + " commits"
	before, err := f.conn.ParseGTIDs(p.Before)
	if err != nil {
		return err
	}
	if purged, err := f.conn.Purged(); err != nil {
		return err
	} else if !before.Contains(purged) {
		return f.abandonAll(lost)
	}
	binlog, err := f.tables[0].address.OpenBinlog(ctx, f.settings.ID, before, f.stallLimit())
	if err != nil {
		return err
	}
	defer binlog.Close()
	binlog.Sieve = f.sieve()
	for inside := false; inside || binlog.Offset.Before(f.binlog.Offset); {
		e, err := binlog.Next()
		if err != nil {
			return err
		}
		if next, ok := server.Begins(e); ok {
			inside = next.GTID.String() == p.GTID
		}
		if inside && e.Header.EventType == replication.XA_PREPARE_LOG_EVENT {
			return nil
		} else if inside {
			if err := f.replay(ctx, e); err != nil {
				return err
			}
		}
	}
	return f.abandonAll(lost)
}
