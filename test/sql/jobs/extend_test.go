package jobs_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// withOrders runs a job that stores one column of a table besides its key, and returns its script.
func withOrders(t *testing.T, rows string) (*servertest.Database, string) {
	tier.Integration(t)
	db := servertest.StartPostgres(t).Database(t)
	t.Chdir(t.TempDir())
	db.Exec(`create table orders (id int primary key, cents int, units int not null, note text);
		create table shops (id int primary key);
		alter table orders alter note set storage external;
		insert into orders select i, 1, 2, case when i < 3 then repeat('x', 5000) end from generate_series(1, ` + rows + `) i;
		insert into shops select id from orders`)
	script := strings.ReplaceAll(`create table orders with (connector = 'postgres', url = 'URL', table = 'orders', create = true);
		create table shops with (connector = 'postgres', url = 'URL', table = 'shops', create = true);
		create materialized view total as select sum(cents) s from orders;`, "URL", db.URL)
	play(t, script)
	return db, script
}

// launch runs a job until the returned function is called.
func launch(t *testing.T, script string, rate int) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	stopped := make(chan error, 1)
	go func() {
		_, err := run.Run(ctx, sqljob.Parse("shop.sql", script, nil, postgres.Connector()), run.Options{Bucket: "state", Rate: rate,
			Checkpoint: 20 * time.Millisecond, Log: slog.New(slog.DiscardHandler)})
		stopped <- err
	}()
	return func() {
		cancel()
		if err := <-stopped; !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
	}
}

func await(t *testing.T, name, columns, want string) {
	t.Helper()
	tier.Wait(t, "the view "+name+" to have "+want, func() bool {
		got, _ := read(t, name, columns)
		return got == want
	})
}

func TestAViewThatNeedsMoreColumnsSharesTheStoredTable(t *testing.T) {
	db, script := withOrders(t, "100")
	// The log omits the large note from this update, and the job has not stored it.
	db.Exec("update orders set cents = 2 where id = 1; delete from orders where id = 100")
	script += "create materialized view more as select sum(cents * 4 / units) s, sum(length(note)) n from orders;"
	play(t, script)
	expect(t, "more", "s n", "200,10000")

	// Some changes in the log are older than the column.
	db.Exec("update orders set cents = 3 where id = 1", "alter table orders add tax int default 7")
	play(t, script+`create materialized view taxes as select sum(tax + cents) s from orders;
		create materialized view reader as select s + 1 s from taxes`)
	expect(t, "reader", "s", "795")
	expect(t, "more", "s n", "202,10000")
	expect(t, "total", "s", "101")
	manifest := open(t).Manifest()
	if dead := checkpoint.Summarize(manifest).RowsDead; len(manifest.Sources) != 1 || dead > 0 {
		t.Errorf("the job has %d sources and %d dead letters, want 1 and 0", len(manifest.Sources), dead)
	}
}

func TestOtherViewsAdvanceWhileASnapshotWaits(t *testing.T) {
	for name, query := range map[string]string{
		"another column": "select sum(units) / 2 n from orders",
		"another table":  "select count(*) n from shops",
	} {
		t.Run(name, func(t *testing.T) {
			db, script := withOrders(t, "100")
			blocker, err := pgx.Connect(t.Context(), db.URL)
			if err != nil {
				t.Fatal(err)
			}
			defer blocker.Close(t.Context())
			if _, err := blocker.Exec(t.Context(), "begin; create table unrelated (x int)"); err != nil {
				t.Fatal(err)
			}
			db.Exec("update orders set cents = 2 where id = 1")
			defer launch(t, script+"create materialized view added as "+query, 0)()
			await(t, "total", "s", "101")
			if rows, err := read(t, "added", "n"); err == nil {
				t.Fatalf("the added view has the rows %q before its snapshot", rows)
			}
			if _, err := blocker.Exec(t.Context(), "commit"); err != nil {
				t.Fatal(err)
			}
			await(t, "added", "n", "100")
		})
	}
}

func TestOtherViewsAdvanceDuringALongSnapshot(t *testing.T) {
	db, script := withOrders(t, "200000")
	script += "create materialized view added as select sum(units) n from orders"
	before := checkpoint.RowsRead(open(t).Manifest())
	stop := launch(t, script, 20_000)
	tier.Wait(t, "the snapshot to begin", func() bool { return checkpoint.RowsRead(open(t).Manifest()) > before })
	db.Exec("update orders set cents = 2, units = 3 where id in (1, 200000)")
	await(t, "total", "s", "200002")
	stop()
	if !checkpoint.BackfillWaits(open(t).Manifest()) {
		t.Error("the change has arrived only after the snapshot")
	}
	play(t, script)
	expect(t, "added", "n", "400002")
	expect(t, "total", "s", "200002")
}

func TestAnAppendOnlyResultReplacesTheRowsOfAKeyedTable(t *testing.T) {
	tier.Integration(t)
	db := servertest.StartPostgres(t).Database(t)
	t.Chdir(t.TempDir())
	write(t, "t1.csv", "k,v\na,1\nb,2\nb,3\n")
	script := sales + "create table o (k text primary key, v bigint) with (connector = 'postgres', url = '" + db.URL +
		"', table = 'o', create = true); insert into o select k, v from t"
	for _, c := range [][2]string{{"", "a1 b3"}, {" where v > 1", "b3"}, {"", "a1 b3"}} {
		play(t, script+c[0])
		if got := strings.Join(db.Rows("select k || v from o order by 1"), " "); got != c[1] {
			t.Errorf("with %q, the table has %q, want %q", c[0], got, c[1])
		}
	}
}

func TestAMovedTableGetsAllRows(t *testing.T) {
	db, script := withOrders(t, "3")
	for _, name := range []string{"first", "second"} {
		play(t, script+"create table o (cents int primary key, n bigint) with (connector = 'postgres', url = '"+db.URL+
			"', table = '"+name+"', create = true); insert into o select cents, count(*) from orders group by 1")
		if n := db.Int("select sum(n)::int from " + name); n != 3 {
			t.Errorf("the table %s counts %d rows, want 3", name, n)
		}
	}
}
