package postgres_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

// dump runs pg_dump. The result restores the dump over the existing tables, or into a new database of the
// same name.
func dump(t *testing.T, server *servertest.Postgres, db *servertest.Database) (restore func(newDatabase bool)) {
	file, err := os.CreateTemp("", "sabot-dump-") // the server's user cannot enter t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.Remove(file.Name()) })
	_, err = file.WriteString(server.Run(t, "pg_dump", "--clean", "--if-exists", db.URL))
	if err != nil || file.Chmod(0o644) != nil || file.Close() != nil {
		t.Fatalf("write %s: %v", file.Name(), err)
	}
	return func(newDatabase bool) {
		if newDatabase {
			server.Open(t, "postgres").Exec("drop database "+db.Name+" with (force)", "create database "+db.Name)
		}
		server.Run(t, "psql", "-X", "--single-transaction", "--set", "ON_ERROR_STOP=1", "--file", file.Name(), db.URL)
	}
}

// changingTable returns the changes of a table t that a source and a sink have in common.
func changingTable(db *servertest.Database, columns string) conntest.Table {
	db.Exec("create table t (" + columns + ")")
	return conntest.Table{
		Rename:  func() { db.Exec("alter table t rename v to w") },
		Drop:    func() { db.Exec("alter table t drop v") },
		Replace: func() { db.Exec("drop table t; create table t (" + columns + ")") },
	}
}

func TestChangingSource(t *testing.T) {
	t.Parallel()
	conntest.ChangingSource(t, func(t *testing.T) (connectors.Source, conntest.Table) {
		db := postgres.Server(t).Database(t)
		t.Cleanup(db.DropSlots)
		table := changingTable(db, "k bigint primary key, v bigint")
		table.Write = func(rows ...conntest.Row) {
			hasValue := db.Int("select count(*) from information_schema.columns where table_name = 't'") == 2
			for _, r := range rows {
				if hasValue {
					db.Exec(fmt.Sprintf("insert into t values (%d, '%d')", r.K, r.V))
				} else {
					db.Exec(fmt.Sprintf("insert into t values (%d)", r.K))
				}
			}
		}
		table.Retype = func() func() {
			db.Exec("alter table t alter v type text")
			return func() { db.Exec("alter table t alter v type bigint using v::bigint") }
		}
		return postgres.Source{URL: db.URL, Table: "t", Create: true}, table
	})
}

func TestChangingSink(t *testing.T) {
	for _, key := range [][]string{{"k"}, nil} {
		t.Run(fmt.Sprint("key ", key), func(t *testing.T) {
			if key == nil {
				tier.Full(t)
			}
			t.Parallel()
			conntest.ChangingSink(t, func(t *testing.T) (connectors.Sink, conntest.Table) {
				db := postgres.Server(t).Database(t)
				table := changingTable(db, "k bigint primary key, v bigint")
				table.Rows = func() (rows []conntest.Row) {
					for _, text := range db.Rows("select k, coalesce(j ->> 'v', j ->> 'w', '0') from t, to_jsonb(t) j") {
						var r conntest.Row
						if _, err := fmt.Sscanf(text, "%d,%d", &r.K, &r.V); err != nil {
							t.Fatal(err)
						}
						rows = append(rows, r)
					}
					return rows
				}
				// A failover keeps the OIDs.
				table.Backup = func() func() {
					db.Exec("create table old_rows as table t; create table old_outputs as table sabot_outputs")
					return func() {
						db.Exec("delete from t; insert into t table old_rows; " +
							"delete from sabot_outputs; insert into sabot_outputs table old_outputs")
					}
				}
				return &postgres.Sink{URL: db.URL, Table: "t", Key: key, Create: true}, table
			})
		})
	}
}

// A dump renumbers tables and columns. The job continues if the dump has all of its outputs.
func TestSinkRestoredFromDump(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	server := postgres.Server(t)
	s := newShop(t, "create table result (gone int, id int primary key, bank text, cents int); alter table result drop gone")
	origin := server.Database(t)
	origin.Exec(accounts)
	t.Cleanup(origin.DropSlots)
	s.source.URL = origin.URL
	r := &remoteShop{shop: s, origin: origin}
	step := func() {
		origin.Exec("update accounts set cents = cents + 1")
		r.expect("table accounts")
	}
	step()
	for _, newDatabase := range []bool{false, true} {
		dump(t, server, s.Database)(newDatabase)
		step()
	}
	restore := dump(t, server, s.Database)
	step()
	restore(true)
	s.checkChange(s.run(), connectors.Diverged, "--existing-output=adopt")
	r.expect("table accounts", "accounts")
	// The table of the new incarnation is on record too.
	s.Exec("drop table result")
	s.checkChange(s.run(), connectors.Replaced, "does not exist")
	s.same("select to_regclass('result') is null", "select true")
	r.expect("table accounts", "accounts")
}

func TestBehindPgBouncer(t *testing.T) {
	t.Parallel()
	s := newShop(t, accounts)
	const lenient = "ignore_startup_parameters = intervalstyle, extra_float_digits, bytea_output, row_security, " +
		"statement_timeout, idle_in_transaction_session_timeout, jit, replication"
	var pooled string
	for _, settings := range []string{lenient, ""} {
		pooled = postgres.Server(t).PgBouncer(t, s.Name, settings)
		s.source.URL = pooled
		s.stops("connection pooler", "url of the server itself")
	}
	s.source.URL = s.URL
	s.build = func(j *sabot.Job) {
		s.table(j, "accounts").Sink("out", &postgres.Sink{URL: pooled, Table: "result", Key: []string{"id"}, Create: true})
	}
	for range 3 {
		s.Exec("update accounts set id = id + 10")
		s.expect("table accounts")
	}
}

