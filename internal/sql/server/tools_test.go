package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

const toolFiles = "testdata/tools/"

func readToolFile(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile(toolFiles + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// twins are a Postgres and a Sabot with the same relations: those of public.sql, and the views of
// the job shop.sql.
type twins struct {
	*servertest.Postgres
	postgres, sabot string // their URLs
}

func startTwins(t *testing.T) twins {
	t.Helper()
	const stage = "create type stage as enum ('new', 'paid', 'delivered');"
	public, job := readToolFile(t, "public.sql"), readToolFile(t, "shop.sql")
	postgres := servertest.StartPostgres(t)
	original := postgres.Database(t)
	original.Exec(stage, public, "create schema shop; set search_path = shop, public", job,
		"analyze goals, samples, cities, orders", "alter database "+original.Name+" set timezone = 'UTC'")

	bucket := mem.New()
	_, err := run.Run(t.Context(), sqljob.Parse("shop.sql", stage+job, nil), run.Options{Store: bucket})
	if err != nil {
		t.Fatal(err)
	}
	// As the only job, shop would be on the default search path, unlike the schema in Postgres.
	other := sqljob.Parse("other.sql", "set client_views = true", nil)
	if _, err := run.Run(t.Context(), other, run.Options{Store: bucket, UntilIdle: true}); err != nil {
		t.Fatal(err)
	}
	db := session.Open(session.Options{Bucket: bucket, Memory: 64 << 20, Timeout: time.Minute})
	if err := db.Session().Run(t.Context(), "public.sql", stage+public, session.CSV(io.Discard)); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	opt, done := Options{Connections: 100, Log: slog.New(slog.NewTextHandler(failOnLog{t}, nil))}, make(chan error)
	go func(ctx context.Context) { done <- Serve(ctx, l, db, opt) }(t.Context())
	t.Cleanup(func() {
		if err := errors.Join(<-done, db.Close()); err != nil {
			t.Error(err)
		}
	})
	u := parseURL(t, original.URL)
	u.Scheme, u.RawQuery = "postgresql", ""
	return twins{postgres, u.String(), strings.Replace(u.String(), u.Host, l.Addr().String(), 1)}
}

func parseURL(t *testing.T, s string) *url.URL {
	t.Helper()
	u, err := url.Parse(s)
	if err != nil {
		t.Fatal(err)
	}
	return u
}

// compare runs a subtest in which a client must print the same for both servers.
func (w twins) compare(t *testing.T, name string, client func(t *testing.T, url string) string) {
	t.Run(name, func(t *testing.T) {
		want := client(t, w.postgres)
		if want == "" {
			t.Fatal("the client prints nothing for Postgres")
		}
		if diff := cmp.Diff(strings.Split(want, "\n"), strings.Split(client(t, w.sabot), "\n")); diff != "" {
			t.Errorf("-Postgres +Sabot:\n%s", diff)
		}
	})
}

func (w twins) psql(t *testing.T, url, command string) string {
	t.Helper()
	return runClient(t, w.Program("psql"), "-XA", url, "-c", command)
}

// answerOf returns the columns and rows of a query in a format of the protocol, or its SQLSTATE.
func answerOf(t *testing.T, url, query string, format int16) string {
	c, err := pgconn.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close(t.Context())
	result := c.ExecParams(t.Context(), query, nil, nil, nil, []int16{format}).Read()
	if mustFail := strings.HasPrefix(query, "-- error"); mustFail {
		return stateOf(result.Err)
	} else if result.Err != nil {
		t.Fatalf("%s: %v", url, result.Err)
	}
	var out strings.Builder
	for _, f := range result.FieldDescriptions {
		fmt.Fprintln(&out, f.Name, f.DataTypeOID)
	}
	for _, row := range result.Rows {
		for _, value := range row {
			if value == nil {
				out.WriteString("null ")
			} else {
				fmt.Fprintf(&out, "%q ", value)
			}
		}
		out.WriteByte('\n')
	}
	return out.String() + result.CommandTag.String()
}

// Each paragraph of catalog.sql is a query, whose first line names it.
func TestCatalogEqualsPostgres(t *testing.T) {
	w := startTwins(t)
	for query := range strings.SplitSeq(readToolFile(t, "catalog.sql"), "\n\n") {
		name, _, _ := strings.Cut(strings.TrimPrefix(query, "-- "), "\n")
		var format int16
		if strings.HasPrefix(name, "binary") {
			format = 1
		}
		w.compare(t, name, func(t *testing.T, url string) string { return answerOf(t, url, query, format) })
	}
}

func TestEverySystemTableIsReadable(t *testing.T) {
	c := connect(t, start(t, shop, Options{}))
	var names []string
	err := c.QueryRow(t.Context(), "select array_agg(oid::regclass::text) from pg_class where oid < 16384").Scan(&names)
	if err != nil || len(names) < 200 {
		t.Fatalf("%d tables, %v", len(names), err)
	}
	for _, name := range names {
		if _, err := c.Exec(t.Context(), "select * from "+name+" limit 1"); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestPsql(t *testing.T) {
	w := startTwins(t)
	const equal = `d,d goals,d+ goals,d+ samples,d goals_pkey,d high,d shop.orders,dt,dv,dm shop.*,di,dn+,dT+,dp,` +
		`da,dc+,dd,dD+,ddp,des+,det+,deu+,dew+,df+,df lower,dl+,do+,dO+,dP+,dRp,dRs+,dX,dy+,db`
	for command := range strings.SplitSeq(equal, ",") {
		w.compare(t, command, func(t *testing.T, url string) string { return w.psql(t, url, `\`+command) })
	}
	// These show sizes, roles, the layout of a query, or built-in objects.
	const own = `d+,dS,d+ shop.cities,d+ high,d pg_class,di+,dA+,dAc+,dAf+,dAo+,dAp+,db+,dconfig+,dC+,dE,dF,dFd+,dFp,` +
		`dFt+,dL+,drds,ds,du+,dx,l+,sv high`
	for command := range strings.SplitSeq(own, ",") {
		t.Run(command, func(t *testing.T) { w.psql(t, w.sabot, `\`+command) })
	}
}

func TestPgDump(t *testing.T) {
	w := startTwins(t)
	varying := regexp.MustCompile(`(?m)^(\\(un)?restrict|-- Dumped from) .*`)
	w.compare(t, "tables", func(t *testing.T, url string) string {
		return varying.ReplaceAllString(runClient(t, w.Program("pg_dump"), "-T", "high", "-T", "shop.*", url), "")
	})
	// Sabot has the query of a view as it was written, whereas Postgres prints it anew.
	views := regexp.MustCompile(`(?m)^(CREATE [^U]|REFRESH|COMMENT).*`) // only its views have UNIQUE keys
	w.compare(t, "views", func(t *testing.T, url string) string {
		return strings.Join(views.FindAllString(runClient(t, w.Program("pg_dump"), url), -1), "\n")
	})
	w.compare(t, "restore", func(t *testing.T, url string) string {
		dump := varying.ReplaceAllString(runClient(t, w.Program("pg_dump"), "--inserts", "--no-owner", url), "")
		restored := w.Database(t).URL
		w.psql(t, restored, strings.Replace(dump, "'search_path', ''", "'search_path', 'shop, public'", 1))
		return w.psql(t, restored, "table shop.cities order by city")
	})
}

func TestForeignDataWrapper(t *testing.T) {
	w := startTwins(t)
	w.compare(t, "import", func(t *testing.T, url string) string {
		u := parseURL(t, url)
		password, _ := u.User.Password()
		return w.psql(t, w.postgres,
			fmt.Sprintf(readToolFile(t, "fdw.sql"), u.Port(), u.Path[1:], u.User.Username(), password))
	})
}

func TestTools(t *testing.T) {
	tier.Full(t)
	w := startTwins(t)
	for name := range strings.FieldsSeq("psycopg2 psycopg sqlalchemy pandas polars adbc asyncpg duckdb") {
		w.compare(t, name, func(t *testing.T, url string) string {
			return runClient(t, client(t, "clients/bin/python"), toolFiles+"use_clients.py", url, name)
		})
	}
	for _, name := range []string{"django", "sqlalchemy_orm"} {
		w.compare(t, name, func(t *testing.T, url string) string {
			pool := strings.Replace(w.PgBouncerFor(t, url, ""), "postgres:", "postgresql:", 1)
			return runClient(t, client(t, "clients/bin/python"), toolFiles+"use_clients.py", pool, name)
		})
	}
	for _, name := range []string{"dbt", "superset"} {
		w.compare(t, name, func(t *testing.T, url string) string {
			return runClient(t, client(t, name+"/bin/python"), toolFiles+"use_"+name+".py", url, t.TempDir())
		})
	}
	w.compare(t, "node-postgres", func(t *testing.T, url string) string {
		return runClient(t, "node", toolFiles+"use_node.js", url, client(t, "node-postgres/node_modules/pg"))
	})
	w.compare(t, "jdbc", func(t *testing.T, url string) string {
		u := parseURL(t, url)
		password, _ := u.User.Password()
		return runClient(t, "java", "-cp", tool(t, "SABOT_JDBC", "postgresql.jar", "jdbc"), toolFiles+"Metadata.java",
			"jdbc:postgresql://"+u.Host+u.Path, u.User.Username(), password)
	})
}
