package conformance

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

func (o *oracle) inPostgres(statements ...string) {
	o.t.Helper()
	for _, s := range statements {
		if err := o.expected(s).err; err != nil {
			o.t.Fatalf("%s: %v", s, err)
		}
	}
}

// connected declares a table of the database. columns may be empty.
func (o *oracle) connected(name, columns string) string {
	return fmt.Sprintf("create table %s %s with (connector = 'postgres', url = '%s', table = '%[1]s', create = true);\n",
		name, columns, o.url)
}

// runJob runs a script until it has read all changes.
func (o *oracle) runJob(script string, options run.Options) error {
	options.Partitions, options.UntilIdle, options.Log = 4, true, slog.New(slog.DiscardHandler)
	_, err := run.Run(o.t.Context(), sqljob.Parse("random.sql", script, nil, postgres.Connector()), options)
	return err
}

func (o *oracle) dropSlots() {
	// The server releases a slot only after its client has gone.
	tier.Wait(o.t, "inactive slots", func() bool {
		return len(o.expected("select 1 from pg_replication_slots where active and database = current_database()").rows) == 0
	})
	o.inPostgres("select pg_drop_replication_slot(slot_name) from pg_replication_slots " +
		"where database = current_database()")
}

func TestEqualValuesInCapturedTables(t *testing.T) {
	o, folder := newOracle(t), t.TempDir()
	defer o.dropSlots()
	o.inPostgres("create table log (v interval, j jsonb)", "alter table log replica identity full",
		"create table plans (v interval primary key, n int)")
	queries := []string{"select v, j from log", "select count(*) from log group by v, j"}
	script := o.connected("log", "") + o.connected("plans", "") + o.connected("copied", "(primary key (v))") +
		"insert into copied select * from plans;\n" +
		createView("view0", 2, queries[0]) + ";\n" + createView("view1", 1, queries[1])
	for n, step := range [][]string{
		{"insert into log values ('1 mon', '1.0'), ('30 days', '1'), ('720 hours', '1.0'), ('1 mon', '1.0')",
			"insert into plans values ('1 mon', 1)"},
		{"delete from log where v::text = '1 mon'", "update plans set v = '30 days'"},
		{"update log set j = '1.00'", "update plans set v = '720 hours', n = 2"},
	} {
		o.inPostgres(step...)
		if err := o.runJob(script, run.Options{Bucket: folder}); err != nil {
			t.Fatal(err)
		}
		o.checkPublished(folder, queries, n)
		if d := difference(o.expected("table plans"), o.expected("table copied"), false); d != "" {
			t.Errorf("the sink after step %d: %s", n, d)
		}
	}
}

// The types of a Postgres table keep their meaning through any detour.
func TestTypesOfACapturedTable(t *testing.T) {
	o := newOracle(t)
	o.inPostgres("create extension citext", "create type tier as enum ('free', 'business')",
		"create table p (id int primary key, a numeric, b numeric, l numeric[], c char(4), u uuid, i citext, "+
			"v varchar(6), e tier)",
		"insert into p values (1, 9, 9.0, '{1}', 'ab', md5('a')::uuid, 'Ann', 'ab ', 'business'), "+
			"(2, 10, 10.00, '{1.0}', 'a b', null, 'ANNA', 'b', 'free')")
	if err := ask(t.Context(), o.session, o.connected("p", "")).err; err != nil {
		t.Fatal(err)
	}
	for _, q := range []string{
		"select id from p order by (select a from p x where x.id = p.id) desc limit 1",
		"select id from p where (select a from p x where x.id = p.id) > '9'",
		"select a from p union select b from p",
		"select max(x) from p, unnest(array[a, b]) x",
		"select count(distinct x) from p, unnest(l || l) x",
		"select max(x) from (select (array_agg(a))[1] x from p group by id) q",
		"select a = any (array[b]), a > all (l), l @> array[a], (a, id) is not distinct from (b, id) from p",
		"select to_jsonb(b), to_jsonb(u), i like 'a%', i = 'ann' from p",
		"select u from p union select 'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11'",
		"select c = v, c in (select v from p), c like 'ab_%', c ~ 'b$', c = rtrim(v), max(v) over () from p",
		"select max(e), count(*) filter (where e > 'free'::public.tier) from p",
		"select x.id, y.id from p x join p y on x.v = y.c",
	} {
		o.once(q)
	}
}

