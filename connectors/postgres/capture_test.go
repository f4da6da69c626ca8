package postgres_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// shop is a database and a job over its tables, which runs until it is idle.
type shop struct {
	*servertest.Database
	t      *testing.T
	source postgres.Source
	build  func(*sabot.Job)
	opt    run.Options
}

const accounts = `create table accounts (id int primary key, bank text, cents int);
	insert into accounts values (1, 'a', 100), (2, 'a', 200), (3, 'b', 300);`

const partitioned = `create table accounts (id int primary key, bank text, cents int) partition by range (id);
	create table low partition of accounts for values from (0) to (10);
	create table high partition of accounts for values from (10) to (20);
	insert into accounts values (1, 'a', 100), (11, 'b', 200);`

const enumArray = `create type bank as enum ('a b', 'c'); create table accounts (id int primary key, bank bank[], cents int);
	insert into accounts values (1, '{}', 100), (2, '{c}', 200);`

// newShop returns a job that copies the table accounts to the table result.
func newShop(t *testing.T, setup string) *shop { return newShopOn(t, postgres.Server(t), setup) }

func newShopOn(t *testing.T, server *servertest.Postgres, setup string) *shop {
	// Without self-healing, a test sees which losses the connector detects, and that it reports no others.
	opt := run.Options{Store: mem.New(), UntilIdle: true, Lanes: 2, NoSelfHealing: true}
	s := &shop{Database: server.Database(t), t: t, opt: opt}
	s.Exec(setup)
	s.source = postgres.Source{URL: s.URL, Create: true}
	s.build = func(j *sabot.Job) { s.write(s.table(j, "accounts"), "id") }
	t.Cleanup(s.DropSlots)
	return s
}

func (s *shop) table(j *sabot.Job, name string, options ...sabot.SourceOption) *sabot.Stream {
	source := s.source
	source.Table = name
	if source.Publication == "" { // the default name depends on the machine
		source.Publication = "sabot_" + name
	}
	return j.Source(name, source, options...)
}

func (s *shop) write(rows *sabot.Stream, key ...string) {
	rows.Sink("out", &postgres.Sink{URL: s.URL, Table: "result", Key: key, Create: true})
}

const totalsQuery = "select bank, count(*), sum(cents) from accounts group by 1"

func (s *shop) sum(j *sabot.Job) {
	s.write(s.table(j, "accounts").KeyBy("bank").Aggregate("sums", sabot.Count().As("n"), sabot.Sum("cents").As("cents")), "bank")
}

func (s *shop) run(resnapshot ...string) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Minute)
	defer cancel()
	job, opt := sabot.NewJob("shop"), s.opt
	s.build(job)
	opt.Resnapshot = resnapshot
	_, err := run.Run(ctx, job, opt)
	return err
}

// expect runs the job and compares the table result with a query.
func (s *shop) expect(query string, resnapshot ...string) {
	s.t.Helper()
	if err := s.run(resnapshot...); err != nil {
		s.t.Fatal(err)
	}
	s.same("table result", query)
}

func (s *shop) same(got, want string) {
	s.t.Helper()
	if d := cmp.Diff(slices.Sorted(slices.Values(s.Rows(want))), slices.Sorted(slices.Values(s.Rows(got)))); d != "" {
		s.t.Fatalf("%s (-want +got):\n%.2000s", got, d)
	}
}

func (s *shop) stops(words ...string) {
	s.t.Helper()
	err := s.run()
	for _, word := range words {
		if sabot.KindOf(err) != sabot.Invalid || !strings.Contains(err.Error(), word) {
			s.t.Fatalf("error is %v, want an invalid job and %q", err, word)
		}
	}
}