// The timeouts of a database end neither a snapshot nor an output.
func TestTimeouts(t *testing.T) {
	t.Parallel()
	s := newShopOn(t, postgres.LatestServer(t), accounts+`create table result (like accounts including all);
		create function slow() returns trigger language plpgsql as $$ begin perform pg_sleep(1.1); return null; end $$;
		create trigger slow after insert on result execute function slow()`)
	// The snapshot waits for this transaction, which ends once that has taken longer than the timeouts.
	blocker := s.For(t)
	blocker.Exec("begin", "select pg_current_xact_id()")
	s.Exec("alter database "+s.Name+" set transaction_timeout = '1s'", "alter database "+s.Name+" set statement_timeout = '1s'")
	job := s.start()
	tier.Wait(t, "a snapshot that outlasts the timeouts", func() bool {
		return s.Int(`select count(*) from pg_stat_activity where datname = current_database()
			and query like 'CREATE_REPLICATION_SLOT%' and clock_timestamp() - query_start > '1.2s'`) > 0
	})
	blocker.Exec("commit")
	(&remoteShop{shop: s, origin: s.Database}).mustReach(job, "table accounts", func() {})
}

// An error that is not known to be transient stops the job after a while.
func TestUnknownErrorsStopTheJob(t *testing.T) {
	tier.Full(t)
	t.Run("sink", func(t *testing.T) {
		t.Parallel()
		s := newShop(t, accounts+`create table result (like accounts including all);
			create function refuse() returns trigger language plpgsql as $$ begin raise 'closed for stocktaking'; end $$;
			create trigger refuse after insert on result execute function refuse()`)
		s.stops("closed for stocktaking", "retried for")
		s.Exec("drop trigger refuse on result")
		s.expect("table accounts")
	})
	t.Run("source", func(t *testing.T) {
		t.Parallel()
		s := newShop(t, accounts+`create function refuse() returns event_trigger language plpgsql as
			$$ begin raise 'closed for stocktaking'; end $$;
			create event trigger refuse on ddl_command_start when tag in ('create publication') execute function refuse()`)
		job := s.start()
		<-job.done
		if job.err == nil || !strings.Contains(job.err.Error(), "retried for") {
			t.Fatalf("error is %v, want one after retries", job.err)
		}
		s.Exec("drop event trigger refuse")
		s.expect("table accounts")
	})
}

// If the table refuses the new row of a changing result, it must not keep the old one.
func TestRefusedUpdateDeletesKey(t *testing.T) {
	t.Parallel()
	s := newShop(t, accounts+`create table result (bank text primary key, n bigint, cents bigint check (cents >= 0));
		create table audits (bank text references result)`)
	s.build = s.sum
	const valid = totalsQuery + " having sum(cents) >= 0"
	s.expect(valid)
	s.Exec("update accounts set cents = -1 where bank = 'a'")
	job := sabot.NewJob("shop")
	s.build(job)
	if result, err := run.Run(t.Context(), job, s.opt); err != nil || result.Dead != 1 {
		t.Fatalf("%d dead letters and error %v, want one dead letter", result.Dead, err)
	}
	s.same("table result", "values ('b', 1, 300)")
	s.Exec("update accounts set cents = 1 where bank = 'a'")
	s.expect(valid)

	t.Run("forbidden by a foreign key", func(t *testing.T) {
		tier.Full(t) // the sink retries the violation for 13 seconds
		s := &shop{Database: s.For(t), t: t, build: s.build, opt: s.opt}
		s.Exec("insert into audits values ('b')", "create table before as table result",
			"update accounts set cents = case bank when 'a' then 2 else -1 end")
		s.stops("audits_bank_fkey", "the rows are kept")
		s.same("table result", "table before")
		s.Exec("delete from audits")
		s.expect(valid)
	})
}

// Rows that wait because their column was renamed go to that column, once the job uses its new name.
func TestWaitingRowsFollowRename(t *testing.T) {
	t.Parallel()
	s := newShop(t, accounts)
	s.source.InsertsOnly = true
	name := "cents"
	s.build = func(j *sabot.Job) {
		s.write(s.table(j, "accounts").Select(sabot.Col("id"), sabot.Col("cents").As(name)))
	}
	job := s.start()
	(&remoteShop{shop: s, origin: s.Database}).mustReach(job, "select id, cents from accounts", func() {})
	s.Exec("alter table result rename cents to amount", "insert into accounts values (4, 'c', 5)")
	tier.Wait(t, "the job to stop", job.ended)
	s.checkChange(job.err, connectors.Renamed, `it is called "amount" now`)
	name = "amount"
	s.expect("select id, cents from accounts")
}

func TestSourceColumnRenamed(t *testing.T) {
	t.Parallel()
	s, name := newShop(t, accounts), "cents"
	s.build = func(j *sabot.Job) {
		s.write(s.table(j, "accounts").Select(sabot.Col("id"), sabot.Col(name).As("cents")), "id")
	}
	s.expect("select id, cents from accounts")
	s.Exec("alter table accounts rename cents to amount", "insert into accounts values (4, 'c', 5)")
	s.stops("has been renamed", `"amount"`, "use the new name in the job", "--resnapshot accounts")
	name = "amount"
	s.expect("select id, amount from accounts", "accounts")
}

// A table that hides the captured one on the search path does not replace its rows.
func TestNamesakeIsNotFollowed(t *testing.T) {
	t.Parallel()
	s := newShop(t, accounts)
	s.expect("table accounts")
	s.Exec("create schema postgres; create table postgres.accounts (like public.accounts including all)")
	s.stops("accounts")
	s.same("table public.result", "table public.accounts")
}
