package mysql

import (
	"context"
	"errors"
	"slices"
	"unicode/utf8"

	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/statement"
)

// traceColumns implements connectors.Capture.TraceColumns.
func (s tableSource) traceColumns(ctx context.Context, at connectors.Position) ([]connectors.ColumnChange, error) {
	p, err := decodePosition(at)
	if err != nil || p.Log == nil {
		return nil, err
	}
	conn, err := s.address.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	settings, err := conn.Settings()
	if err != nil {
		return nil, err
	}
	read, err := conn.ParseGTIDs(p.Log.GTIDs)
	if err != nil {
		return nil, nil // MySQL has become MariaDB, or the reverse
	}
	end, errEnd := conn.End()
	purged, errPurged := conn.Purged()
	isOnServer, errHas := conn.Has(read)
	if err := errors.Join(errEnd, errPurged, errHas); err != nil || !isOnServer || !read.Contains(purged) {
		return nil, err
	}
	binlog, err := s.address.OpenBinlog(ctx, settings.ID, read, minStallLimit)
	if err != nil {
		return nil, err
	}
	defer binlog.Close()
	binlog.Sieve.Limit = connectors.LeastRowLimit
	var traced []connectors.ColumnChange
	for binlog.Offset.Before(end) {
		e, err := binlog.Next()
		if err != nil {
			return nil, err
		}
		if e.TooLarge > 0 && !slices.Contains(passiveEvents, e.Header.EventType) { // It may be DDL.
			return nil, nil
		}
		query, ok := e.Event.(*replication.QueryEvent)
		if !ok {
			continue
		}
		for _, c := range parseStatement(conn, query).Changes {
			isThis := settings.FoldTable(c.Table) == settings.FoldTable(s.name)
			isItsDatabase := c.Table.Table == "" && settings.Fold(c.Table.Schema) == settings.Fold(s.name.Schema)
			switch {
			case !utf8.Valid(query.Query): // its names cannot be compared
				return nil, nil
			case (isThis || isItsDatabase) && c.Effect == statement.Replaces:
				return nil, nil
			case isThis:
				traced = appendColumnChanges(traced, c.Columns)
			}
		}
	}
	return traced, nil
}

func appendColumnChanges(to []connectors.ColumnChange, columns []statement.ColumnChange) []connectors.ColumnChange {
	for _, c := range columns {
		switch {
		case c.Action == statement.Add && !c.Computes && !c.HasExpression: // an expression may read an excluded column
			to = append(to, connectors.ColumnChange{To: c.Name})
		case c.Action == statement.Modify:
			to = append(to, connectors.ColumnChange{From: c.Name, To: c.Name})
		case c.Action == statement.Drop:
			to = append(to, connectors.ColumnChange{From: c.Name})
		case c.Action == statement.Rename:
			to = append(to, connectors.ColumnChange{From: c.Name, To: c.NewName})
		}
	}
	return to
}

// parseStatement classifies the statement of an event from the server of conn.
func parseStatement(conn *server.Conn, e *replication.QueryEvent) statement.Statement {
	mode := server.ModeOf(e)
	dialect := statement.Dialect{MariaDB: conn.MariaDB, NoBackslashEscapes: mode.NoBackslashEscapes,
		ANSIQuotes: mode.ANSIQuotes}
	return statement.Parse(string(e.Query), string(e.Schema), dialect)
}
