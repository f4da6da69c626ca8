package postgres

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/sabot-stream/sabot"
)

// database holds the connection settings.
type database struct{ url, passwordFile string }

// config returns the settings for a new connection. It rereads the password file each time, so that
// passwords can be rotated while the job runs.
func (d database) config() (*pgx.ConnConfig, error) {
	if d.url == "" {
		return nil, invalid("the url is empty: use one such as postgres://user@host/database")
	}
	c, err := pgx.ParseConfig(d.url)
	if err != nil {
		return nil, invalid("%w", err) // pgx redacts the password
	}
	if d.passwordFile != "" {
		b, err := os.ReadFile(d.passwordFile)
		if err != nil {
			return nil, invalid("read the password file: %w", err)
		}
		c.Password = strings.TrimSpace(string(b))
	}
	if c.RuntimeParams["application_name"] == "" {
		c.RuntimeParams["application_name"] = "sabot"
	}
	// Arrow strings are UTF-8. The server converts them from and to the encoding of the database.
	c.RuntimeParams["client_encoding"] = "UTF8"
	// Connection poolers such as PgBouncer do not keep prepared statements between transactions.
	c.DefaultQueryExecMode = pgx.QueryExecModeExec
	return c, nil
}

// String returns the server and the database, without user and password.
func (d database) String() string {
	c, err := pgx.ParseConfig(d.url)
	if err != nil || d.url == "" {
		return "postgres"
	}
	if strings.HasPrefix(c.Host, "/") { // a folder with a Unix socket
		return fmt.Sprintf("postgres:%s/%s", c.Host, c.Database)
	}
	return fmt.Sprintf("postgres://%s:%d/%s", c.Host, c.Port, c.Database)
}

// name returns the name of the database. It stays the same when the server moves to another host.
func (d database) name() string {
	c, err := pgx.ParseConfig(d.url)
	if err != nil || d.url == "" {
		return ""
	}
	return c.Database
}

func (d database) connect(ctx context.Context) (*pgx.Conn, error) {
	c, err := d.config()
	if err != nil {
		return nil, err
	}
	conn, err := pgx.ConnectConfig(ctx, c)
	if err != nil {
		return nil, sabot.WithKind(kindOf(err), fmt.Errorf("connect to %s: %w", d, rootCause(err)))
	}
	return conn, nil
}

// rootCause unwraps a connection error, which otherwise repeats its cause for every address.
func rootCause(err error) error {
	if e := (*pgconn.PgError)(nil); errors.As(err, &e) {
		return e
	}
	if e := (*net.OpError)(nil); errors.As(err, &e) {
		return e
	}
	return err
}

// kindOf returns Retry, or Invalid if the server refuses the user, the password or the database.
func kindOf(err error) sabot.Kind {
	if c := sqlState(err); strings.HasPrefix(c, "28") || c == "3D000" {
		return sabot.Invalid
	}
	return sabot.Retry
}

func invalid(format string, args ...any) error {
	return sabot.WithKind(sabot.Invalid, fmt.Errorf(format, args...))
}

// sqlState returns the SQLSTATE of an error, or an empty string.
func sqlState(err error) string {
	var e *pgconn.PgError
	if errors.As(err, &e) {
		return e.Code
	}
	return ""
}

// SQLSTATE codes that need special handling.
const (
	lockNotAvailable = "55P03"
	objectInUse      = "55006"
	undefinedTable   = "42P01"
)

// permanent reports whether retrying a statement is pointless: after a data exception (class 22), a
// constraint violation (23), a missing object or privilege (42), or an exceeded limit (54).
func permanent(err error) bool {
	c := sqlState(err)
	return len(c) == 5 && (c[:2] == "22" || c[:2] == "23" || c[:2] == "42" || c[:2] == "54")
}

// identifier returns names as quoted SQL.
func identifier(names ...string) string { return pgx.Identifier(names).Sanitize() }

// quoteIfNeeded formats a qualified name for messages and suggested SQL.
func quoteIfNeeded(names ...string) string {
	out := make([]string, len(names))
	for i, n := range names {
		if out[i] = n; !isPlain(n) {
			out[i] = identifier(n)
		}
	}
	return strings.Join(out, ".")
}

func isPlain(name string) bool {
	for i, r := range name {
		if r != '_' && (r < 'a' || r > 'z') && (i == 0 || r < '0' || r > '9') {
			return false
		}
	}
	return name != "" && !reserved[name]
}

// reserved lists the SQL keywords that are likely to be used as column or table names.
var reserved = map[string]bool{"all": true, "analyse": true, "analyze": true, "and": true, "any": true, "array": true,
	"as": true, "asc": true, "both": true, "case": true, "cast": true, "check": true, "collate": true, "column": true,
	"constraint": true, "create": true, "default": true, "desc": true, "distinct": true, "do": true, "else": true,
	"end": true, "except": true, "false": true, "fetch": true, "for": true, "foreign": true, "from": true,
	"grant": true,
	"group": true, "having": true, "in": true, "initially": true, "into": true, "lateral": true, "leading": true,
	"limit": true, "not": true, "null": true, "offset": true, "on": true, "only": true, "or": true, "order": true,
	"placing": true, "primary": true, "references": true, "returning": true, "select": true, "some": true,
	"symmetric": true, "table": true, "then": true, "to": true, "trailing": true, "true": true, "union": true,
	"unique": true, "user": true, "using": true, "variadic": true, "when": true, "where": true, "window": true,
	"with": true}
