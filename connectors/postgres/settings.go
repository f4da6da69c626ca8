package postgres

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// The owner of a database can change the defaults of all sessions in it, so every connection pins the
// settings that affect values, names or privileges. With search_path, the owner could otherwise replace
// any function or operator in our queries (CVE-2018-1058). The session's original path serves only to
// find the tables that a job names without a schema.

// strictPath is the search path of a source. If pg_temp were omitted, it would come first.
const strictPath = "pg_catalog, pg_temp"

// commonSettings apply to sources and sinks. They make queries and the log format values identically,
// and keep timeouts from ending a snapshot or an output. A wait for a lock fails, so that it counts as
// an outage.
var commonSettings = map[string]string{
	"role":                                "none",
	"datestyle":                           "ISO, MDY",
	"intervalstyle":                       "postgres",
	"timezone":                            "UTC",
	"timezone_abbreviations":              "Default",
	"extra_float_digits":                  "1",
	"bytea_output":                        "hex",
	"xmloption":                           "content",
	"xmlbinary":                           "base64",
	"array_nulls":                         "on",
	"standard_conforming_strings":         "on",
	"quote_all_identifiers":               "off",
	"transform_null_equals":               "off",
	"exit_on_error":                       "off",
	"gin_fuzzy_search_limit":              "0",
	"constraint_exclusion":                "off", // the planner would evaluate parts of check constraints
	"statement_timeout":                   "0",
	"idle_in_transaction_session_timeout": "0",
	"lock_timeout":                        strconv.FormatInt(lockTimeout.Milliseconds(), 10),
	"jit":                                 "off",
}

// addSourceSettings sets the startup parameters of a source's connection.
func addSourceSettings(c *pgx.ConnConfig) {
	settings := maps.Clone(commonSettings)
	settings["row_security"] = "off" // a policy fails a snapshot instead of truncating it
	settings["default_transaction_isolation"] = "read committed"
	settings["local_preload_libraries"] = ""
	// By default, the server keeps the locks and the snapshot of a machine that has vanished for two hours.
	settings["tcp_keepalives_idle"] = "10"
	settings["tcp_keepalives_interval"] = "5"
	settings["tcp_keepalives_count"] = "4"
	if isSetInURL(c, "role") {
		delete(settings, "role")
	}
	// The server ignores the case of names, so another spelling in the URL could win.
	maps.DeleteFunc(c.RuntimeParams, func(name, _ string) bool {
		_, isPinned := settings[strings.ToLower(name)]
		return isPinned
	})
	maps.Copy(c.RuntimeParams, settings)
}

// isSetInURL reports whether the job's author has chosen a setting, directly or in the parameter options.
func isSetInURL(c *pgx.ConnConfig, name string) bool {
	for key := range c.RuntimeParams {
		if strings.EqualFold(key, name) {
			return true
		}
	}
	for option := range strings.FieldsSeq(strings.ToLower(c.RuntimeParams["options"])) {
		if strings.HasPrefix(strings.TrimLeft(strings.TrimPrefix(option, "-c"), "-"), name+"=") {
			return true
		}
	}
	return false
}

// pinSourceSession pins the path, and turns off the timeouts that some versions would refuse as startup
// parameters. It returns the run of the server. Reading pg_settings would cost more than all the rest.
const pinSourceSession = `set search_path = ` + strictPath + `;
select set_config(name, '0', false) from unnest(array['transaction_timeout', 'idle_session_timeout']) name
	where current_setting(name, true) is not null;
select ` + startedAt

// noticeDisconnects makes a statement end, and release its locks, once its connection is closed. Otherwise
// the server notices that only when it has rows to send, which may be after a long sort.
//
// Only a statement in SQL starts the timer, which then runs until it finds the session idle. So a replication
// command benefits only if it follows within the interval.
func noticeDisconnects(ctx context.Context, conn *pgconn.PgConn, interval time.Duration) error {
	sql := fmt.Sprintf("select set_config('client_connection_check_interval', '%d', false); select",
		interval.Milliseconds())
	_, err := conn.Exec(ctx, sql).ReadAll()
	if sqlState(err) == invalidParameterValue { // A server on Windows lacks the feature.
		return nil
	}
	return err
}

