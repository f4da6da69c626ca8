package mirrors

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/sabot-stream/sabot/connectors/mysql"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/connectors/postgres"
	sqlserver "github.com/sabot-stream/sabot/internal/sql/server"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/proxy"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// directClient is a client of a server that reads the tables a and b from their database. Without a prefix,
// they belong to a job's mirror. With "declared_", the server has declared them.
type directClient struct {
	*pgx.Conn
	t    *testing.T
	exec func(...string) // in the database

	sawOtherRow atomic.Bool            // the database has sent the row of a that no query needs
	between     atomic.Pointer[func()] // runs once, before the first row of a arrives
}

func newDirectClient(t *testing.T, connector, address, options string, exec func(...string)) *directClient {
	c := &directClient{t: t, exec: exec}
	exec("create table a (id int, name varchar(9), v text, primary key (id, name))",
		"insert into a values (1, 'x', 'first row'), (2, 'y', 'other row')",
		"create table b (id int primary key, v text)", "insert into b values (1, 'old')")
	u, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	u.Host = proxy.To(t, u.Host, func(requests, answers io.Reader) (io.Reader, io.Reader) {
		return requests, proxy.Tap(answers, c.see)
	}).Addr
	source := fmt.Sprintf("connector = '%s', url = '%s'", connector, u)
	mirror := "create mirror db from (" + source + options + ");"
	bucket, connectors := mem.New(), []option.Connector{mysql.Connector(), postgres.Connector()}
	job := sqljob.Parse("shop.sql", mirror+"set client_views = true", nil, connectors...)
	if _, err := run.Run(t.Context(), job, run.Options{Store: bucket, UntilIdle: true}); err != nil {
		t.Fatal(err)
	}
	startup := mirror + fmt.Sprintf(`create table declared_a with (%s, table = 'a');
		create table declared_b with (%[1]s, table = 'b')`, source)
	c.Conn = serveAndConnect(t, session.Options{Bucket: bucket, Connectors: connectors}, startup)
	return c
}

// serveAndConnect runs a startup script, and returns a connection to a SQL server.
func serveAndConnect(t *testing.T, options session.Options, startup string) *pgx.Conn {
	db := session.Open(options)
	if err := db.Session().Run(t.Context(), "startup", startup, session.CSV(io.Discard)); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	go func() { done <- sqlserver.Serve(t.Context(), l, db, sqlserver.Options{Connections: 10}) }()
	t.Cleanup(func() {
		if err := errors.Join(<-done, db.Close()); err != nil {
			t.Error(err)
		}
	})
	conn, err := pgx.Connect(t.Context(), "postgres://client@"+l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close(context.Background()) }) // The server has ended.
	return conn
}

func (c *directClient) see(answer []byte) {
	if bytes.Contains(answer, []byte("other row")) {
		c.sawOtherRow.Store(true)
	}
	if bytes.Contains(answer, []byte("first row")) {
		if between := c.between.Swap(nil); between != nil {
			(*between)()
		}
	}
}

// expect checks the values or the SQLSTATE of a query, whose @ stands for the prefix.
func (c *directClient) expect(prefix, query, want string, arguments ...any) {
	c.t.Helper()
	query = strings.ReplaceAll(query, "@", prefix)
	rows, _ := c.Query(c.t.Context(), query, arguments...) // CollectRows returns the error
	values, err := pgx.CollectRows(rows, pgx.RowTo[string])
	got := strings.Join(values, ",")
	failure, hasState := errors.AsType[*pgconn.PgError](err)
	if hasState {
		got = failure.Code
	}
	if got != want || (err != nil && !hasState) {
		c.t.Errorf("%s: got %q and the error %v, want %q", query, got, err, want)
	}
}

var directPrefixes = []string{"", "declared_"}

// These read a and then b. The second has several flows.
const (
	readBoth        = "select v from @a where id = 1 union all select v from @b"
	readRecursively = `with recursive r(v) as (select v from @a where id = 1 union select v from r)
		select r.v || ',' || b.v from r, @b b`
)

// checkKeysAndSnapshot looks up parameters, and changes the database between the two reads of a statement.
func (c *directClient) checkKeysAndSnapshot() {
	for _, prefix := range directPrefixes {
		for query, arguments := range map[string][]any{
			"select v from @a where id = $1":                            {1},
			"select v from @a where id = $1::bigint and name = $2":      {1, "x"},
			"select v from @a where id in ($1, $2, $3)":                 {1, 7, nil},
			"select v from @a where id = any ($1)":                      {[]int32{1, 7}},
			"select a.v from @a a join @b b using (id) where b.id = $1": {1},
		} {
			c.sawOtherRow.Store(false)
			c.expect(prefix, query, "first row", arguments...)
			if c.sawOtherRow.Load() {
				c.t.Errorf("%s (@ = %q) has scanned the table", query, prefix)
			}
		}
		c.expect(prefix, "select v from @a where id = $1", "other row", 2) // The statement is prepared by now.
		for _, query := range []string{readBoth, readRecursively} {
			c.between.Store(new(func() {
				c.exec("update b set v = 'new'", "create table c (n int)", "alter table c add m int", "drop table c")
			}))
			c.expect(prefix, query, "first row,old")
			c.expect(prefix, query, "first row,new")
			c.exec("update b set v = 'old'")
		}
	}
}

func TestDirectReadsOfPostgres(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	db := servertest.StartPostgres(t).Database(t)
	t.Cleanup(db.DropSlots)
	newDirectClient(t, "postgres", db.URL, ", create = true", db.Exec).checkKeysAndSnapshot()
}

func TestDirectReadsOfMySQL(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	db := sharedServers["mysql"].Borrow(t).Database(t) // The test must see only its own waits for locks.
	c := newDirectClient(t, "mysql", db.URL+"?ssl-mode=disabled", "", db.Exec)
	c.checkKeysAndSnapshot()

	// Only the last flow shows that the mirror must be read directly, and b can no longer be locked then.
	const late = "with recursive r(v) as (select v from declared_a where id = 1 union table r) select b.v from r, @ b"
	c.expect("b", late, "58000")
	c.expect("", "create temporary table copied as table b", "")
	c.expect("copied", late, "old")

	// A swap of b has begun before the statement, and waits for a transaction until a has been read.
	db.Exec("create table parts (id int primary key, v text) partition by hash (id)")
	holder, migration := db.Server.Session(t, db.Name), db.Server.Session(t, db.Name)
	for _, prefix := range directPrefixes {
		holder.Exec("begin", "delete from parts")
		var swapping sync.WaitGroup
		swapping.Go(func() { migration.Exec("alter table parts exchange partition p0 with table b") })
		tier.Wait(t, "the swap to begin", func() bool {
			return db.Rows("select id from information_schema.processlist where state like '%metadata lock'") != nil
		})
		swap := sync.OnceFunc(func() {
			holder.Exec("rollback")
			swapping.Wait()
		})
		c.between.Store(&swap)
		c.expect(prefix, readBoth, "40001")
		swap()
	}
}
