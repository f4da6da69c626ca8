package postgres

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors/rowhash"
)

// ScanRows implements rowhash.Destination. The version of a row is its xmin.
func (s *Sink) ScanRows(ctx context.Context, t rowhash.Table, ranges []rowhash.Range, visit rowhash.Visitor) (
	read int64, err error) {
	db, err := s.database().connectSink(ctx)
	if err != nil {
		return 0, err
	}
	defer closeNow(db.Conn) // it also ends the transaction
	query, parsers, err := s.prepareScan(ctx, db, t, ranges)
	if err != nil {
		return 0, markTransient(err)
	}
	observer, err := s.database().connectSink(ctx)
	if err != nil {
		return 0, err
	}
	defer release(observer.Conn)
	session, ctx := startReading(ctx, observer)
	defer session.stop()
	var pid int32 // A pooler invents the one of the connection.
	if err := db.QueryRow(ctx, "select pg_backend_pid()").Scan(&pid); err != nil {
		return 0, markTransient(err)
	}
	session.watch(uint32(pid))
	rows := rowhash.NewBuffer(t, visit)
	result, err := boundQuery{sql: query}.start(ctx, db.PgConn(), "rollback")
	if err == nil {
		err = result.each(func(values [][]byte) error {
			read++
			appendCells(rows, t, parsers, values)
			version, _ := strconv.ParseUint(string(values[len(t.Columns)]), 10, 32) // the server has sent an xid
			return rows.EndRow(version)
		})
	}
	if err != nil {
		return read, markTransient(fmt.Errorf("read table %s: %w", s.Table, cmp.Or(context.Cause(ctx), err)))
	}
	return read, rows.Flush()
}

// prepareScan begins the transaction of ScanRows, and returns its query and the parsers of the
// result.
func (s *Sink) prepareScan(ctx context.Context, db *sinkConn, t rowhash.Table, ranges []rowhash.Range) (
	query string, parsers []valueParser, err error) {
	stored, err := describe(ctx, db, s.Table)
	if err != nil {
		return "", nil, err
	} else if stored == nil {
		return "", nil, fmt.Errorf("table %s does not exist in %s", s.Table, s.database())
	}
	// The URL may have chosen other formats for the table's triggers.
	formats := setLocally(map[string]string{"timezone": commonSettings["timezone"],
		"datestyle": commonSettings["datestyle"]})
	if _, err := db.BeginTx(ctx, pgx.TxOptions{BeginQuery: "begin read only; " + formats}); err != nil {
		return "", nil, err
	}
	if err := db.admit(ctx, tableUse{}, stored.sql()); err != nil {
		return "", nil, err
	}
	var columns []string
	for _, f := range t.Columns {
		parser := valueParser{padded: types.CharLength(leafType(f.Type)) > 0, delimiter: ','}
		switch c := stored.column(f.Name); {
		case c == nil:
			columns = append(columns, "null")
		case c.sqlType == "box[]": // the only built-in type with another delimiter
			parser.delimiter = ';'
			fallthrough
		default:
			columns = append(columns, identifier(f.Name))
		}
		parsers = append(parsers, parser)
	}
	conditions := []string{"true"}
	if t.HasRanges() {
		sql := rowhash.SQL{Table: t, Leading: identifier(t.Leading().Name)}
		conditions = nil
		for _, r := range ranges {
			conditions = append(conditions, "("+sql.Within(r)+")")
		}
	}
	return fmt.Sprintf("select %s, xmin from %s where %s", strings.Join(columns, ", "), stored.sql(),
		strings.Join(conditions, " or ")), parsers, nil
}
