package server

import (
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
