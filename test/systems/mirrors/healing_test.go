package mirrors

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// A migration is not an edit of the script, so it fails at most the statement that it concerns.
func TestMigrationStopsNoScript(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	for name, c := range map[string]struct {
		query, migration string
		rows             string // of the view afterwards; "": it has failed
	}{
		"table renamed": {"select sum(cents) from orders", "alter table orders rename to purchases", ""},
		"view dropped":  {"select sum(cents) from paid", "drop view paid", ""},
		"function rewritten": {"select sum(gross(cents)) from orders", "create or replace function gross(n int) " +
			"returns int language plpgsql as 'begin loop return n * 2; end loop; end'", ""},
		"label added after the input has expired": {"select count(*) from events group by stage::stage",
			"alter type stage add value 'refunded'", "1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := &mirrorRig{from: sharedPostgres.Get(t).Database(t)}
			t.Cleanup(r.from.DropSlots)
			r.define(t, func() string { return "create mirror db from (" + r.source() + ");" })
			events := filepath.Join(t.TempDir(), "1.csv")
			if err := os.WriteFile(events, []byte("stage\nnew\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			r.from.Exec("create table other (id int primary key); insert into other values (1), (2), (3)",
				"create type stage as enum ('new', 'paid')",
				"create table orders (id int primary key, cents int, stage stage)",
				"insert into orders values (1, 100, 'new'), (2, 200, 'paid')",
				"create function gross(n int) returns int language sql as 'select n * 2'",
				"create view paid as select id, cents from orders where stage = 'paid'")
			r.more = fmt.Sprintf(`create table events (stage text) with (connector = 'file', url = '%s/', watch = '1s');
				create materialized view v as %s;
				create materialized view neighbor as select count(*) from other;`, filepath.Dir(events), c.query)
			r.run()
			if err := os.Remove(events); err != nil {
				t.Fatal(err)
			}
			r.from.Exec(c.migration, "delete from other where id = 1")
			if err := r.tryRun(); (err != nil) != (c.rows == "") { // A short run reports the results that it has failed.
				t.Errorf("the run ends with the error %v", err)
			}
			r.expect("table meters.neighbor", "2")
			var failed, want []string
			for _, result := range checkpoint.FailedResults(r.Manifest()) {
				failed = append(failed, result.Name)
			}
			if c.rows == "" {
				want = []string{"v"}
			} else {
				r.expect("table meters.v", c.rows)
			}
			if !slices.Equal(failed, want) {
				t.Errorf("the failed results are %q, want %q", failed, want)
			}
		})
	}
}

// While the copies back off, the readers of their views get a warning, and other results advance.
func TestRepeatedLossesStallNoOtherResult(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	r, events := newRigOn(t, "postgres"), t.TempDir()
	r.fill("a", ", primary key (id)", 3)
	r.more = fmt.Sprintf(`create table events (n int) with (connector = 'file', url = '%s/', format = 'csv', watch = '1s');
		create materialized view v as select count(*) from shop.a;
		create materialized view other as select count(*) from events;`, events)
	p := r.start()
	for i := 1; !checkpoint.HasFailedResults(r.Manifest()); i++ {
		if i > 8 {
			t.Fatal("the job copies its tables after each loss")
		}
		r.from.DropSlots()
		r.Wait(p, "the job to heal the loss or to wait", func(m *pb.Manifest) bool {
			return checkpoint.HasFailedResults(m) || (m.GetLosses().GetCount() >= uint32(i) && !m.Losses.Copying)
		})
	}
	if err := os.WriteFile(filepath.Join(events, "1.csv"), []byte("n\n1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	r.await(func() string { return mismatch(r.ask("table meters.other"), "1") }, p)
}

func TestReadersAreWarnedWhileTheDatabaseIsDown(t *testing.T) {
	server := servertest.StartPostgres(t)
	t.Parallel()
	r := &mirrorRig{from: server.Database(t)}
	r.define(t, func() string { return "create mirror db from (" + r.source() + ");" })
	r.from.Exec("create table a (id int primary key); insert into a values (1), (2)")
	r.more = "create materialized view v as select count(*) from a;"
	p := r.start()
	db := session.Open(session.Options{Bucket: r.Bucket})
	defer db.Close()
	awaitWarning := func(want string) {
		t.Helper()
		r.await(func() string {
			client, warning := db.ClientSession(), ""
			client.Warn = func(message string) { warning, _, _ = strings.Cut(message, ":") }
			var out strings.Builder
			if err := client.Run(r.Ctx, "query", "table meters.v", session.CSV(&out)); err != nil {
				return err.Error()
			}
			return mismatch(out.String()+warning, "count\n2\n"+want)
		}, p)
	}
	awaitWarning("")
	server.Stop()
	awaitWarning("view meters.v may be out of date, because its job waits for an outage to end")
	if err := server.Resume(); err != nil {
		t.Fatal(err)
	}
	awaitWarning("")
}

// An idle job never reads the stored rows of its views, and a listing cannot show that they have changed.
func TestReaderMakesTheJobReplaceDamagedRows(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	r := newRigOn(t, "postgres")
	r.fill("a", ", primary key (id)", 20_000)
	r.more = "create materialized view v as select id, note from shop.a;"
	p := r.start()
	for _, o := range r.Manifest().Objects {
		if checkpoint.IsInline(o) {
			continue
		}
		if err := r.Bucket.Put(r.Ctx, o.Key, make([]byte, o.Size)); err != nil {
			t.Fatal(err)
		}
	}
	r.sessions = session.Open(session.Options{Bucket: r.Bucket})
	defer r.sessions.Close()
	r.await(func() string { return mismatch(r.ask("select count(distinct note) from meters.v"), "20000") }, p)
	if r.Manifest().GetLosses().GetCount() == 0 {
		t.Error("the job has counted no loss")
	}
}