// A migration while the job is down is followed, unless it drops a column in use.
func TestMigrations(t *testing.T) {
	const all = "'insert, update, delete, truncate'"
	const nestedEnum = accounts + "create type bank as enum ('a', 'b'); create type branch as (b bank); " +
		"alter table accounts add v branch default row('b');"
	common := []string{"truncate", "harmless", "column replaced", "column widened", "key changed", "table swapped",
		"deletes unpublished", "enum renamed", "partition attached"}
	for name, c := range map[string]struct{ setup, migration string }{
		"truncate":         {accounts, "truncate accounts; insert into accounts values (4, 'c', 5)"},
		"harmless":         {accounts, "alter table accounts alter bank type varchar, alter cents set not null; create table other ()"},
		"renamed and back": {accounts, "alter table accounts rename to x; delete from x where id = 2; alter table x rename to accounts"},
		"column renamed and back": {accounts,
			"alter table accounts rename cents to x; update accounts set x = 1; alter table accounts rename x to cents"},
		"column replaced":  {accounts, "alter table accounts drop cents, add cents int default 7"},
		"column rewritten": {accounts, "alter table accounts alter cents type int using cents * 2"},
		"column widened": {accounts, "alter table accounts alter cents type bigint; alter table result alter cents type bigint; " +
			"update accounts set cents = 5000000000; delete from accounts where id = 3"},
		"key changed": {accounts, "alter table accounts drop constraint accounts_pkey, add primary key (id, bank)"},
		"table swapped": {accounts, "create table x (like accounts including all); insert into x values (9, 'z', 9); " +
			"drop table accounts; alter table x rename to accounts"},
		"deletes unpublished": {accounts, "alter publication sabot_accounts set (publish = 'insert'); delete from accounts; " +
			"alter publication sabot_accounts set (publish = " + all + ")"},
		"table unpublished": {accounts, "alter publication sabot_accounts drop table accounts; delete from accounts where id = 3; " +
			"alter publication sabot_accounts add table accounts"},
		"enum renamed": {"create type bank as enum ('a', 'b');" + strings.Replace(accounts, "bank text", "bank bank", 1),
			"alter type bank rename value 'b' to 'c'"},
		"enum label added and renamed": {"create type bank as enum ('a', 'b');" + strings.Replace(accounts, "bank text", "bank bank", 1),
			"alter type bank add value 'c'; commit; update accounts set bank = 'c'; alter type bank rename value 'c' to 'd'"},
		"enum label added": {"create type bank as enum ('a', 'b');" + strings.Replace(accounts, "bank text", "bank bank", 1),
			"alter type bank add value 'c' before 'b'; commit; update accounts set bank = 'c' where id = 2"},
		"nested enum renamed":     {nestedEnum, "alter type bank rename value 'b' to 'c'"},
		"nested enum label added": {nestedEnum, "alter type bank add value 'c'; commit; update accounts set v = row('c')"},
		"enum array":              {enumArray, `update accounts set bank = '{"a b",null,c}' where id = 2`},
		"enum array of two dimensions": {strings.Replace(enumArray, "[]", "[][]", 1),
			`update accounts set bank = '{{"a b",null},{c,c}}' where id = 2`},
		"enum array label added and renamed": {enumArray,
			"alter type bank add value 'x'; commit; update accounts set bank = '{x}'; alter type bank rename value 'x' to 'y'"},
		"key dropped for a while": {accounts + "alter table accounts replica identity full",
			"alter table accounts drop constraint accounts_pkey; insert into accounts values (2, 'x'); " +
				"delete from accounts where bank = 'x'; alter table accounts add primary key (id)"},
		"new partition truncated": {partitioned,
			"create table x partition of accounts default; insert into accounts values (30, 'c', 1); commit; truncate x"},
		"new partition truncated at once": {partitioned,
			"create table x partition of accounts default; insert into accounts values (30, 'c', 1); truncate x"},
		"partition created": {partitioned, "create table x partition of accounts default; insert into accounts values (30, 'c', 1)"},
		"partition attached": {partitioned, "create table x (like accounts including all); insert into x values (30, 'c', 1); " +
			"alter table accounts attach partition x default"},
		"partition dropped":   {partitioned, "drop table high"},
		"partition truncated": {partitioned, "truncate high"},
		"partition came and went": {partitioned,
			"create table x partition of accounts default; insert into accounts values (30, 'c', 1); drop table x"},
	} {
		for job, query := range map[string]string{"copy": "table accounts", "sum": totalsQuery} {
			if job == "sum" && strings.Contains(c.setup, "[][]") { // the column is opaque, so it cannot be grouped
				continue
			}
			if job == "sum" && c.setup == nestedEnum { // the sum does not read the column
				continue
			}
			t.Run(name+"/"+job, func(t *testing.T) {
				if job == "copy" || !slices.Contains(common, name) {
					tier.Full(t)
				}
				t.Parallel()
				s := newShop(t, c.setup)
				if job == "sum" {
					s.build = s.sum
				}
				s.expect(query)
				s.Exec("create table before as table result", c.migration, "update accounts set cents = cents + 1 where id = 1")
				if name == "column replaced" {
					s.stops(`column "cents"`, "--resnapshot accounts")
					s.same("table result", "table before")
					s.expect(query, "accounts")
					s.Exec("delete from accounts where id = 1")
				}
				s.expect(query)
			})
		}
	}
}

