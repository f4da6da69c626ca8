package servers

import (
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/internal/testutil/mysqltest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

const (
	allOrders = "select id, store, cents from orders"
	revenue   = "select region, count(*) as orders, sum(cents) as cents from orders join stores on stores.id = store " +
		"group by region"
)

var orderColumns = []string{"id", "store", "cents"}

// rowsRead returns the number of rows that all sessions have read from the table orders. It waits until the
// other sessions have ended, because a session may report its counts only then.
func rowsRead(t *testing.T, db *servertest.Database) int64 {
	t.Helper()
	db.Exec("select pg_stat_force_next_flush()")
	tier.Wait(t, "the job's sessions to end", func() bool {
		return db.Int("select count(*) from pg_stat_activity where datname = current_database()") == 1
	})
	return db.Int("select seq_tup_read + idx_tup_fetch from pg_stat_user_tables where relname = 'orders'")
}

// lakeHas returns a function that reports whether the last release has written an order to an Iceberg table.
func (u upgrade) lakeHas(table string) func(id int) bool {
	return func(id int) bool {
		return len(rowsOf(u.old, fmt.Sprintf("select id from '%s' where id = %d", table, id))) == 2
	}
}

func TestMirrorsOfPostgres(t *testing.T) {
	t.Parallel()
	db := postgres.Get(t).Database(t)
	app := newApplication(db.Exec)
	t.Cleanup(db.DropSlots)
	topics := newTopic("shop")
	u := newUpgrade(t, "PGURL="+db.URL, "BROKER="+kafka.Get(t).Addr)
	u.old.Write("job.sql", `
		CREATE MIRROR lake FROM (connector = 'postgres', url = '${PGURL}', create = true)
		  TO (connector = 'iceberg', url = 'lake/{table}', roll_age = '1s');
		CREATE MIRROR events FROM (connector = 'postgres', url = '${PGURL}', create = true)
		  TO (connector = 'kafka', brokers = '${BROKER}', topic = '`+topics+`.{table}', format = 'json', partitions = 2);
		CREATE MATERIALIZED VIEW revenue AS
		  SELECT region, count(*) AS orders, sum(cents) AS cents
		  FROM lake.public.orders JOIN lake.public.stores ON stores.id = store GROUP BY region;`)

	u.killUnderLoad(app.change, app.milestones(u.lakeHas("lake/orders"))...)
	const slots = "select slot_name from pg_replication_slots where database = current_database()"
	earlierSlots, earlierReads := db.Rows(slots), rowsRead(t, db)
	u.resume()
	u.expectNoCopy(earlierReads, rowsRead(t, db))
	u.expect("the replication slots", db.Rows(slots), earlierSlots)

	u.expectView("table revenue", db.Rows(revenue))
	u.expectLake("lake/orders", orderColumns, db.Rows(allOrders))
	latest, partitions := map[string]string{}, map[string]int32{}
	for _, r := range committedRecords(t, topics+".orders") {
		if earlier, ok := partitions[string(r.Key)]; ok && earlier != r.Partition {
			t.Fatalf("the key %s has moved to another partition, which breaks the order of its changes", r.Key)
		}
		partitions[string(r.Key)] = r.Partition
		if r.Value == nil {
			delete(latest, string(r.Key))
		} else {
			latest[string(r.Key)] = decodeOrder(t, r.Value).String()
		}
	}
	u.expect("the topic", slices.Collect(maps.Values(latest)), db.Rows(allOrders))
}

func TestMirrorOfMySQL(t *testing.T) {
	t.Parallel()
	var server mysqltest.Shared
	t.Cleanup(server.Stop)
	db, warehouse := server.Get(t).Database(t), postgres.Get(t).Database(t)
	app := newApplication(db.Exec)
	u := newUpgrade(t, "MYSQL_URL="+db.URL, "WAREHOUSE="+warehouse.URL)
	u.old.Write("job.sql", `
		CREATE MIRROR shop FROM (connector = 'mysql', url = '${MYSQL_URL}')
		  TO (connector = 'postgres', url = '${WAREHOUSE}', table = 'public.{table}');
		CREATE MATERIALIZED VIEW revenue AS `+revenue)
	rowsRead := func() int64 { // No other test uses this server.
		var name string
		var rows int64
		status := db.Rows("show global status like 'Innodb_rows_read'")[0]
		_, err := fmt.Sscanf(status, "%16s,%d", &name, &rows)
		must(t, err)
		return rows
	}

	u.killUnderLoad(app.change, app.milestones(func(id int) bool {
		return warehouse.Int("select count(to_regclass('orders'))") == 1 &&
			warehouse.Int("select count(*) from orders where id = "+strconv.Itoa(id)) == 1
	})...)
	earlierReads := rowsRead()
	u.resume()
	u.expectNoCopy(earlierReads, rowsRead())

	u.expectView("table revenue", db.Rows(revenue))
	u.expect("the copy of orders", warehouse.Rows(allOrders), db.Rows(allOrders))
	u.expect("the copy of stores", warehouse.Rows("table stores"), db.Rows("select * from stores"))
}

// The database keeps the procedures that the migration of the last release has created.
func TestViewsInPlace(t *testing.T) {
	t.Parallel()
	server := postgres.Get(t)
	db := server.Database(t)
	app := newApplication(db.Exec)
	db.Exec("create materialized view revenue as "+revenue, "create unique index on revenue (region)",
		"create materialized view recent as "+allOrders+" where id > "+strconv.Itoa(initialOrders))
	u := newUpgrade(t, "PGURL="+db.URL)
	u.old.Run("init", "--from", db.URL, "--in-place")
	migrate := func(file string) {
		psql := exec.CommandContext(t.Context(), server.Program("psql"), db.URL, "-Xq", "-v", "ON_ERROR_STOP=1", "-f",
			filepath.Join(u.old.Dir, file))
		if out, err := psql.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", file, err, out)
		}
	}
	migrate("up.sql")
	expectViews := func() {
		t.Helper()
		u.expect("revenue", db.Rows("table revenue"), db.Rows(revenue))
		u.expect("recent", db.Rows("select id, store, cents from recent"),
			db.Rows(allOrders+" where id > "+strconv.Itoa(initialOrders)))
	}

	migrationReads := rowsRead(t, db)
	u.killUnderLoad(app.change, app.milestones(func(id int) bool {
		return db.Int("select count(*) from recent where id = "+strconv.Itoa(id)) == 1
	})...)
	earlierReads := rowsRead(t, db)
	u.resume()
	u.expectNoCopy(earlierReads-migrationReads, rowsRead(t, db)-migrationReads)
	expectViews()

	job := u.current.Start("run", "job.sql")
	app.change()
	db.Exec("call sabot.refresh('revenue')", "call sabot.refresh('recent')")
	expectViews()

	job.Kill()
	u.current.Run("rm", "job.sql", "--yes")
	migrate("down.sql")
	app.change()
	db.Exec("refresh materialized view revenue", "refresh materialized view recent")
	expectViews()
}

