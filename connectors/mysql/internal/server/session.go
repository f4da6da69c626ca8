package server

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/go-mysql-org/go-mysql/mysql"

	"github.com/sabot-stream/sabot/connectors/silence"
)

// session is the server's thread for a connection. It implements silence.Session.
type session struct {
	address Address
	id      uint32
	opened  time.Time
}

// networkStates are the states of a thread that waits for its client, in MySQL and MariaDB.
var networkStates = []string{"Sending to client", "Receiving from client", "Writing to net", "Reading from net"}

// State implements silence.Session. A thread that sends the binlog never counts as working, because
// it would send heartbeats.
func (s session) State(ctx context.Context) silence.State {
	c, err := s.address.Connect(ctx)
	switch code(err) {
	case mysql.ER_CON_COUNT_ERROR, mysql.ER_TOO_MANY_USER_CONNECTIONS, mysql.ER_USER_LIMIT_REACHED:
		return silence.Unknown
	}
	if err != nil {
		return silence.Lost
	}
	defer c.Close()
	if command, state, _ := s.find(c); command == "Query" && !slices.Contains(networkStates, state) {
		return silence.Working
	}
	return silence.Lost
}

// End implements silence.Session. A thread that cannot send its result would block DDL on its
// table.
func (s session) End(ctx context.Context) {
	c, err := s.address.Connect(ctx)
	if err != nil {
		return
	}
	defer c.Close()
	_ = s.kill(c, "connection") // nothing else can end it
}

// kill kills the thread's "connection" or "query" over another connection, if the thread still exists.
func (s session) kill(c *Conn, what string) error {
	command, _, err := s.find(c)
	if command == "" {
		return err
	}
	if err = c.Exec(fmt.Sprintf("kill %s %d", what, s.id)); code(err) == mysql.ER_NO_SUCH_THREAD {
		return nil // it has ended since
	}
	return err
}

// find returns what the thread is doing. The command is empty if the thread cannot be found.
func (s session) find(c *Conn) (command, state string, err error) {
	status, err := c.rows("show global status like 'Uptime'")
	if err != nil || len(status) == 0 {
		return "", "", err
	}
	// A server that has restarted uses the same ids again. It rounds its uptime to seconds.
	uptime, _ := strconv.Atoi(status[0][1])
	if time.Duration(uptime+2)*time.Second < wall.Now().Sub(s.opened) {
		return "", "", nil
	}
	threads, err := c.rows(fmt.Sprintf(`select command, state from information_schema.processlist
		where id = %d and id <> connection_id()
			and user = (select user from information_schema.processlist where id = connection_id())`, s.id))
	if err != nil || len(threads) == 0 {
		return "", "", err
	}
	return threads[0][0], threads[0][1], nil
}
