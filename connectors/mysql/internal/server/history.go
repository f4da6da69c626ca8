package server

import (
	"slices"
	"strconv"
	"strings"

	"github.com/go-mysql-org/go-mysql/mysql"
)

var errNoBinlog = Invalid("the server has no binlog")

// Executed returns the transactions that the server has logged. They may not be visible yet.
func (c *Conn) Executed() (GTIDs, error) {
	if c.MariaDB {
		return c.gtids("select @@global.gtid_binlog_pos")
	}
	return c.gtids("select @@global.gtid_executed")
}

// Purged returns the transactions that the binlog no longer has.
func (c *Conn) Purged() (GTIDs, error) {
	if !c.MariaDB {
		return c.gtids("select @@global.gtid_purged")
	}
	oldest, err := c.value("show binary logs")
	if err != nil {
		return GTIDs{}, err
	}
	return c.loggedBefore(oldest)
}

// loggedBefore returns the transactions that precede a file of MariaDB's binlog.
func (c *Conn) loggedBefore(file string) (GTIDs, error) {
	return c.gtids("select binlog_gtid_pos(" + literal(file) + ", 4)")
}

func (c *Conn) gtids(query string) (GTIDs, error) {
	text, err := c.value(query)
	if err != nil {
		return GTIDs{}, err
	}
	return c.ParseGTIDs(text)
}

// status returns the file, the offset and the two filters of the binlog.
func (c *Conn) status() ([]string, error) {
	query := "show master status"
	if order, err := c.client.CompareServerVersion("8.2.0"); !c.MariaDB && err == nil && order >= 0 {
		query = "show binary log status"
	}
	rows, err := c.rows(query)
	if err != nil {
		return nil, err
	} else if len(rows) == 0 {
		return nil, errNoBinlog
	}
	return rows[0], nil
}

// End returns the end of the binlog. Every transaction that a query has seen precedes it, whereas
// the newest of them may still be missing from Executed.
func (c *Conn) End() (Offset, error) {
	status, err := c.status()
	if err != nil {
		return Offset{}, err
	}
	return parseOffset(status[0], status[1]), nil
}

// LoggedThrough returns the server's time, in microseconds since 1970. A later call of End covers
// the transactions that have committed before it.
func (c *Conn) LoggedThrough() (int64, error) {
	text, err := c.value("select timestampdiff(microsecond, '1970-01-01', utc_timestamp(6))")
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(text, 10, 64)
}

// variables returns the result of a SHOW statement by the lowercase name in its first column.
func (c *Conn) variables(query string) (map[string]string, error) {
	rows, err := c.rows(query)
	return byName(rows), err
}

func byName(rows [][]string) map[string]string {
	values := map[string]string{}
	for _, row := range rows {
		values[strings.ToLower(row[0])] = row[1]
	}
	return values
}

// Has reports whether the server has executed all transactions of a set.
func (c *Conn) Has(set GTIDs) (bool, error) {
	domains, ok := set.set.(*mysql.MariadbGTIDSet)
	if !ok {
		return c.awaitExecuted(set)
	}
	// After a failover, another server's transactions may have the same numbers. The state has the
	// last transaction of each server in each domain.
	state, err := c.value("select @@global.gtid_binlog_state")
	for _, last := range domains.Sets {
		covers := func(text string) bool {
			g, err := mysql.ParseMariadbGTID(text)
			return err == nil && g.ServerID == last.ServerID && g.Contain(last)
		}
		if !slices.ContainsFunc(strings.Split(state, ","), covers) {
			return false, err
		}
	}
	return true, err
}
