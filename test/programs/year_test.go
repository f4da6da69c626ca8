package programs

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/miniotest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/test/systems/captured"
)

var yearSeed = flag.Uint64("year-seed", 1, "seed of the migrations in TestAYearInProduction")

// One process with the job of sabot init meets the faults of a year, without an operator. It never
// exits, and keeps answering. In the end, its views and its sink equal the database's own answers.
func TestAYearInProduction(t *testing.T) {
	y := newYear(t)
	stopReading := y.keepReading()
	defer stopReading()
	events := []struct {
		name  string
		play  func()
		cause string // of the incident that the event must leave; empty: it costs no copy
	}{
		{"a failover without the slot", func() { y.failOver(false) }, "no longer exists"},
		{"a lost object", func() { y.damage(func([]byte) []byte { return nil }) }, "is missing"},
		{"an outage of the bucket", y.stopBucket, ""},
		{"an upgrade", y.upgrade, "database"},
		{"a failover with the slot", func() { y.failOver(true) }, ""},
		{"a restore", y.restore, "restored"},
		{"a damaged object", func() { y.damage(flipBits) }, "checksum"},
	}
	if !tier.IsFull() { // Further copies back off, which takes minutes.
		events = events[:5]
	}
	migrations := tier.Scale(30, 200)
	for i, event := range events {
		for range migrations*(i+1)/len(events) - migrations*i/len(events) {
			y.migrate()
		}
		y.converge(steadyViews)
		t.Log(event.name)
		before := y.manifest().GetLosses().GetCount()
		event.play()
		y.converge(steadyViews)
		y.expectCopy(event.name, event.cause, before)
	}
	y.repairSchema()
	y.converge(slices.Concat(steadyViews, y.migratedViews))
}

// steadyViews are those that no migration concerns.
var steadyViews = []string{"of_script", "of_client"}

const (
	ordersByRegion = "select c.region, count(*) as orders, sum(o.cents) as cents " +
		"from orders o join customers c on c.id = o.customer group by 1"
	someOrders     = "select id, cents from orders where id % 10 = 0"
	countsOfTable  = "select count(*) as total, count(%s) as known, sum(id) as ids from %s"
	migratedTables = 4
)

// year is the job shop with its database, its bucket and the destination of its sink.
type year struct {
	*servedShop
	server        *servertest.Postgres
	destination   *servertest.Database
	minio         *miniotest.Server
	bucketURL     string
	store         checkpoint.Store
	migrations    captured.Migrations
	migratedViews []string

	mayFail atomic.Bool // plain reads, because the bucket is down or their rows are damaged
}

func newYear(t *testing.T) *year {
	prebuild(t, "sabot")
	y := &year{servedShop: &servedShop{T: t}, server: servertest.StartPostgres(t), minio: miniotest.Start(t)}
	y.db, y.destination = y.server.Database(t), servertest.StartPostgres(t).Database(t)
	y.db.Exec("create schema app", "create table customers (id int primary key, region int not null)",
		"create table orders (id int primary key, customer int not null, cents int not null)",
		"insert into customers select i, i % 5 from generate_series(0, 39) i",
		"insert into orders select i, i % 40, i * 37 % 1000 from generate_series(1, 50000) i")
	y.migrations = captured.Migrations{Rand: rand.New(rand.NewPCG(*yearSeed, 0))}
	y.migrations.Query = func(sql string) []string { return y.db.Rows(sql) }

	script := fmt.Sprintf(`
		create materialized view of_script as %s;
		create table regions (primary key (region)) with (connector = 'postgres', url = '%s', table = 'regions',
			create = true);
		insert into regions %[1]s;`, ordersByRegion, y.destination.URL)
	ofClient := "create materialized view of_client as " + someOrders + ";"
	for i := 1; i <= migratedTables; i++ {
		y.db.Exec(y.migrations.Create())
		y.db.Exec(fmt.Sprintf("comment on table app.t%d is 'client_%[1]d'; comment on column app.t%[1]d.n is 'client_%[1]d'", i))
		query := y.queryOf(fmt.Sprint("script_", i))
		script += fmt.Sprintf("\ncreate materialized view script_%d as %s;", i, query)
		ofClient += fmt.Sprintf("create materialized view client_%d as %s;", i, query)
		y.migratedViews = append(y.migratedViews, fmt.Sprint("script_", i), fmt.Sprint("client_", i))
	}
	y.start(script)
	tier.Wait(t, "the server to take the client's views", func() bool {
		_, err := y.ask("select from of_script")
		return err == nil
	})
	if _, err := y.ask("begin;" + ofClient + "commit"); err != nil {
		t.Fatal(err)
	}
	return y
}