// A table can leave a publication that does not name it, and return, without a trace in the log.
func TestTemporarilyUnpublished(t *testing.T) {
	const (
		all      = "create publication sabot_accounts for all tables;"
		schema   = "create schema away; create publication sabot_accounts for tables in schema public;"
		unlogged = "alter table accounts set unlogged; insert into accounts values (4); alter table accounts set logged"
		moved    = "alter table accounts set schema away; insert into away.accounts values (4); " +
			"alter table away.accounts set schema public"
	)
	for name, c := range map[string]struct{ setup, migration, stop string }{
		"unlogged":           {accounts + all, unlogged, "unlogged"},
		"without TOAST":      {"create table accounts (id int primary key);" + schema, unlogged, "unlogged"},
		"unlogged partition": {partitioned, strings.ReplaceAll(unlogged, "accounts", "low"), "unlogged"},
		"moved":              {accounts + schema, moved, "another schema"},
		"moved, but named":   {accounts + "create schema away", moved, ""},
		"vacuumed":           {accounts + schema, "vacuum full accounts", ""},
	} {
		for _, insertsOnly := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/", insertsOnly), func(t *testing.T) {
				if name != "unlogged" {
					tier.Full(t)
				}
				s := newShop(t, c.setup)
				s.source.InsertsOnly = insertsOnly
				s.expect("table accounts")
				s.Exec(c.migration)
				if insertsOnly && c.stop != "" {
					s.stops(c.stop, "--resnapshot accounts")
				} else {
					s.expect("table accounts")
				}
			})
		}
	}
}

// A job does not start if the snapshot and the log would differ, and it never breaks the application's writes.
func TestRefusedTables(t *testing.T) {
	for word, setup := range map[string]string{
		"inherits":                   accounts + "create table child () inherits (accounts); insert into child values (4)",
		"unlogged":                   accounts + "alter table accounts set unlogged",
		"omits some kinds":           accounts + "create publication sabot_accounts for table accounts with (publish = 'insert')",
		"omits column bank":          accounts + "create publication sabot_accounts for table accounts (id, cents)",
		"row filter":                 accounts + "create publication sabot_accounts for table accounts where (id > 1)",
		"publish_via_partition_root": partitioned + "create publication sabot_accounts for all tables",
		"partition public.low":       partitioned + "alter table low replica identity nothing",
		"row-level security": accounts + "create role reader login replication; grant select on accounts to reader; " +
			"alter table accounts enable row level security",
	} {
		t.Run(word, func(t *testing.T) {
			s := newShop(t, setup)
			if strings.Contains(setup, "role") {
				s.source.URL = strings.Replace(s.URL, "postgres@", "reader@", 1)
			}
			s.stops(word)
			s.Exec("update accounts set cents = 0")
		})
	}
}

// recordTotals records the total of the table result after each transaction that writes to it.
const recordTotals = `create table seen (x xid8 primary key, total bigint);
	create function note() returns trigger language plpgsql as $$ begin
		insert into seen select pg_current_xact_id(), sum(cents) from result on conflict (x) do update set total = excluded.total;
		return null; end $$;
	create trigger note after insert or update or delete on result execute function note()`

