package server

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/go-mysql-org/go-mysql/client"
	"github.com/go-mysql-org/go-mysql/mysql"

	"github.com/sabot-stream/sabot/connectors/silence"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
)

// wall is the clock for network deadlines.
var wall = clock.Real()

// sessionSettings makes queries return values as the binlog has them: in the character set of their
// column, and in UTC. The server's defaults could also limit results, or pad char(n).
const sessionSettings = `set names utf8mb4, character_set_results = null, time_zone = '+00:00',
	sql_mode = 'ALLOW_INVALID_DATES', autocommit = 1, sql_select_limit = 18446744073709551615, sql_big_selects = 1,
	max_sort_length = 16384, lock_wait_timeout = 10, sql_auto_is_null = 0, sql_quote_show_create = 1, ` +
	defaultTimeouts

// defaultTimeouts apply while a session holds neither locks nor a file of the binlog.
const defaultTimeouts = "net_write_timeout = 600, wait_timeout = 86400"

// A copy of a large table must not time out. The two servers have different names for that limit.
const (
	mysqlSettings   = "set max_execution_time = 0"
	mariaDBSettings = "set max_statement_time = 0"
)

// Conn is a connection. It is closed when the context of Connect ends.
type Conn struct {
	MariaDB bool
	client  *client.Conn
	socket  net.Conn
	session session
	unwatch func() bool
	// visibleThrough is the end of MariaDB's binlog that AwaitVisible has last waited for.
	visibleThrough Offset
}

// Connect opens a connection without a default database.
func (a Address) Connect(ctx context.Context) (*Conn, error) {
	c := &Conn{}
	if err := c.connect(ctx, a); err != nil {
		c.Close()
		return nil, fmt.Errorf("connect to %s: %w", a, classify(err))
	}
	return c, nil
}

// ErrTwoServers means that one Address leads to several servers.
var ErrTwoServers = errors.New("two connections have reached different servers, so the url must not lead to a " +
	"load balancer")

