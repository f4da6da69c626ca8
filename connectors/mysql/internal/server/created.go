package server

import (
	"context"
	"fmt"
	"strconv"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
)

// CreationTimes returns when at least the given tables were created or last rebuilt, in seconds since 1970,
// by their folded names. The time is 0 if the server does not know it.
func (c *Conn) CreationTimes(s *Settings, names []connectors.TableName) (map[connectors.TableName]int64, error) {
	rows, err := c.rows(`select table_schema, table_name, floor(unix_timestamp(create_time))
		from information_schema.tables where ` + condition("table_schema", names))
	if err != nil {
		return nil, fmt.Errorf("read the creation times of the tables: %w", err)
	}
	times := map[connectors.TableName]int64{}
	for _, row := range rows {
		name := s.FoldTable(connectors.TableName{Schema: row[0], Table: row[1]})
		times[name], _ = strconv.ParseInt(row[2], 10, 64) // it may be null
	}
	return times, nil
}

// Moment records how much DDL a server has seen until some time.
type Moment struct {
	seconds              int64
	renames, alterations int64 // the statements that have begun
	// loads counts the table definitions that the server has loaded into its cache. DDL evicts the
	// definition of its table, and the next lock loads it again.
	loads int64
}

func (c *Conn) moment() (m Moment, err error) {
	// The times of files come from a coarser clock, which lags a little.
	now, err := c.value("select floor(unix_timestamp(now(3)) - 0.05)")
	if err != nil {
		return m, err
	}
	status, err := c.variables(`show global status
		where variable_name in ('Com_rename_table', 'Com_alter_table', 'Opened_table_definitions')`)
	m.seconds, _ = strconv.ParseInt(now, 10, 64) // the server has sent numbers
	m.renames, _ = strconv.ParseInt(status["com_rename_table"], 10, 64)
	m.alterations, _ = strconv.ParseInt(status["com_alter_table"], 10, 64)
	m.loads, _ = strconv.ParseInt(status["opened_table_definitions"], 10, 64)
	return m, err
}

// CheckUnchanged returns an error that wraps connectors.ErrGaveWay if a locked table may have been
// replaced or altered since Begin. Current is a connection outside any transaction.
//
// The server itself only refuses to read a table that was rebuilt. After a rename or EXCHANGE
// PARTITION, the snapshot would show the earlier rows of another table. Only the ids of tables
// would prove that, but they need the privilege PROCESS. The server-wide counters that stand in
// for them miss a statement that was already running at Begin, unless it changes the creation time.
func (r *Reader) CheckUnchanged(ctx context.Context, current *Conn, t *Table, began Moment) error {
	now, err := current.moment()
	if err != nil || now.loads == began.loads {
		return err
	}
	query := "select floor(unix_timestamp(create_time)) from information_schema.tables where " +
		condition("table_schema", []connectors.TableName{t.Name})
	var inSnapshot string
	if err := r.run(ctx, func() (err error) {
		inSnapshot, err = r.conn.value(query)
		return err
	}); err != nil {
		return err
	}
	latest, err := current.value(query)
	if err != nil {
		return err
	}
	created, _ := strconv.ParseInt(latest, 10, 64) // it is null for a view
	renameResetsTime := current.MariaDB && !t.IsView
	switch {
	case inSnapshot != latest: // MySQL's catalog is part of the snapshot
	case current.MariaDB && created >= began.seconds:
	case now.alterations != began.alterations: // EXCHANGE PARTITION leaves no other trace
	case now.renames != began.renames && !renameResetsTime: // two tables may have the same time
	default:
		return nil
	}
	return base.WithKind(base.Retry, fmt.Errorf("a migration has run on the server during the statement, and may "+
		"have changed table %s, so try again: %w", t.Name, connectors.ErrGaveWay))
}
