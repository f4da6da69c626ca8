package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

func usersOf(t testing.TB, text string) *Users {
	t.Helper()
	users, err := ParseUsers(text)
	if err != nil {
		t.Fatal(err)
	}
	return users
}

// pencil is the verifier that PostgreSQL 15 has made for the password "pencil".
const pencil = "SCRAM-SHA-256$4096:kmLTXYQ0gr5mNy0mRFluVQ==$" +
	"+5+Yz844umOTJfauoRgduKpE1zD92bLHhFmEuTZuGoI=:fvdX/QeCdZtLrwrwb3TuxNCLXVH97VN/a2MDCPYukUU="

func TestLogin(t *testing.T) {
	users := usersOf(t, "# staff\r\n"+`"ann" "a ""b"" é" * # all`+"\r\n\n"+`"bob" "`+pencil+`" shop`)
	address := start(t, "", Options{Users: users})
	for _, c := range [][3]string{
		{"ann", `a "b" é`, "<nil>"}, {"bob", "pencil", "<nil>"},
		{"ann", "pencil", "28P01"}, {"bob", pencil, "28P01"}, {"cy", "pencil", "28P01"}, {"cy", "", "28P01"},
	} {
		config, err := pgconn.ParseConfig("postgres://" + address)
		if err != nil {
			t.Fatal(err)
		}
		config.User, config.Password = c[0], c[1]
		conn, err := pgconn.ConnectConfig(t.Context(), config)
		if err == nil {
			conn.Close(t.Context())
		}
		if stateOf(err) != c[2] {
			t.Errorf("%q: got %v", c, err)
		}
	}
}

// Each connection of a pool has the default, even after a client has changed it for a transaction.
func TestDefaultStalenessBehindAPool(t *testing.T) {
	tier.Integration(t)
	address := start(t, "", Options{Connections: 10, Users: usersOf(t, `"postgres" "x" shop max_staleness=5s`)})
	pool := servertest.StartPostgres(t).PgBouncerFor(t, "postgres://postgres:x@"+address+"/shop", "")
	first, second := dial(t, pool), dial(t, pool)
	answer(t, first, "begin; set local max_staleness = 0")
	expect(t, first, "show max_staleness", "0")
	expect(t, second, "show max_staleness", "5s")
	for _, statement := range []string{"commit", "reset all", "discard all"} {
		answer(t, first, statement)
		expect(t, first, "show max_staleness", "5s")
	}
	expect(t, dial(t, "postgres://postgres:x@"+address+"?max_staleness=1s"), "show max_staleness", "1s")
}