// Backpressure forces checkpoints during the initial snapshot. None of them publishes a partial sum.
func TestInitialSnapshotIsAtomic(t *testing.T) {
	s := newShop(t, accounts+`insert into accounts select i, 'c', 1 from generate_series(4, 103) i;
		create table result (bank text primary key, n bigint, cents bigint);`+recordTotals)
	s.build, s.opt.Memory, s.opt.Rate, s.opt.Checkpoint = s.sum, 2, 400, 10*time.Millisecond
	s.expect(totalsQuery)
	s.same("select distinct total from seen", "select 700")
}

// Transfers between two tables never show a wrong total, although they exceed the memory for state. Neither
// do a truncation and a resnapshot after the shared slot is lost.
func TestTransfersAreAtomic(t *testing.T) {
	s := newShop(t, `create table checking (id int primary key, cents int); create table savings (like checking including all);
		insert into checking select i, 100 from generate_series(1, 30000) i; insert into savings table checking`)
	s.opt.Memory, s.opt.Checkpoint = 1<<20, 10*time.Millisecond
	s.build = func(j *sabot.Job) {
		s.write(s.table(j, "checking").KeyBy("id").Join("both", s.table(j, "savings").KeyBy("id"), sabot.Columns(
			sabot.Col("checking.id").Mod(7).As("bank"), sabot.Col("checking.cents").Add(sabot.Col("savings.cents")).As("cents"))).
			KeyBy("bank").Aggregate("sums", sabot.Sum("cents").As("cents")), "bank")
	}
	const query = "select id % 7, sum(c.cents + s.cents) from checking c join savings s using (id) group by 1"
	s.expect(query)
	s.same("select count(*) from pg_replication_slots where database = current_database() and not temporary", "select 1")
	s.Exec(recordTotals)
	const transfer = "update checking set cents = cents - 1; update savings set cents = cents + 30000 where id = 1"
	s.Exec(transfer, "create table copy as table savings; truncate savings; insert into savings table copy")
	s.expect(query)
	s.DropSlots()
	s.Exec(transfer)
	s.stops("no longer exists", "--resnapshot checking")
	s.expect(query, "checking")
	s.same("select distinct total from seen", "select 6000000")
}

// A changed job covers the rows that it has already read, and a new table joins the slot.
func TestChangedJobIsRebuilt(t *testing.T) {
	s := newShop(t, accounts+"create table banks (bank text primary key); insert into banks values ('a')")
	s.expect("table accounts")
	s.Exec("update accounts set cents = 1 where id = 2")
	s.build = func(j *sabot.Job) {
		s.write(s.table(j, "accounts"), "id")
		s.table(j, "banks").Sink("more", &postgres.Sink{URL: s.URL, Table: "more", Key: []string{"bank"}, Create: true})
	}
	s.expect("table accounts")
	s.same("table more", "table banks")
	s.build = func(j *sabot.Job) {
		s.write(s.table(j, "accounts").KeyBy("bank").SemiJoin("known", s.table(j, "banks").KeyBy("bank")), "id")
	}
	s.expect("select * from accounts where bank = 'a'")
}

// An append-only sink takes a table until a row changes. The change log then continues it without a gap.
func TestAppendOnlySink(t *testing.T) {
	s := newShop(t, accounts)
	s.build = func(j *sabot.Job) { s.write(s.table(j, "accounts")) }
	s.expect("table accounts")
	s.Exec("delete from accounts where id = 1", "alter table result add op text")
	s.stops("changes = true")
	s.build = func(j *sabot.Job) { s.write(s.table(j, "accounts").Changes()) }
	s.expect("select *, null from accounts union all values (1, 'a', 100, null), (1, 'a', 100, 'delete')")
}