// start adds some statements to the job of sabot init, and runs it.
func (y *year) start(script string) {
	for _, variable := range append(miniotest.Env(), "PGURL="+y.db.URL) {
		name, value, _ := strings.Cut(variable, "=")
		y.Setenv(name, value)
	}
	initialize := exec.Command(built(y, "sabot"), "init", "shop", "--from", y.db.URL)
	initialize.Dir = y.TempDir()
	if out, err := initialize.CombinedOutput(); err != nil {
		y.Fatalf("sabot init: %v\n%s", err, out)
	}
	job := filepath.Join(initialize.Dir, "shop", "job.sql")
	generated, err := os.ReadFile(job)
	y.must(err)
	y.must(os.WriteFile(job, append(generated, script...), 0o600))

	y.bucketURL = y.minio.Bucket("year")
	addr := freeport.Must(y)
	y.store.Paths = checkpoint.NewPaths("shop")
	y.store.Bucket, err = bucketurl.OpenExisting(y.Context(), y.bucketURL)
	y.must(err)
	y.Cleanup(func() { y.store.Bucket.Close() })
	y.url = "postgres://ann@" + addr + "/shop"
	// A cache would hide the damage from the readers.
	y.supervise("run", job, "--wait", "--bucket", y.bucketURL, "--sql", addr, "--memory", "682MiB", "--lanes", "1",
		"--checkpoint", "200ms", "--cache-size", "0")
}

func (y *year) must(err error) {
	y.Helper()
	if err != nil {
		y.Fatal(err)
	}
}

// ask returns the sorted rows of the last of some statements, in the format of servertest.Database.Rows.
func (y *year) ask(sql string) (rows []string, _ error) {
	ctx, cancel := context.WithTimeout(context.Background(), tier.Timeout)
	defer cancel()
	conn, err := pgx.Connect(ctx, y.url)
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	results, err := conn.PgConn().Exec(ctx, sql).ReadAll()
	if err != nil {
		return nil, err
	}
	for _, row := range results[len(results)-1].Rows {
		var cells []string
		for _, cell := range row {
			cells = append(cells, string(cell))
		}
		rows = append(rows, strings.Join(cells, ","))
	}
	slices.Sort(rows)
	return rows, nil
}

// keepReading fails the test if a plain read of any view fails without an excuse.
func (y *year) keepReading() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var reading sync.WaitGroup
	reading.Go(func() {
		views := slices.Concat(steadyViews, y.migratedViews)
		for i := 0; ctx.Err() == nil; i++ {
			wasExcused := y.mayFail.Load()
			_, err := y.ask("select count(*) from " + views[i%len(views)])
			if err != nil && !wasExcused && !y.mayFail.Load() {
				y.Errorf("a plain read of %s has failed: %v", views[i%len(views)], err)
				return
			}
			time.Sleep(50 * time.Millisecond) // This only limits the load.
		}
	})
	return func() {
		cancel()
		reading.Wait()
	}
}

func (y *year) write() {
	y.db.Exec("update orders set cents = cents + 1 where id % 1000 = 0",
		"update customers set region = (region + 1) % 5 where id = 7")
}