func TestInvalidPasswordFiles(t *testing.T) {
	for text, want := range map[string]string{
		"# hunter2\n":                             "no user",
		"ann:hunter2:shop\nbob:x:shop":            "line 2: write each line",
		`"ann" hunter2 shop`:                      "line 1: write each line",
		`"ann" "" shop`:                           "line 1: write each line",
		`"ann" "hunter2" shop max_staleness=soon`: "line 1: the user has an invalid setting",
		`"ann" "hunter2" shop max_stalness=0`:     "line 1: the user has an invalid setting",
		`"ann" "hunter2"`:                         "line 1: the user has no grants",
		`"ann" "SCRAM-SHA-256$hunter2" *`:         "line 1: the SCRAM verifier",
		`"a" "b" *` + "\nhunter2":                 "line 2: write each line",
		"hunter2\n" + `"a" "b" *`:                 "line 2: write each line",
		strings.Repeat(`"a" "b" shop`+"\n", 2):    "line 2: an earlier line",
	} {
		_, err := ParseUsers(text)
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

// serveBucket runs a startup script, and returns the address of a server.
func serveBucket(t *testing.T, bucket objstore.Bucket, startup string, opt Options) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	db, done := session.Open(session.Options{Bucket: bucket}), make(chan error)
	if err := db.Session().Run(t.Context(), "startup", startup, session.CSV(io.Discard)); err != nil {
		t.Fatal(err)
	}
	opt.Connections = 10
	go func(ctx context.Context) { done <- Serve(ctx, l, db, opt) }(t.Context())
	t.Cleanup(func() {
		if err := errors.Join(<-done, db.Close()); err != nil {
			t.Error(err)
		}
	})
	return l.Addr().String()
}

// heard returns all that a user gets for a query: its rows, its warnings and its error.
func heard(t *testing.T, user, address, query string) (all string) {
	t.Helper()
	config, err := pgconn.ParseConfig("postgres://" + user + ":x@" + address)
	if err != nil {
		t.Fatal(err)
	}
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { all += n.Message }
	c, err := pgconn.ConnectConfig(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close(t.Context())
	results, err := c.Exec(t.Context(), query).ReadAll()
	for _, r := range results {
		all += fmt.Sprintf("%s", r.Rows)
	}
	return fmt.Sprint(all, err)
}

// All that is hidden from bob has the word secret in it.
func TestGrants(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("a.csv", []byte("secret_text\n7\nsecret value\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	bucket := mem.New()
	for _, name := range []string{"shop", "secret_job"} {
		job := sqljob.Parse(name+".sql", `create type secret_enum as enum ('secret label');
			create table lines (secret_text text) with (connector = 'file', url = '*.csv', watch = '1s');
			create materialized view secret_view as select distinct *, null::secret_enum as e from lines;
			create index secret_index on secret_view (e);
			create materialized view open as select secret_text::int as n from secret_view`, nil)
		if _, err := run.Run(t.Context(), job, run.Options{Store: bucket, UntilIdle: true, MaxBad: 1}); err != nil {
			t.Fatal(err)
		}
	}
	address := serveBucket(t, bucket, `create table secret_table as select 8 as n;
		create materialized view stored as table secret_table;
		create view over_open as with o as (table shop.open) table o;
		create view over_view as table shop.secret_view;
		create view over_table as table secret_table`, Options{Users: usersOf(t, `"ann" "x" *
		"bob" "x" shop.open public.stored public.over_open public.over_view public.over_table
		"cy" "x" shop`)})

	bob := dial(t, "postgres://bob:x@"+address)
	expect(t, bob, "select * from shop.open, stored, over_open", "7 8 7")
	expect(t, bob, "create temp table copied as table shop.open", "42501")
	expect(t, bob, "table over_table", "42P01")
	expect(t, bob, "set session authorization ann", "42501")
	expect(t, bob, "show tables from shop", "shop open materialized view")
	expect(t, bob, "show tables from secret_job", "3F000")
	cy := dial(t, "postgres://cy:x@"+address)
	expect(t, cy, "select count(*) from shop.secret_view", "2")
	expect(t, cy, "select count(*) from pg_matviews where definition like '%secret%'", "2")
	expect(t, bob, "select left(pg_get_viewdef('shop.open'::regclass), 26)", " SELECT NULL::integer AS n")
	expect(t, bob, "select null::secret_enum", "42704")
	expect(t, cy, "select '{secret label}'::public.secret_enum[]", `{"secret label"}`)
	expect(t, cy, "select 'other'::secret_enum", "22P02")
	expect(t, cy, `prepare p as select count(*) from shop.secret_view where e = $1::secret_enum or e is null;
		execute p(null); execute p(null); execute p('secret label')`, "2")

	for _, query := range []string{
		"table shop.open", "table shop.secrt_view", "table secrt_table", "table over_view",
		"table pg_class", "table pg_namespace", "table pg_attribute", "table pg_matviews", "table pg_views",
		"table pg_enum", "table pg_type", "table sabot_views", "table information_schema.columns",
		"show tables", "show tables from shop", "show create shop.open", "show create stored", "show create over_view",
		"show create shop.secrt_view", "show create secrt_table",
	} {
		if got := heard(t, "ann", address, query); !strings.Contains(got, "secret") {
			t.Errorf("%s: has nothing to hide: %.300s", query, got)
		}
		if got := heard(t, "bob", address, query); strings.Contains(got, "secret") {
			t.Errorf("%s: bob gets %.3000s", query, got)
		}
	}
	for _, form := range []string{
		"table %s", "copy %s to stdout", "describe %s", "explain table %s", "subscribe %s", "select '%s'::regclass",
		"select * from %s for system_time as of now()", "begin; lock %s in access share mode", "drop table %s",
		"prepare p as insert into %s values ($1)", "set search_path = shop, secret_job; table %s",
		"show create %s", "show create view %s", "set search_path = shop, secret_job; show create %s",
	} {
		for _, name := range []string{"shop.secret_view", "secret_job.open", "secret_table", "secret_view"} {
			hidden := heard(t, "bob", address, fmt.Sprintf(form, name))
			missing := heard(t, "bob", address, strings.ReplaceAll(fmt.Sprintf(form, name), "secret", "zecret"))
			if strings.ReplaceAll(hidden, "secret", "zecret") != missing {
				t.Errorf(form+": got %s, but for a missing name %s", name, hidden, missing)
			}
		}
	}
}
