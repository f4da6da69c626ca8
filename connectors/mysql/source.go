package mysql

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/logfeed"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/statement"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
)

// Source captures a table: it copies the rows, and then reads each committed change. To the job,
// the table is a changelog of its rows. Updates, deletes and TRUNCATE retract rows, so every result
// equals the same query over the table's current rows.
//
// The sources of a job that have the same server and user share one binlog connection, and
// checkpoints fall between the server's transactions. The server does not wait for the job before
// it purges its binlog.
type Source struct {
	// URL has the form mysql://user:password@host:3306/database. Its parameters are ssl-mode,
	// ssl-ca, ssl-cert, ssl-key and socket, as for MySQL's own clients.
	URL string
	// PasswordFile names a file whose content overrides the password in the URL.
	PasswordFile string
	// RDSIAM replaces the password with an Amazon RDS IAM token.
	RDSIAM bool
	// Table is the name of the table, with its database unless the URL has it. It needs the engine
	// InnoDB.
	Table string
	// Columns overrides the types of some columns. Text that is declared as a string compares and
	// sorts by its bytes, whatever its collation. A column list in SQL keeps the collation.
	Columns *arrow.Schema
	// ChangesOnly skips the snapshot. Unless InsertsOnly is set too, the job can then only copy the
	// changes or write them as a log.
	ChangesOnly bool
	// InsertsOnly reads the table as an append-only stream of events, and ignores updates, deletes
	// and TRUNCATE. Windows and process functions need such a stream.
	InsertsOnly bool
	// CopyConnections limits the connections over which the tables of a server are copied. The default is 4.
	CopyConnections int
	// IgnoreBinlogFilters accepts a server with binlog_do_db or binlog_ignore_db. The job misses DDL
	// from sessions that use a filtered database.
	IgnoreBinlogFilters bool
	// ZeroDatesAsNull reads dates such as 0000-00-00 as null. By default, they are invalid values.
	ZeroDatesAsNull bool
	// TextAsBytes reads all text as plain strings, which compare and sort by their bytes. By default,
	// text compares and sorts by its collation.
	TextAsBytes bool
}

func (s Source) configuration() config {
	address := server.Address{URL: s.URL, PasswordFile: s.PasswordFile, RDSIAM: s.RDSIAM}
	name := connectors.TableName{Schema: address.Database(), Table: s.Table}
	if strings.Contains(s.Table, "`") {
		name = statement.ParseName(s.Table, name.Schema)
	} else if schema, table, ok := strings.Cut(s.Table, "."); ok {
		name = connectors.TableName{Schema: schema, Table: table}
	}
	return config{
		address: address, name: name, declared: s.Columns,
		changesOnly: s.ChangesOnly, insertsOnly: s.InsertsOnly,
		copyConnections: s.CopyConnections, ignoreFilters: s.IgnoreBinlogFilters,
		zeroDatesAsNull: s.ZeroDatesAsNull, textAsBytes: s.TextAsBytes,
	}
}

// Capabilities implements connectors.Source.
func (s Source) Capabilities() connectors.SourceCapabilities { return sourceOf(s).Capabilities() }

// String returns the location, which has no password.
func (s Source) String() string { return s.Capabilities().Location }

// GoString keeps the password out of %#v.
func (s Source) GoString() string { return s.String() }

// Describe implements connectors.Source. The table is one split.
func (s Source) Describe(ctx context.Context, req connectors.DescribeRequest) (
	*arrow.Schema, []connectors.Split, error) {
	return sourceOf(s).Describe(ctx, req)
}

// Open implements connectors.Source. It reads a single table.
func (s Source) Open(ctx context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	return sourceOf(s).Open(ctx, req)
}

// OpenLog implements connectors.CaptureSource.
func (s Source) OpenLog(req connectors.LogRequest) (connectors.LogReader, error) {
	return sourceOf(s).OpenLog(req)
}

// Resnapshot implements connectors.CaptureSource. With ChangesOnly or InsertsOnly, no snapshot can
// replace the rows that were read. The source then accepts the table's current definition, and
// continues with the changes that the log still has.
func (s Source) Resnapshot(at connectors.Position) connectors.Position {
	return sourceOf(s).Resnapshot(at)
}

// tableSource implements connectors.CaptureSource for a Source, and for a table of a Database.
type tableSource struct{ config }

func sourceOf(s Source) tableSource { return tableSource{s.configuration()} }

func (s tableSource) configuration() config { return s.config }

func (s tableSource) Capabilities() connectors.SourceCapabilities {
	capture := &connectors.Capture{
		Log:         s.address.String(),
		ChangesOnly: s.changesOnly,
		InsertsOnly: s.insertsOnly,
		HasTimes:    true,
		CopiesAgain: s.keepsTable(),
		Copying:     isCopying,
		CopyKind:    copyKind,

		TraceColumns: s.traceColumns,
	}
	if s.keepsTable() {
		capture.Refresh, capture.Repair = s.refresh, s.repair
	}
	return connectors.SourceCapabilities{Location: s.String(), Capture: capture, Prunes: true}
}