func TestChangesOnly(t *testing.T) {
	s := newShop(t, accounts)
	s.source.ChangesOnly, s.build = true, s.sum
	s.stops("remove changes_only")
	s.build = func(j *sabot.Job) { s.write(s.table(j, "accounts").Drop("bank").Changes()) }
	s.expect("select where false")
	s.Exec("delete from accounts where id = 1; update accounts set cents = 5 where id = 2; truncate accounts")
	s.expect("values (1, null, 'delete'), (2, 5, 'update'), (null, null, 'truncate')")

	s.Exec("drop publication sabot_accounts; insert into accounts values (7); truncate result")
	s.stops("--resnapshot accounts")
	if err := s.run("accounts"); err == nil || !strings.Contains(err.Error(), "pg_drop_replication_slot") {
		t.Fatalf("error is %v, want the SQL that skips the log", err)
	}
	s.DropSlots()
	s.expect("select where false")
	s.Exec("insert into accounts values (8, 'a', 1)")
	s.expect("values (8, 1, 'insert')")
}

// The transaction that creates a partition may have truncated it, which only a snapshot would show. The remedy
// accepts that loss once.
func TestChangesOnlyStopsAtAPartitionThatIsWrittenAtOnce(t *testing.T) {
	s := newShop(t, partitioned)
	s.source.ChangesOnly = true
	s.build = func(j *sabot.Job) { s.write(s.table(j, "accounts").Drop("bank").Changes()) }
	s.expect("select where false")
	const create = "create table p%[1]d partition of accounts for values from (%[1]d) to (%[1]d + 10)"

	s.Exec(fmt.Sprintf(create, 20), "insert into accounts values (20, 'c', 1)")
	s.expect("values (20, 1, 'insert')")

	s.Exec("truncate result", fmt.Sprintf(create, 30)+"; insert into accounts values (30, 'c', 2)")
	s.stops("created and written in one transaction", "--resnapshot accounts")
	// The job delivers the row long before it reaches the end of the log, where the consent ends.
	s.Exec("create table other as select generate_series(1, 200000)")
	s.expect("values (30, 2, 'insert')", "accounts")

	s.Exec(fmt.Sprintf(create, 40) + "; insert into accounts values (40, 'c', 3)")
	s.stops("created and written in one transaction")
}

// A snapshot is in the order of the key, which must not make rows late.
func TestWindowsOverInserts(t *testing.T) {
	s := newShop(t, `create table events (id int primary key, kind int default 0, at timestamptz);
		insert into events select i, 0, to_timestamp(20000 - i) from generate_series(1, 20000) i`)
	s.build = func(j *sabot.Job) {
		s.write(s.table(j, "events", sabot.EventTime("at")).KeyBy("kind").Window(sabot.Tumbling(10000*time.Second)).
			Aggregate("counts", sabot.Count().As("n")).Select(sabot.Col("n")))
	}
	s.stops("inserts_only")
	s.source.InsertsOnly = true
	s.expect("values (10000)")
	s.Exec("delete from events; insert into events values (0, 0, to_timestamp(20000))")
	s.expect("values (10000), (10000)")
}

// An update to a value that the job cannot use is a dead letter, and removes the previous version.
func TestBadUpdates(t *testing.T) {
	s := newShop(t, `create table prices (id int primary key, price numeric(5, 2) default 1, at timestamptz default now());
		insert into prices select generate_series(1, 4)`)
	s.build = func(j *sabot.Job) {
		s.write(s.table(j, "prices", sabot.EventTime("at")).Filter(sabot.Col("price").Gt(0)).Select(sabot.Col("id")), "id")
	}
	s.expect("select id from prices")
	s.Exec("update prices set price = 'NaN' where id = 1; update prices set at = null where id = 2; delete from prices where id = 3")
	s.expect("values (4)")
	s.Exec("update prices set price = 2, at = now()")
	s.expect("select id from prices")
}

func TestValuesOfAnyEncoding(t *testing.T) {
	s := newShop(t, "select")
	s.Exec(fmt.Sprintf("create database latin_%s template template0 encoding 'LATIN1'", s.Name))
	latin := s.For(t)
	latin.URL = strings.Replace(s.URL, s.Name, "latin_"+s.Name, 1)
	t.Cleanup(latin.DropSlots)
	latin.Exec(`create domain cents as int; create table accounts (id cents primary key, city text, prices numeric(10, 2)[]);
		insert into accounts values (1, U&'K\00F6ln', '{1.50,2.25}')`)
	s.source.URL = latin.URL
	s.expect("values (1, 'Köln', '{1.50,2.25}')")
	latin.Exec("update accounts set city = city || '!'")
	s.expect("values (1, 'Köln!', '{1.50,2.25}')")
	s.same("select pg_typeof(id) from result", "values ('integer')")
}