func (y *year) migrate() {
	for _, sql := range []func() string{y.migrations.Next, y.migrations.Writes} {
		statement := sql()
		y.Log(statement)
		y.db.Transact(statement)
	}
	if y.migrations.Rand.IntN(3) == 0 {
		y.converge(steadyViews[:1])
	}
}

// repairSchema brings back the tables and columns that the script's views name.
func (y *year) repairSchema() {
	for i := 1; i <= migratedTables; i++ {
		table := fmt.Sprint("app.t", i)
		y.db.Transact(fmt.Sprintf(`create table if not exists %[1]s (id int primary key, part int default 0);
			alter table %[1]s add if not exists n int`, table))
	}
	for _, table := range y.migrations.Tables() {
		if !y.migrations.HasKey(table) {
			y.db.Transact(fmt.Sprintf("alter table %s add primary key (id)", table))
		}
	}
}

// converge writes to the database, and waits until the sink and some views have followed.
func (y *year) converge(views []string) {
	y.Helper()
	y.write()
	var difference string
	tier.Wait(y, "the job to catch up", func() bool {
		difference = y.difference(views)
		return difference == "" || y.Failed()
	}, func() string { return difference })
	if y.Failed() {
		y.FailNow()
	}
}

func (y *year) difference(views []string) string {
	for _, view := range views {
		definition := y.queryOf(view)
		if definition == "" {
			continue
		}
		want := slices.Sorted(slices.Values(y.db.Rows(definition)))
		got, err := y.ask("set statement_timeout = '10s'; set max_staleness = 0; table " + view)
		if err != nil || !slices.Equal(got, want) {
			return fmt.Sprintf("%s has %.200q, with the error %v; want %.200q", view, fmt.Sprint(got), err, fmt.Sprint(want))
		}
	}
	want := slices.Sorted(slices.Values(y.db.Rows(ordersByRegion)))
	if got := slices.Sorted(slices.Values(y.destination.Rows("table regions"))); !slices.Equal(got, want) {
		return fmt.Sprintf("the sink has %q, want %q", got, want)
	}
	return ""
}

// queryOf returns the query whose rows a view must have. It returns "" for a client's view whose
// table or column has been dropped, because PostgreSQL would have dropped the view too.
func (y *year) queryOf(view string) string {
	author, number, _ := strings.Cut(view, "_")
	switch {
	case view == "of_script":
		return ordersByRegion
	case view == "of_client":
		return someOrders
	case author == "script":
		return fmt.Sprintf(countsOfTable, "n", "app.t"+number)
	}
	// A client's view follows renames, and so do the comments.
	found := y.db.Rows(fmt.Sprintf(`select attname, attrelid::regclass from pg_attribute where attnum > 0 and
		col_description(attrelid, attnum) = '%s' and obj_description(attrelid, 'pg_class') = '%[1]s'`, view))
	if len(found) == 0 {
		return ""
	}
	column, table, _ := strings.Cut(found[0], ",")
	return fmt.Sprintf(countsOfTable, column, table)
}

func (y *year) manifest() *pb.Manifest {
	manifest, _, err := y.store.Read(y.Context())
	y.must(err)
	return manifest
}

// expectCopy checks that an event has cost a copy if it has a cause, and that an incident names that cause.
func (y *year) expectCopy(event, cause string, lossesBefore uint32) {
	manifest := y.manifest()
	if hasCopied := manifest.GetLosses().GetCount() > lossesBefore; hasCopied != (cause != "") {
		y.Fatalf("after %s, the job has copied its tables again: %t", event, hasCopied)
	}
	hasCause := func(x *pb.Incident) bool { return strings.Contains(x.Text, cause) }
	if cause != "" && !slices.ContainsFunc(manifest.Incidents, hasCause) {
		y.Fatalf("after %s, no incident says %q: %v", event, cause, manifest.Incidents)
	}
}