// ConnectTo is like Connect, but fails unless it reaches the server with the given Settings.ID.
func (a Address) ConnectTo(ctx context.Context, id string) (*Conn, error) {
	c, err := a.Connect(ctx)
	if err != nil {
		return nil, err
	}
	found, err := c.value("select @@" + c.idVariable())
	if err == nil && found != id {
		err = ErrTwoServers
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// connectBeyond is like ConnectTo, but ctx limits only the call.
func (a Address) connectBeyond(ctx context.Context, id string) (*Conn, error) {
	c, err := a.ConnectTo(ctx, id)
	if err == nil && !c.unwatch() {
		c.Close()
		return nil, ctx.Err()
	}
	return c, err
}

func (c *Conn) connect(ctx context.Context, a Address) error {
	u, err := a.parse()
	if err != nil {
		return err
	}
	mode := a.sslMode(u)
	config, err := tlsConfig(u, mode)
	if err != nil {
		return err
	}
	password, err := a.password(ctx, u)
	if err != nil {
		return err
	}
	network, address := endpoint(u)
	if c.socket, err = new(silence.Dialer).DialContext(ctx, network, address); err != nil {
		return err
	}
	c.unwatch = context.AfterFunc(ctx, func() { c.socket.Close() })

	// The library cannot fall back to plain text, and the server blocks hosts that abort many
	// handshakes.
	socket := &peekedConn{c.socket, bufio.NewReader(c.socket)}
	switch {
	case !socket.lacksTLS(), mode == sslDisabled: // the server can do as the URL asks
	case mode == sslPreferred:
		config = nil
	default:
		return Invalid("the server does not offer TLS, which ssl-mode %s needs", mode)
	}
	dial := func(context.Context, string, string) (net.Conn, error) { return socket, nil }
	c.client, err = client.ConnectWithDialer(ctx, network, address, u.User.Username(), password, "", dial,
		func(c *client.Conn) error {
			c.SetTLSConfig(config)
			c.SetAttributes(map[string]string{"program_name": "sabot"})
			_ = c.SetCapability(mysql.CLIENT_MULTI_RESULTS) // for compound; the library supports it
			if a.TracksSession {
				_ = c.SetCapability(mysql.CLIENT_SESSION_TRACK) // the library supports it
			}
			return c.SetCollation("utf8mb4_general_ci") // MariaDB lacks the library's default
		})
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return Invalid("%w; check ssl-ca and ssl-mode", err)
	} else if a.RDSIAM && code(err) == mysql.ER_ACCESS_DENIED_ERROR {
		return Invalid("%w; rds_iam needs the IAM permission rds-db:connect, and a user who is identified with "+
			"AWSAuthenticationPlugin as 'RDS'", err)
	} else if err != nil {
		return err
	}
	c.session = session{a, c.client.GetConnectionID(), wall.Now()}
	silence.Of(c.socket).SetSession(c.session)
	c.MariaDB = strings.Contains(c.client.GetServerVersion(), "MariaDB")
	own := mysqlSettings
	if c.MariaDB {
		own = mariaDBSettings
	}
	return c.Exec(sessionSettings, own, "set session transaction isolation level repeatable read, read only")
}

// peekedConn lets us look at the server's greeting before the library reads it.
type peekedConn struct {
	net.Conn
	buffered *bufio.Reader
}

func (c *peekedConn) Read(b []byte) (int, error) { return c.buffered.Read(b) }

// lacksTLS reads the capabilities in the greeting. If that fails, so does the handshake.
func (c *peekedConn) lacksTLS() bool {
	header, err := c.buffered.Peek(4)
	if err != nil {
		return false
	}
	greeting, _ := c.buffered.Peek(4 + int(binary.LittleEndian.Uint16(header)))
	// The version is followed by the connection's id, 8 bytes of salt and a filler.
	_, rest, _ := bytes.Cut(greeting[4:], []byte{0})
	return len(rest) >= 15 && uint32(binary.LittleEndian.Uint16(rest[13:]))&mysql.CLIENT_SSL == 0
}

// setDeadline limits the next reads and writes. The zero time removes the limit.
func (c *Conn) setDeadline(t time.Time) {
	_ = c.socket.SetDeadline(t) // if the socket is closed, they fail anyway
}

// Close ends the connection.
func (c *Conn) Close() {
	if c.socket == nil {
		return
	}
	c.unwatch()
	if c.client != nil {
		c.setDeadline(wall.Now().Add(time.Second))
		_ = c.client.Quit() // it only keeps a warning out of the server's log
	}
	c.socket.Close()
}

// Exec runs statements, and ignores their results.
func (c *Conn) Exec(statements ...string) error {
	for _, s := range statements {
		if _, err := c.rows(s); err != nil {
			return err
		}
	}
	return nil
}

// rows returns the result of a query as text. A null is the empty string.
func (c *Conn) rows(query string) (rows [][]string, err error) {
	err = c.execute(query, nil, nil, func(values []mysql.FieldValue) error {
		rows = append(rows, asText(values))
		return nil
	})
	return rows, err
}

func asText(values []mysql.FieldValue) []string {
	row := make([]string, len(values))
	for i, v := range values {
		if v.Type == mysql.FieldValueTypeString {
			row[i] = string(v.AsString())
		} else if v.Type != mysql.FieldValueTypeNull {
			row[i] = v.String()
		}
	}
	return row
}

// compound runs several statements on MariaDB in one round trip. It returns the result of each
// statement that has rows, as Conn.rows would.
func (c *Conn) compound(statements ...string) (results [][][]string, err error) {
	block := "begin not atomic " + strings.Join(statements, "; ") + "; end"
	_, lost := c.client.ExecuteMultiple(block, func(r *mysql.Result, failure error) {
		if err = failure; err != nil || r.Resultset == nil || len(r.Values) == 0 {
			return
		}
		var rows [][]string
		for _, values := range r.Values {
			rows = append(rows, asText(values))
		}
		results = append(results, rows)
	})
	return results, classify(cmp.Or(lost, err))
}

// value returns the first value of a result.
func (c *Conn) value(query string) (string, error) {
	rows, err := c.rows(query)
	if err != nil || len(rows) == 0 {
		return "", err
	}
	return rows[0][0], nil
}

// execute passes the fields and then each row of a result to callbacks, of which the first may be
// nil. If one of them fails, the connection can only be closed. With arguments, it prepares the query.
func (c *Conn) execute(query string, arguments []any, fields func([]*mysql.Field) error,
	row func([]mysql.FieldValue) error) error {
	header := func(r *mysql.Result) error {
		if fields == nil {
			return nil
		}
		return fields(r.Fields)
	}
	if len(arguments) == 0 {
		return classify(c.client.ExecuteSelectStreaming(query, &mysql.Result{}, row, header))
	}
	prepared, err := c.client.Prepare(query)
	if err != nil {
		return classify(err)
	}
	defer prepared.Close() // if that fails, so does the next statement
	return classify(prepared.ExecuteSelectStreaming(&mysql.Result{}, row, header, arguments...))
}

// literal returns a string in SQL.
func literal(s string) string { return "'" + mysql.Escape(s) + "'" }

// The library lacks these codes.
const (
	errTablespaceDiscarded = 1814
	errConnectionKilled    = 1927 // of MariaDB
	errQueryTimeout        = 3024 // this and the next are MySQL's
	errIdleTimeout         = 4031
)

var (
	transientCodes = []uint16{
		mysql.ER_CON_COUNT_ERROR, mysql.ER_TOO_MANY_USER_CONNECTIONS, mysql.ER_SERVER_SHUTDOWN,
		mysql.ER_LOCK_WAIT_TIMEOUT, mysql.ER_LOCK_DEADLOCK, mysql.ER_QUERY_INTERRUPTED, mysql.ER_TABLE_DEF_CHANGED,
		errConnectionKilled, errIdleTimeout,
	}
	refusalCodes = []uint16{
		mysql.ER_ACCESS_DENIED_ERROR, mysql.ER_SPECIFIC_ACCESS_DENIED_ERROR, mysql.ER_HOST_NOT_PRIVILEGED,
	}
)

// code returns the server's number for an error, or 0.
func code(err error) uint16 {
	if e, ok := errors.AsType[*mysql.MyError](err); ok {
		return e.Code
	}
	return 0
}

// classify adds the kind to an error of the library.
func classify(err error) error {
	switch {
	case errors.Is(err, mysql.ErrBadConn), slices.Contains(transientCodes, code(err)):
		return base.WithKind(base.Retry, err)
	case slices.Contains(refusalCodes, code(err)):
		return base.WithKind(base.Invalid, err)
	}
	return err
}
