package systems

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/servertest"
)

func TestCheckReportsAllProblems(t *testing.T) {
	w := newWorkspace(t, `
sources:
  in: {file: {url: DIR/a.csv}}
  gone: {file: {url: DIR/gone.csv}}
operators: {q: {from: in, select: [typo]}}
sinks:
  fine: {from: in, file: {url: DIR/out}}
  blocked: {from: q, file: {url: DIR/a.csv/out}}
  hook: {from: gone, http: {url: "http://127.0.0.1:1/"}}
  db: {from: gone, postgres: {url: "postgres://u@127.0.0.1:1/d", table: t}}`, map[string]string{"a.csv": "n\n1\n"})
	w.Expect("check", 2, "typo", `ok source "in"`, `FAIL source "gone"`, `ok sink "fine"`, `FAIL sink "blocked"`,
		`FAIL sink "hook"`, `FAIL sink "db"`, "Found 5 problems")
	w.WantEntries(1)
}

func TestPreview(t *testing.T) {
	w := newWorkspace(t, `
sources:
  in: {file: {url: DIR/a.csv, watch: 1s, columns: {at: timestamp, k: string, n: int64, unused: string}}, event_time: at}
  hook: {http: {listen: "127.0.0.1:1", columns: {x: int64}}}
operators:
  hourly: {from: in, key_by: [k], window: {tumbling: 1h}, aggregate: {total: sum(n)}}
  running: {from: in, key_by: [k], aggregate: {twice: sum(n) * 2}}
sinks:
  out: {from: hourly, file: {url: DIR/out}}
  db: {from: running, postgres: {url: "postgres://u@127.0.0.1:1/d", table: t, key: [k]}}
  echo: {from: hook, stdout: {}}`, map[string]string{"a.csv": `at,k,n,unused
2020-01-01T00:10:00Z,a,20,shown
2020-01-01T00:20:00Z,a,x,
2020-01-01T00:30:00Z,a,22,
`})
	w.Expect("preview", 0, "n: bigint", "a 20 shown", "rejected:", "line 3", `operator "hourly": 1 row`, " 42 ", "+ a 84",
		`sink "db": 1 row`, "no records")
	w.WantEntries(1)
}

func TestDryRunsLeavePostgresUnchanged(t *testing.T) {
	db := servertest.StartPostgres(t).Database(t)
	db.Exec("create table a (id int primary key, v text)", "insert into a values (1, 'one'), (2, 'one')")
	w := newWorkspace(t, fmt.Sprintf(`
sources: {in: {postgres: {url: %q, table: a, create: false}}}
operators: {counts: {from: in, key_by: [v], aggregate: {n: count(*)}}}
sinks: {out: {from: counts, postgres: {url: %[1]q, table: b, key: [v], create: false}}}`, db.URL), nil)
	w.Expect("check", 2, "create publication", "pg_create_logical_replication_slot", "create table public.b")
	w.Expect("preview", 0, "+ 1 one", "+ one 2")
	w.Text = strings.ReplaceAll(w.Text, "false", "true")
	w.Expect("check", 0, "will create")
	if n := db.Int(`select count(*) from (select from pg_replication_slots union all select from pg_publication
		union all select from pg_tables where schemaname = 'public') x`); n != 1 {
		t.Fatalf("the database has %d objects, want 1", n)
	}
	w.Expect("run --until-idle", 0)
	w.Expect("check", 0)
	db.DropSlots()
	w.Expect("check", 2, "--resnapshot")
}

// A check accepts a migration that a start follows.
func TestCheckAcceptsARetypedColumn(t *testing.T) {
	db := servertest.StartPostgres(t).Database(t)
	db.Exec("create table orders (id int primary key, k int, n int, unused int)", "insert into orders values (1, 1, 1, 1)")
	w := sqlWorkspace(t, strings.ReplaceAll(capturedJob, "URL", db.URL))
	w.Expect("run --until-idle", 0)
	db.Exec("alter table orders alter unused type bigint")
	w.Expect("check", 0)
	w.Expect("run --until-idle", 0)

	db.Exec("alter table orders alter n type smallint")
	w.Expect("check", 0)
	w.Expect("run --until-idle", 0)
	w.Expect("check", 0)
	wantSums(w, db)
}
