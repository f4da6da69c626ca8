package mirrors

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/cli/verification"
	"github.com/sabot-stream/sabot/internal/control/mirrors"
	"github.com/sabot-stream/sabot/internal/control/verify"
	"github.com/sabot-stream/sabot/internal/testutil/mysqltest"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/run"
)

var (
	sharedPostgres servertest.SharedPostgres
	sharedServers  = map[string]*mysqltest.Shared{"mysql": {}, "mariadb": {MariaDB: true}}
)

func TestMain(m *testing.M) {
	code := m.Run()
	sharedPostgres.Stop()
	for _, server := range sharedServers {
		server.Stop()
	}
	os.Exit(code)
}

// newRigOn returns a rig whose source is on a shared server of the given kind. The mirror shop
// copies the tables to the schema app of the destination.
func newRigOn(t testing.TB, server string) *mirrorRig {
	if server != "postgres" {
		return newMySQLRig(t, server, sharedServers[server].Get(t).Database(t))
	}
	r := &mirrorRig{from: sharedPostgres.Get(t).Database(t), server: server}
	t.Cleanup(r.from.DropSlots)
	r.url, r.schema = r.from.URL, "public"
	r.connect = func() func(...string) { return r.from.For(t).Exec }
	return r.withDestination(t)
}

// newMySQLRig is like newRigOn for a given database.
func newMySQLRig(t testing.TB, server string, db *mysqltest.Session) *mirrorRig {
	r := &mirrorRig{server: server, url: db.URL, schema: db.Name}
	r.connect = func() func(...string) { return db.Server.Session(t, db.Name).Exec }
	return r.withDestination(t)
}

func (r *mirrorRig) withDestination(t testing.TB) *mirrorRig {
	r.to = sharedPostgres.Get(t).Database(t)
	r.exec = r.connect()
	r.define(t, func() string {
		return r.mirror("shop", fmt.Sprintf("connector = 'postgres', url = '%s', table = 'app.{table}'", r.to.URL))
	})
	r.Opt.Checkpoint = 100 * time.Millisecond
	return r
}

// mirror returns the statement for a mirror of the rig's source.
func (r *mirrorRig) mirror(name, to string) string {
	from := fmt.Sprintf("connector = 'mysql', url = '%s'", r.url)
	if r.server == "postgres" {
		from = fmt.Sprintf("connector = 'postgres', url = '%s', create = true", r.url)
	}
	return fmt.Sprintf("create mirror %s from (%s) to (%s) with (tables = array['%s.*'] %s);", name, from, to, r.schema,
		r.options)
}

// start runs the job in the background, and waits until it has copied all tables.
func (r *mirrorRig) start() *runtest.Process {
	r.T.Helper()
	r.run()
	term := r.Manifest().Term
	p := r.background(run.Run)
	r.Wait(p, "the job to start", func(m *pb.Manifest) bool { return m.Term > term })
	return p
}

// fill creates a table whose ids begin with 1.
func (r *mirrorRig) fill(table, key string, rows int) {
	r.exec(fmt.Sprintf("create table %s (id bigint not null, name varchar(40) not null, n int, note varchar(99) %s)",
		table, key))
	numbers := "generate_series(1, %d) s(i)"
	if r.server != "postgres" {
		digit := "(select 0 d union select 1 union select 2 union select 3 union select 4 union select 5 " +
			"union select 6 union select 7 union select 8 union select 9)"
		sum, from := "1", []string{}
		for scale := 1; scale < rows; scale *= 10 {
			sum, from = fmt.Sprintf("%s + %d * t%[2]d.d", sum, scale), append(from, fmt.Sprintf("%s t%d", digit, scale))
		}
		numbers = "(select " + sum + " i from " + strings.Join(from, ", ") + ") s where i <= %d"
	}
	r.exec(fmt.Sprintf("insert into %s select i, concat('Name ', i), i %% 100, md5(concat(i)) from "+numbers, table,
		rows))
}

// hide executes statements such that the log does not have their changes of a table.
func (r *mirrorRig) hide(table string, statements ...string) {
	if r.server != "postgres" {
		r.exec("set sql_log_bin = 0")
		r.exec(statements...)
		r.exec("set sql_log_bin = 1")
		return
	}
	// The job would notice any change of its publication, and copy the table again.
	persist := "update pg_class set relpersistence = '%s' where oid = '" + table + "'::regclass;"
	r.exec("begin;" + fmt.Sprintf(persist, "u") + strings.Join(statements, ";") + ";" + fmt.Sprintf(persist, "p") +
		"commit")
}

func (r *mirrorRig) store() *checkpoint.Store {
	return &checkpoint.Store{Bucket: r.Bucket, Paths: checkpoint.NewPaths("meters"), Clock: clock.Real()}
}

// command runs the verify command, and checks its exit code.
func (r *mirrorRig) command(want int, f verification.Flags) string {
	r.T.Helper()
	outline, err := r.Job().Plan()
	if err != nil {
		r.T.Fatal(err)
	}
	var out bytes.Buffer
	f.Show = 100
	c := verification.Command{Flags: f, Job: verify.Job{Store: r.store(), Outline: outline, Log: r.Opt.Log}, Out: &out}
	if code, err := c.Run(r.Ctx); code != want || err != nil {
		r.T.Fatalf("got the exit code %d and the error %v, want %d:\n%s", code, err, want, strings.Fields(out.String()))
	}
	return out.String()
}

func (r *mirrorRig) verify(want int, f verification.Flags) []verification.Table {
	r.T.Helper()
	f.JSON = true
	var report verification.Report
	if err := json.Unmarshal([]byte(r.command(want, f)), &report); err != nil {
		r.T.Fatal(err)
	}
	return report.Tables
}

// recorded returns what the status says about the verification of a table of shop.
func (r *mirrorRig) recorded(table string) mirrors.Progress {
	v, err := mirrors.ReadVerified(context.Background(), r.store(), r.Manifest().GetRun())
	if err != nil {
		r.T.Fatal(err)
	}
	return v.Tables[r.table(r.schema+"."+table).Source]
}