// String leaves out the server, whose address may change.
func (s tableSource) String() string { return "mysql " + s.name.String() }

func (s tableSource) GoString() string { return s.String() }

func (s tableSource) Describe(ctx context.Context, req connectors.DescribeRequest) (
	*arrow.Schema, []connectors.Split, error) {
	if s.name.Table == "" {
		return nil, nil, server.Invalid("the table option is required")
	}
	conn, err := s.address.Connect(ctx)
	if err != nil {
		return nil, nil, err
	}
	defer conn.Close()
	if s.name.Schema == "" {
		return nil, nil, server.Invalid("table %s has no database: add one to the url, or write DATABASE.%[1]s",
			s.name.Table)
	}
	settings, t, err := lookUp(conn, s.name)
	if settings != nil && dryrun.Checking(ctx) {
		s.diagnose(ctx, conn, settings, t, req)
	}
	if err == nil && req.ChecksLog {
		err = s.checkLog(ctx, conn, settings, req)
	}
	if err != nil {
		return nil, nil, err
	}
	// On resume, the reader runs the checks, because it can compare the catalog with its position.
	if req.Known == nil && !dryrun.Active(ctx) {
		if err := settings.Err(); err != nil {
			return nil, nil, err
		}
		if err := s.refusal(t); err != nil {
			return nil, nil, err
		}
	}
	schema, unreadable, err := s.schema(t)
	for _, name := range slices.Sorted(maps.Keys(unreadable)) {
		if req.Warn != nil {
			req.Warn(fmt.Sprintf("column %q of table %s is left out, because %s", name, t.Name, unreadable[name]))
		}
	}
	return schema, splitsOf(t), err
}

// refusal returns an error if the table cannot be captured.
func (s tableSource) refusal(t *server.Table) error {
	if why := s.problem(t); why != "" {
		return server.Invalid("table %s cannot be captured, because %s", t.Name, why)
	}
	return nil
}

// diagnose reports the problems that a reader would encounter. If the table is missing, t is nil.
func (s tableSource) diagnose(ctx context.Context, conn *server.Conn, settings *server.Settings, t *server.Table,
	req connectors.DescribeRequest) {
	dryrun.Problem(ctx, settings.Err())
	noteSettings(ctx, settings)
	if t != nil {
		dryrun.Problem(ctx, s.refusal(t))
	}
	if settings.Err() == nil {
		dryrun.Problem(ctx, s.checkLog(ctx, conn, settings, req))
	}
}

// checkLog implements connectors.DescribeRequest.ChecksLog.
func (s tableSource) checkLog(ctx context.Context, conn *server.Conn, settings *server.Settings,
	req connectors.DescribeRequest) error {
	if err := settings.Err(); err != nil || req.Known == nil || len(req.Known.Splits) == 0 {
		return err
	}
	table := connectors.CapturedTable{Name: req.Source, Source: s, Position: req.Known.Splits[0].Position,
		SkipLost: req.SkipLost}
	return checkPosition(ctx, conn, settings, table)
}

func (s tableSource) Open(ctx context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	table := connectors.CapturedTable{Name: string(req.Split.ID), Source: s, Schema: req.Schema,
		Described: req.Described, Position: req.Position}
	log := connectors.LogRequest{Env: req.Env, Tables: []connectors.CapturedTable{table}, MaxRows: req.MaxRows,
		Pace: req.Pace}
	if dryrun.Active(ctx) {
		return openDirect(ctx, log, req.Statement, req.Keys)
	}
	r, err := newReader(log)
	if err != nil {
		return nil, err
	}
	return &logfeed.TableReader{Reader: r, Copying: isCopying, Position: req.Position}, nil
}

func (tableSource) OpenLog(req connectors.LogRequest) (connectors.LogReader, error) {
	r, err := newReader(req)
	if err != nil {
		return nil, err
	}
	return r, nil
}

func (s tableSource) Resnapshot(at connectors.Position) connectors.Position {
	p, err := decodePosition(at)
	if s.keepsTable() || err != nil {
		p = position{Table: progress{Phase: waiting, Truncate: s.keepsTable()}}
	}
	// If the first snapshot is still to be taken, there is nothing to accept.
	p.Table.Resync = s.keepsTable() || p.Table.Phase != waiting
	p.Columns = nil
	return p.encode()
}

// Current implements connectors.Queryable.
func (s Source) Current() connectors.Current {
	s.InsertsOnly, s.ChangesOnly = false, false
	rows := s
	rows.InsertsOnly = true // the rows of a copy need no operation
	return connectors.Current{Source: rows, End: connectors.EndOfCopy, Changelog: s, Lock: sourceOf(s).lock}
}

// Current implements connectors.Queryable for the table of a mirror.
func (s tableSource) Current() connectors.Current {
	rows := s
	rows.insertsOnly = true
	return connectors.Current{Source: rows, End: connectors.EndOfCopy, Changelog: s, Lock: s.lock}
}