// A sink's key need not be the table's, but it must identify the rows, also across checkpoints.
func TestOtherSinkKey(t *testing.T) {
	s := newShop(t, accounts)
	s.build = func(j *sabot.Job) { s.write(s.table(j, "accounts"), "cents") }
	s.expect("table accounts")
	s.Exec("update accounts set cents = cents + 100")
	s.expect("table accounts")
	s.Exec("insert into accounts values (4, 'c', 200)")
	s.stops("same key", `{"cents":200}`)
	s.Exec("delete from accounts where id = 1")
	s.expect("table accounts")
}

func TestUnionOfTablesWithDifferentKeys(t *testing.T) {
	s := newShop(t, accounts+"create table others (id int, bank text primary key, cents int); insert into others values (1, 'a', 100)")
	s.build = func(j *sabot.Job) {
		s.write(s.table(j, "accounts").Union(s.table(j, "others")).KeyBy("cents").Aggregate("counts", sabot.Count().As("n")), "cents")
	}
	const query = "select cents, count(*) from (table accounts union all table others) u group by 1"
	s.expect(query)
	s.Exec("update others set cents = 300; delete from accounts where id = 2")
	s.expect(query)
}

// A resnapshot also repairs a destination that has lost rows, and supersedes an output that it refuses.
func TestResnapshotRewritesSink(t *testing.T) {
	s := newShop(t, accounts)
	s.build = s.sum
	s.expect(totalsQuery)
	s.Exec("update result set bank = 'z' where bank = 'a'; alter table result add unique (n)")
	s.expect(totalsQuery, "accounts")
	s.Exec("delete from accounts where id = 1")
	s.stops("result_n_key")
	s.Exec("insert into accounts values (4, 'b', 1)")
	s.expect(totalsQuery, "accounts")
}

// A group has no result while its sum is out of range.
func TestOverflowRecovers(t *testing.T) {
	s := newShop(t, accounts+"alter table accounts alter cents type bigint")
	s.build = s.sum
	s.expect(totalsQuery)
	s.Exec("insert into accounts values (4, 'a', 9223372036854775807)")
	s.expect(totalsQuery + " having sum(cents) <= 9223372036854775807")
	s.Exec("delete from accounts where id = 4")
	s.expect(totalsQuery)
}

// The engine fences the previous run after --fresh, even in a table without a key.
func TestFreshFencesOldRun(t *testing.T) {
	s := newShop(t, accounts)
	s.build = func(j *sabot.Job) { s.write(s.table(j, "accounts")) }
	s.expect("table accounts")
	s.Exec("truncate result; create table old_runs as select distinct run from sabot_outputs where job <> ''")
	s.opt.Fresh = true
	s.expect("table accounts")
	s.same("select run from sabot_outputs where sink = ''", "table old_runs")
}

func TestIntervalsAndZones(t *testing.T) {
	s := newShop(t, `create table trips (id int primary key, took interval, at timestamptz, local timestamp);
		insert into trips values (1, '-1 year +2 days -00:00:00.000001', '2024-11-03 05:30Z', '2024-11-03 01:30')`)
	s.build = func(j *sabot.Job) {
		inNewYork := func(column string) sabot.Expr {
			return sabot.Call("timezone", "America/New_York", sabot.Col(column)).As(column)
		}
		s.write(s.table(j, "trips").Select(sabot.Col("id"), sabot.Col("took").Mul(2).As("took"),
			inNewYork("at"), inNewYork("local")), "id")
	}
	const query = "select id, took * 2, timezone('America/New_York', at), timezone('America/New_York', local) from trips"
	s.expect(query)
	s.Exec("update trips set took = '3000000 hours'; insert into trips values (2)")
	s.expect(query)
}
