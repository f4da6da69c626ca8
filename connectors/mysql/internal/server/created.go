package server

import (
	"context"
	"fmt"
	"strconv"

	"github.com/sabot-stream/sabot/connectors"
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

// Moment is a time on the server, with the numbers of some statements that it has begun until then.
type Moment struct{ seconds, renames, alterations int64 }

func (c *Conn) moment() (m Moment, err error) {
	now, err := c.value("select unix_timestamp()")
	if err != nil {
		return m, err
	}
	status, err := c.variables("show global status where variable_name in ('Com_rename_table', 'Com_alter_table')")
	m.seconds, _ = strconv.ParseInt(now, 10, 64) // the server has sent numbers
	m.renames, _ = strconv.ParseInt(status["com_rename_table"], 10, 64)
	m.alterations, _ = strconv.ParseInt(status["com_alter_table"], 10, 64)
	return m, err
}

// CheckUnchanged returns an error that wraps connectors.ErrGaveWay if a locked table may have been
// replaced or altered since Begin. Current is a connection outside any transaction.
//
// The server itself only refuses to read a table that was rebuilt. After a RENAME TABLE, the snapshot
// would show the earlier rows of another table. The ids of tables need the privilege PROCESS.
func (r *Reader) CheckUnchanged(ctx context.Context, current *Conn, t *Table, began Moment) error {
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
	now, err := current.moment()
	if err != nil {
		return err
	}
	created, _ := strconv.ParseInt(latest, 10, 64) // it may be null
	switch {
	case now.renames != began.renames: // two tables that were created together may have swapped names
	case inSnapshot != latest: // MySQL's catalog is part of the snapshot
	case current.MariaDB && created > began.seconds && created <= now.seconds: // any DDL resets its time
	case created >= began.seconds && now.alterations != began.alterations: // times have only seconds
	default:
		return nil
	}
	return gaveWay(t)
}