func (y *year) replaceServer(next *servertest.Postgres) {
	next.Replace(y, y.server)
	y.server, y.db = next, next.Open(y, y.db.Name)
}

func (y *year) failOver(withSlot bool) {
	if withSlot { // Otherwise the job could read a transaction that the standby lacks.
		y.converge(steadyViews)
	}
	standby := y.server.Standby(y)
	replica := standby.Open(y, y.db.Name)
	if withSlot {
		replica.Exec("alter system set sync_replication_slots = on", "select pg_reload_conf()")
		tier.Wait(y, "the slot to be synchronized", func() bool {
			y.db.Exec("select pg_log_standby_snapshot()")
			y.converge(steadyViews[:1])
			return replica.Int("select count(*) from pg_replication_slots where synced and not temporary") == 1
		})
	}
	y.server.ShutDown(y, tier.Timeout) // The standby gets the rest of the log first.
	y.replaceServer(standby)
}

// upgrade moves the database to the newest version through a dump.
func (y *year) upgrade() {
	next := servertest.StartLatestPostgres(y)
	dump := filepath.Join(os.TempDir(), fmt.Sprint("sabot-year-", os.Getpid(), ".sql")) // the servers' user must reach it
	defer os.Remove(dump)
	next.Run(y, "pg_dump", "--create", "--file", dump, y.db.URL)
	next.Run(y, "psql", "--set", "ON_ERROR_STOP=1", "--file", dump, next.URL("postgres"))
	y.replaceServer(next)
}

// restore takes the database back by a transaction that the job has read.
func (y *year) restore() {
	backup := y.server.Backup(y)
	y.converge(steadyViews)
	y.db.Exec("delete from orders where id = 10")
	y.converge(steadyViews)
	y.replaceServer(backup)
}

func (y *year) stopBucket() {
	y.mayFail.Store(true)
	defer y.mayFail.Store(false)
	y.minio.Stop()
	y.write()
	tier.Wait(y, "a fresh read to fail", func() bool {
		_, err := y.ask("set statement_timeout = '5s'; set max_staleness = 0; table of_script")
		return err != nil
	})
	y.minio.Resume()
	y.converge(steadyViews)
}

func flipBits(object []byte) []byte {
	for i := range object {
		object[i] ^= 1
	}
	return object
}

// damage changes the objects that have the rows of a view. If change returns nil, they are deleted.
func (y *year) damage(change func([]byte) []byte) {
	y.mayFail.Store(true)
	defer y.mayFail.Store(false)
	before := y.manifest()
	for _, o := range before.Objects {
		isOfView := func(operator string) bool { return operator == checkpoint.RecordOfView(before, "of_client").Operator }
		operators := checkpoint.DamagedOperators(before, []checkpoint.BadObject{{Key: o.Key}})
		if checkpoint.IsInline(o) || !slices.ContainsFunc(operators, isOfView) {
			continue
		}
		body, _, err := y.store.Bucket.Get(y.Context(), o.Key)
		y.must(err)
		if body = change(body); body == nil {
			y.must(y.store.Bucket.Delete(y.Context(), o.Key))
		} else {
			y.must(y.store.Bucket.Put(y.Context(), o.Key, body))
		}
	}
	tier.Wait(y, "the job to notice the damage", func() bool {
		y.write()
		// The job may never read these objects, and its own server has their rows in memory.
		read := exec.CommandContext(y.Context(), built(y, "sabot"), "sql", "--bucket", y.bucketURL, "-c",
			"select sum(cents) from shop.of_client")
		_ = read.Run() // It fails until the job has rebuilt the view.
		return y.manifest().GetLosses().GetCount() > before.GetLosses().GetCount()
	})
	y.converge(steadyViews)
	// A view that has failed earlier may have lost its last rows for good.
	y.repairSchema()
	y.converge(y.migratedViews)
}