// Sinks that append would show any record that is lost or repeated. A second job follows the Iceberg
// table, so the last release leaves a position in both kinds of log.
func TestStreamToKafkaAndIceberg(t *testing.T) {
	t.Parallel()
	client := kafkaClient(t)
	input, output := newTopic("placed"), newTopic("forwarded")
	_, err := kadm.NewClient(client).CreateTopic(t.Context(), 3, 1, nil, input)
	must(t, err)
	var sent []string
	cents := 0
	send := func() {
		var records []*kgo.Record
		for range 10 {
			o := order{len(sent), len(sent) % 4, len(sent) * 37 % 1000}
			value := fmt.Sprintf(`{"id": %d, "store": %d, "cents": %d}`, o.ID, o.Store, o.Cents)
			records = append(records, &kgo.Record{Topic: input, Key: []byte(strconv.Itoa(o.ID)), Value: []byte(value)})
			sent = append(sent, o.String())
			cents += o.Cents
		}
		must(t, client.ProduceSync(t.Context(), records...).FirstErr())
	}
	u := newUpgrade(t, "BROKER="+kafka.Get(t).Addr)
	script := `
		CREATE TABLE placed (id int, store int, cents int)
		  WITH (connector = 'kafka', brokers = '${BROKER}', topic = '` + input + `');
		CREATE TABLE forwarded
		  WITH (connector = 'kafka', brokers = '${BROKER}', topic = '` + output + `', create = true, partitions = 2);
		CREATE TABLE archive WITH (connector = 'iceberg', url = 'lake/archive', roll_age = '1s');
		INSERT INTO forwarded TABLE placed;
		INSERT INTO archive TABLE placed;
		CREATE MATERIALIZED VIEW total AS SELECT count(*), sum(cents) FROM placed;`
	u.old.Write("job.sql", script)
	u.old.Write("follower.sql", `
		CREATE TABLE archive WITH (connector = 'iceberg', url = 'lake/archive', watch = '1s');
		CREATE MATERIALIZED VIEW total AS SELECT count(*), sum(cents) FROM archive;`)

	send()
	archiveHas, later := u.lakeHas("lake/archive"), 0
	startFollower := func() bool {
		if !archiveHas(0) {
			return false
		}
		u.old.Run("run", "follower.sql", "--until-idle", "--bucket=follower")
		later = len(sent) + 50
		return true
	}
	u.killUnderLoad(send, startFollower, func() bool { return archiveHas(later) })
	u.resume()
	u.current.Run("run", "follower.sql", "--until-idle", "--bucket=follower")

	var forwarded []string
	for _, r := range committedRecords(t, output) {
		forwarded = append(forwarded, decodeOrder(t, r.Value).String())
	}
	u.expect("the topic", forwarded, sent)
	u.expectLake("lake/archive", orderColumns, sent)
	total := []string{fmt.Sprint(len(sent), ",", cents)}
	u.expectView("table total", total)
	u.current.Env = append(u.current.Env, "SABOT_BUCKET=follower")
	u.expectView("table total", total)
}