// Strings that derive from no string column have the collation of their database.
func TestDefaultCollationOfADatabase(t *testing.T) {
	admin := newOracle(t)
	admin.inPostgres("create database english locale_provider icu icu_locale 'en-US' encoding utf8 template template0")
	defer admin.inPostgres("drop database english with (force)")
	o := oracleAt(t, admin.url[:strings.LastIndexByte(admin.url, '/')]+"/english")
	defer o.dropSlots()
	o.inPostgres("create type tier as enum ('free', 'Team')", "create table p (id int primary key, doc jsonb, e tier)",
		`insert into p values (1, '{"n": "ann", "Z": 1}', 'free'), (2, '{"n": "Bob"}', 'Team'), (3, '{"n": "_eve"}', null)`)
	script := o.connected("p", "")
	if err := ask(t.Context(), o.session, script).err; err != nil {
		t.Fatal(err)
	}
	queries := []string{
		"select id from p order by doc ->> 'n' limit 2",
		"select min(doc ->> 'n'), max(e::text), count(*) filter (where doc ->> 'n' < 'b') from p",
		"select upper(doc ->> 'n') || '!', count(*) from p group by doc ->> 'n' order by 1 limit 1",
		"select case when id = 1 then 'a' when id = 2 then 'B' else 'c' end from p order by 1 limit 1",
		"select max(case when id = 1 then e when id = 2 then 'free' else 'Team' end) from p",
		"select 'a' from p union select 'B' order by 1 limit 1",
		"select max(k), string_agg(k, '' order by k), count(*) filter (where k > 'o') from p, jsonb_object_keys(doc) k",
		`select id from p order by (doc ->> 'n') collate "C" limit 1`,
		"select array_agg(distinct doc ->> 'n') from p",
		"select max(n) from p, jsonb_to_recordset(jsonb_build_array(doc)) x(n text)",
		"select max(n) from p, jsonb_to_recordset(jsonb_build_array(doc)) x(n varchar(9))",
		"select 'a' < 'Z', greatest('a', 'Z'), 'b' between 'A' and 'C', 'a' < all (array['Z']), count(*) from p",
		"select max(x) from unnest(array['a', 'Z']) x, p",
		"with v(x) as (values ('a'), ('Z')) select max(x) from v, p",
		"select (select min(x) from (select 'a' x union all select 'Z') s) from p",
		"select id from p order by doc -> 'n' limit 2",
		"select distinct doc -> 'n' from p order by 1 desc limit 1",
		"select distinct on (doc -> 'n') id from p order by doc -> 'n', id limit 1",
		`select count(*) filter (where doc -> 'n' < '"b"'), count(*) filter (where doc -> 'n' between '"a"' and '"C"') from p`,
		"select jsonb_agg(distinct doc -> 'n'), array_agg(id order by doc -> 'n' desc) from p",
		"select count(distinct doc), cardinality(array_agg(distinct array[doc] is null)), mode() within group (order by doc) is null from p",
		"select id, rank() over (order by doc -> 'n') from p",
		"select count(*) from p where doc -> 'n' = any (array['\"Bob\"'::jsonb])",
	}
	for _, q := range []string{"select greatest(doc, doc) from p", "select id from p order by array[doc]"} {
		if err := ask(t.Context(), o.session, q).err; !strings.Contains(fmt.Sprint(err), "extract a string with ->>") {
			t.Errorf("%s: got the error %v, want a refusal", q, err)
		}
	}
	for i, q := range queries {
		o.once(q)
		script += createView(fmt.Sprint("view", i), len(o.expected(q).columns), q) + ";\n"
	}
	options := run.Options{Bucket: t.TempDir()}
	for step, change := range []string{"select", `insert into p values (4, '{"n": "Ada"}', 'free')`} {
		o.inPostgres(change)
		if err := o.runJob(script, options); err != nil {
			t.Fatal(err)
		}
		o.checkPublished(options.Bucket, queries, step)
	}
}

// A view follows the order of its source, also if that changes.
func TestChangedEnumsAndCollations(t *testing.T) {
	o, options := newOracle(t), run.Options{Bucket: t.TempDir()}
	defer o.dropSlots()
	o.inPostgres("create type size as enum ('small', 'large')",
		"create table boxes (id int primary key, s size, n text, twice int generated always as (id * 2) stored)",
		"insert into boxes values (1, 'small', 'a'), (2, 'large', 'B')")
	query := "select max(s), min(n), count(*) filter (where s > 'small' and n > 'a'), sum(twice) from boxes"
	for n, step := range []struct {
		changes []string
		edit    string
	}{
		{},
		{changes: []string{"alter type size add value 'huge'", "insert into boxes values (3, 'huge', 'c')"}},
		{edit: " where s <> 'huge'"},
		{changes: []string{"alter type size rename value 'large' to 'big'"}},
		{changes: []string{`alter table boxes alter n type text collate "en-US-x-icu"`}},
		{changes: []string{"insert into boxes values (4, 'big', 'A')"}},
	} {
		o.inPostgres(step.changes...)
		query += step.edit
		script := o.connected("boxes", "") + createView("view0", 4, query)
		options.AllowStateLoss = step.edit != "" // the view is rebuilt
		if err := o.runJob(script, options); err != nil {
			t.Fatalf("step %d: %v", n, err)
		}
		o.checkPublished(options.Bucket, []string{query}, n)
	}
}

// The error after a column has been dropped must lead to a job that runs.
func TestADroppedColumn(t *testing.T) {
	o, options := newOracle(t), run.Options{Bucket: t.TempDir()}
	defer o.dropSlots()
	o.inPostgres("create table acct (id int primary key, a int, b int)", "insert into acct values (1, 2, 3)")
	start := func(columns, want string) {
		t.Helper()
		err := o.runJob(o.connected("acct", "")+"create materialized view view0 as select "+columns+" from acct", options)
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Fatalf("got the error %v, want %q", err, want)
		}
	}
	start("*", "")
	o.inPostgres("alter table acct drop column b", "insert into acct values (4, 5)")
	start("*", "--resnapshot")
	options.Resnapshot = []string{"acct"}
	start("*", "") // a new snapshot takes the table's current columns
	o.checkPublished(options.Bucket, []string{"select * from acct"}, 0)
}

// The primary key of a table in Postgres determines its other columns, also in a query that runs once.
func TestGroupingByACapturedKey(t *testing.T) {
	o := newOracle(t)
	o.inPostgres("create table keyed (id int primary key, name text)", "insert into keyed values (1, 'a'), (2, 'a')",
		"create table keyless as table keyed")
	if err := ask(t.Context(), o.session, o.connected("keyed", "")+o.connected("keyless", "")).err; err != nil {
		t.Fatal(err)
	}
	o.once("select id, name, count(*) from keyed group by id")
	o.once("select id, name, count(*) from keyless group by id")
	o.once("select id, name from keyless")
}
