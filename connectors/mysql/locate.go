package mysql

import (
	"context"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
)

// locate finds the feed's place in the log. Logs has the place of each table, or nil.
func (f *feed) locate(ctx context.Context, logs []*logPosition) error {
	if err := f.chooseLog(logs); err != nil {
		return err
	}
	if slices.ContainsFunc(f.tables, (*table).follows) {
		if err := f.checkHistory(ctx); err != nil {
			return err
		}
	}
	// A copy may have seen transactions that are not yet part of the position. Another server may
	// lack them, and so may this one after a crash or a restore.
	for _, t := range f.tables {
		switch isCopying := t.keepsTable() && (t.at.Phase == copying || t.at.Phase == copied); {
		case isCopying && f.log.Server != f.settings.ID:
			f.copyAgain(t, "another server has taken over during its copy")
		case isCopying && f.settings.Started > t.at.Began:
			f.copyAgain(t, "the server has restarted during its copy")
		case t.at.Scanning:
			f.copyAgain(t, "the job has stopped during its scan")
		}
	}
	if f.log.Server != f.settings.ID {
		f.log.Server, f.log.Witness = f.settings.ID, server.Witness{}
		for _, t := range f.tables {
			t.at.CreatedBy = 0 // each server has its own times
		}
	}
	if !slices.ContainsFunc(f.tables, (*table).follows) {
		return f.skipToEnd()
	}
	return nil
}

// chooseLog takes the latest position among the tables that follow the log. They differ if a table
// has been out of the job for a while, or has been read from another server.
func (f *feed) chooseLog(logs []*logPosition) error {
	var chosen *logPosition
	for i, t := range f.tables {
		if !t.follows() || (chosen != nil && logs[i].GTIDs == chosen.GTIDs) {
			continue
		}
		gtids, err := f.conn.ParseGTIDs(logs[i].GTIDs)
		if err != nil { // MySQL has become MariaDB, or the reverse
			return f.loseHistory(err.Error())
		}
		if chosen == nil || gtids.Contains(f.gtids) {
			chosen, f.gtids = logs[i], gtids
		}
	}
	if chosen == nil {
		return nil
	}
	f.log = *chosen
	for i, t := range f.tables {
		if t.follows() && (logs[i].GTIDs != chosen.GTIDs || logs[i].Open != chosen.Open) {
			t.at.Step = 0
			if err := f.abandon(t, connectors.Incomplete, "the job has read on without this table"); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkHistory checks that the server has executed every transaction that the job has read, and
// still has the unread transactions in its log.
func (f *feed) checkHistory(ctx context.Context) error {
	open, err := f.conn.ParseGTIDs(f.log.Open)
	if err != nil {
		return err
	}
	read := f.gtids.Union(open)
	if has, err := f.conn.Has(read); err != nil {
		return err
	} else if !has {
		executed, err := f.conn.Executed()
		if err != nil {
			return err
		}
		return f.loseHistory(fmt.Sprintf("the job has read the transactions %s, but the server has %s", read, executed))
	}
	if witness := f.log.Witness; f.log.Server == f.settings.ID && witness.Events > 0 {
		if differs, err := f.tables[0].address.Contradicts(ctx, f.conn, f.settings.ID, witness, f.gtids); err != nil {
			return err
		} else if differs {
			return f.loseHistory(fmt.Sprintf("%s no longer has the transaction that the job has read at byte %d",
				witness.File, witness.Byte))
		}
	}
	purged, err := f.conn.Purged()
	if err != nil || f.gtids.Contains(purged) {
		return err
	}
	detail := fmt.Sprintf("the server has purged the transactions %s, but the job has read only %s; raise "+
		"binlog_expire_logs_seconds to allow for longer pauses", purged, f.gtids)
	if err := f.lose(connectors.Incomplete, "the binlog", detail); err != nil {
		return err
	}
	f.gtids = f.gtids.Union(purged)
	return nil
}

// loseHistory handles a server that lacks transactions which the job has read.
func (f *feed) loseHistory(detail string) error {
	if err := f.lose(connectors.Diverged, "the server", detail); err != nil {
		return err
	}
	return f.skipToEnd()
}

// lose returns an error unless all tables can do without the log after their position.
func (f *feed) lose(kind connectors.ChangeKind, subject, detail string) error {
	for _, t := range f.filter((*table).follows) {
		switch {
		case t.acceptsLosses():
			t.at.Step = 0
			t.skipsGap = true
		case t.keepsTable() && (t.SkipLost || t.at.Phase != complete):
			f.copyAgain(t, detail)
		default:
			return connectors.Changed(kind, subject, detail)
		}
	}
	f.log.Open, f.moved = "", true
	return nil
}

// skipToEnd takes the low mark.
func (f *feed) skipToEnd() (err error) {
	f.log, f.moved = logPosition{Server: f.settings.ID}, true
	f.gtids, err = f.conn.Executed()
	return err
}