// connect returns a connection of a source, which the caller must pass to release or closeNow. Its
// settings last for the session, so it refuses a pooler.
func (d database) connect(ctx context.Context) (*pgx.Conn, error) {
	db, err := d.borrow(ctx, connKind{name: "source", setUp: d.setUpSource, adjust: func(c *pgx.ConnConfig) {
		addSourceSettings(c)
		// A suspended process cannot give up its locks and snapshots. The second setting ends a query whose
		// rows are not taken. A process that runs ends a stalled copy earlier.
		for _, name := range []string{"idle_in_transaction_session_timeout", "tcp_user_timeout"} {
			c.RuntimeParams[name] = strconv.FormatInt(2*maxStall.Milliseconds(), 10)
		}
		if d.readsSettings { // A startup parameter would hide the database's value, even from RESET.
			for name := range valueSettings {
				delete(c.RuntimeParams, name)
			}
		}
	}})
	if err != nil {
		return nil, d.explainRefusal(ctx, err)
	}
	return db, nil
}

func (d database) setUpSource(ctx context.Context, db *pgx.Conn) error {
	if d.readsSettings {
		if err := readOwnSettings(ctx, db.PgConn()); err != nil {
			return err
		}
	}
	var path searchPath
	if err := db.QueryRow(ctx, readPath).Scan(&path.schemas); err != nil {
		return err
	}
	if err := d.pinSession(ctx, db.PgConn()); err != nil {
		return err
	}
	if err := noticeDisconnects(ctx, db.PgConn(), 100*time.Millisecond); err != nil {
		return err
	}
	err := path.findImposed(ctx, db, db.Config(), d.trust)
	db.PgConn().CustomData()[pathKey] = path
	return err
}

// connectTo is like connect, but fails unless it reaches a certain run of a server; see serverOf.
func (d database) connectTo(ctx context.Context, server string) (*pgx.Conn, error) {
	for {
		db, err := d.connect(ctx)
		if err != nil || serverOf(db.PgConn()) == server {
			return db, err
		}
		closeNow(db)
		if !loanOf(db).isReuse { // After a switchover, the pool may still have connections to the former server.
			return nil, d.errOtherServer()
		}
	}
}

// serverOf returns the startedAt of a source's connection.
func serverOf(conn *pgconn.PgConn) string { return conn.CustomData()[serverKey].(string) }

func (d database) errOtherServer() error {
	return fmt.Errorf("the connections to %s reach different servers: use the address of one server", d)
}

// pinSession completes the settings of a connection that has started with addSourceSettings.
func (d database) pinSession(ctx context.Context, conn *pgconn.PgConn) error {
	sample, err := queryText(ctx, conn, `select pg_catalog.current_setting('row_security'),
		pg_catalog.current_setting('constraint_exclusion')`, 2)
	if err == nil && (sample[0] != "off" || sample[1] != "off") {
		return d.poolerError("it ignores the session's settings")
	}
	var started []string
	if err == nil {
		started, err = queryText(ctx, conn, pinSourceSession, 1)
	}
	if err != nil {
		return fmt.Errorf("set up a connection to %s: %w", d, err)
	}
	conn.CustomData()[serverKey] = started[0]
	return nil
}

// explainRefusal recognizes a connection pooler, which admits a user only without session settings.
func (d database) explainRefusal(ctx context.Context, err error) error {
	refusal, ok := errors.AsType[loginRefusal](err)
	if !ok {
		return err
	}
	db, plainErr := d.dial(ctx)
	if plainErr != nil {
		return err
	}
	closeNow(db)
	return d.poolerError(refusal.message)
}

func (d database) poolerError(evidence string) error {
	return invalid("%s is a connection pooler such as PgBouncer (%s), but a source needs sessions and a replication "+
		"connection of its own: give it the url of the server itself", d, evidence)
}

// firstCandidate is the OID of the first relation that exists among the candidates in $1.
const firstCandidate = `(select found::oid from unnest($1::text[]) with ordinality u(name, n), to_regclass(name) found
	where found is not null order by n limit 1)`

// setLocally returns a statement that changes settings until the end of the transaction. It does not
// depend on the search path.
func setLocally(settings map[string]string) string {
	var calls []string
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		calls = append(calls, fmt.Sprintf("pg_catalog.set_config('%s', %s, true)", name, literal(settings[name])))
	}
	return "select " + strings.Join(calls, ", ")
}
