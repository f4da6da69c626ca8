package mysql

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/logfeed"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/statement"
)

// While events keep arriving, rows are buffered for up to maxRowDelay. A new position without rows
// is held for up to maxPositionDelay.
const (
	maxRowDelay      = 50 * time.Millisecond
	maxPositionDelay = time.Second
)

// passiveEvents are part of transactions, but change no rows.
var passiveEvents = []replication.EventType{
	replication.IGNORABLE_EVENT, replication.ROWS_QUERY_EVENT, replication.MARIADB_ANNOTATE_ROWS_EVENT,
	replication.TRANSACTION_CONTEXT_EVENT, replication.VIEW_CHANGE_EVENT,
	// These accompany a statement, which counts instead.
	replication.INTVAR_EVENT, replication.RAND_EVENT, replication.USER_VAR_EVENT,
}

// follow reads the log until a condition holds between two transactions. A signal on changed, which may be
// nil, makes it check the condition while the log is idle.
func (f *feed) follow(ctx context.Context, changed <-chan struct{}, done func() bool) error {
	for f.inside || !done() {
		var err error
		if f.inside || changed == nil || f.binlog.Wait(changed, f.lingersUntil()) {
			err = f.applyNext(ctx)
		}
		if err == nil && !f.inside && f.isDue() {
			err = f.flush(ctx)
		}
		// A large transaction on other tables must not look like a server that has stopped
		// answering.
		if err == nil && f.reportedIdle && wall.Now().Sub(f.flushed) > 2*pollInterval {
			f.reportedIdle = false
			err = f.deliver(ctx, logfeed.Delivery{Since: f.flushed})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isDue reports whether to deliver between two transactions.
func (f *feed) isDue() bool {
	waited := wall.Now().Sub(f.flushed)
	if f.rows == 0 {
		return f.moved && waited >= maxPositionDelay
	}
	// A chunk that is half full ends here rather than inside the next transaction.
	if f.room() <= f.rows {
		return true
	}
	return !wall.Now().Before(f.lingersUntil()) && (waited >= maxRowDelay || f.binlog.Idle())
}

// lingersUntil returns the time from which the collected rows may be delivered, or zero if there are none.
func (f *feed) lingersUntil() time.Time {
	if f.rows == 0 {
		return time.Time{}
	}
	return f.flushed.Add(logfeed.Linger(len(f.tables)))
}

func (f *feed) applyNext(ctx context.Context) error {
	e, err := f.binlog.Next()
	if err != nil {
		return err
	}
	return f.apply(ctx, e)
}

func (f *feed) apply(ctx context.Context, e server.Event) error {
	switch event := e.Event.(type) {
	case *replication.TableMapEvent:
		if m := f.mapTable(event, e.RawData); f.last.XA && len(m.targets) > 0 {
			f.hold(e)
		}
		return nil
	case *replication.RowsEvent:
		if !f.last.XA {
			return f.applyRows(ctx, e)
		}
		if len(f.mappings[event.TableID].targets) > 0 {
			f.hold(e)
		}
		return nil
	case *replication.XIDEvent:
		return f.commit(ctx)
	case *replication.QueryEvent:
		return f.applyStatement(ctx, e)
	}
	kind := e.Header.EventType
	if kind == replication.ANONYMOUS_GTID_EVENT {
		return connectors.Changed(connectors.Incomplete, "the binlog", "it has a transaction without a GTID")
	}
	if next, ok := server.Begins(e); ok {
		return f.begin(next)
	}
	switch {
	case server.IsFraming(kind), slices.Contains(passiveEvents, kind),
		e.Header.Flags&replication.LOG_EVENT_IGNORABLE_F != 0:
		return nil
	case e.TooLarge > 0 && f.last.XA:
		f.hold(e)
		return nil
	case e.TooLarge > 0:
		if err := f.skipStatement(e); err != nil || !f.last.Standalone {
			return err
		}
		return f.commit(ctx)
	case kind == replication.XA_PREPARE_LOG_EVENT:
		isOnePhase := e.RawData[replication.EventHeaderSize] != 0
		if err := f.prepareXA(ctx, isOnePhase); err != nil {
			return err
		}
		return f.commit(ctx)
	case kind == replication.INCIDENT_EVENT:
		if err := f.abandonAll("the server has logged an incident, which means that it has lost changes"); err != nil {
			return err
		}
		return f.commit(ctx)
	}
	return f.abandonAll(fmt.Sprintf("transaction %s has an event of type %d (%s), which is not supported",
		f.transaction(), kind, kind))
}

func (f *feed) begin(next server.Transaction) error {
	if f.inside {
		return fmt.Errorf("transaction %s has no end in the binlog", f.transaction())
	}
	f.last, f.inside = next, true
	f.commitsXA, f.preparing = false, heldEvents{}
	if len(f.mappings) > maxMappings {
		clear(f.mappings)
	}
	// A replica that applies transactions in parallel may log them in another order.
	if f.log.Open != "" && f.log.Open != f.transaction() {
		for _, t := range f.filter(func(t *table) bool { return t.at.Step > 0 }) {
			t.at.Step = 0
			if err := f.abandon(t, connectors.Incomplete, "the job has stopped inside transaction "+f.log.Open+
				", and this server has logged another one before it"); err != nil {
				return err
			}
		}
		f.log.Open = ""
	}
	return nil
}

func (f *feed) commit(ctx context.Context) error {
	if !f.inside { // an incident may have no transaction
		return nil
	}
	f.gtids.Add(f.last.GTID)
	for _, t := range f.touched {
		t.step, t.at.Step = 0, 0
	}
	f.touched = f.touched[:0]
	f.inside, f.moved = false, true
	if f.log.Open == "" {
		return nil
	}
	// The engine is waiting for the end of this transaction.
	f.log.Open = ""
	return f.flush(ctx)
}

func (f *feed) applyStatement(ctx context.Context, e server.Event) (err error) {
	query := e.Event.(*replication.QueryEvent)
	s := parseStatement(f.conn, query)
	if f.last.XA && (s.Kind == statement.DML || s.Kind == statement.RollbackToSavepoint) {
		f.hold(e)
		return nil
	}
	switch s.Kind {
	case statement.Begin:
		f.last.Standalone = false
	case statement.XAStart:
		f.last.Standalone, f.last.XA = false, true
	case statement.XAEnd:
		f.xid = s.XID
	case statement.Commit:
		f.last.Standalone = true
	case statement.Rollback, statement.RollbackToSavepoint:
		f.last.Standalone = s.Kind == statement.Rollback
		err = f.undo()
	case statement.XACommit, statement.XARollback:
		err = f.endXA(ctx, s.XID, s.Kind == statement.XACommit)
	case statement.DDL:
		for _, c := range s.Changes {
			for _, to := range f.targetsNamed(c.Table) {
				to.explainCreationTime(e.Header, query)
			}
		}
		if err = f.revokeTrust(s); err == nil {
			err = f.applyDDL(ctx, s.Changes, server.ModeOf(query))
		}
	case statement.DML:
		err = f.applyDML(s)
	}
	if err != nil || !f.last.Standalone {
		return err
	}
	return f.commit(ctx)
}

// undo handles the tables whose rows in the current transaction may have been rolled back.
func (f *feed) undo() error {
	for _, t := range f.touched {
		if err := f.abandon(t, connectors.Incomplete, "transaction "+f.transaction()+" has logged rows and rolled "+
			"them back, which happens if it also changes a table of another engine"); err != nil {
			return err
		}
	}
	return nil
}
