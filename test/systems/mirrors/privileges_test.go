package mirrors

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
)

// asUser returns the URL of a database for another user, who has the same password if there is one.
func asUser(t *testing.T, db *servertest.Database, user string) string {
	u, err := url.Parse(db.URL)
	if err != nil {
		t.Fatal(err)
	}
	password, _ := u.User.Password()
	u.User = url.UserPassword(user, password)
	db.Exec(fmt.Sprintf("create role %s login replication password '%s'", user, password))
	return u.String()
}

func testPrivilegesOfTheJob(t *testing.T, server *servertest.Postgres) {
	r := &twins{}
	r.from = server.Database(t)
	t.Cleanup(r.from.DropSlots)
	source := asUser(t, r.from, "least")
	r.from.Exec(`create schema private; create type private.mood as enum ('glad');
		create table users (id int primary key, moods private.mood[]); insert into users values (1, '{glad}');
		grant select on users to least; create publication p for table users with (publish_via_partition_root = true);
		create schema vault; create function vault.key() returns text return 'otter1';
		create function f(int) returns text return 'otter2'; revoke all on function f(int) from public;
		create function f(numeric) returns text return 'other';
		create view hidden as select 'otter3';
		create type word as enum ('otter4'); revoke all on type word from public`)
	r.define(t, func() string {
		return "create mirror db from (connector = 'postgres', create = true, publication = 'p', url = '" + source + "');"
	})
	r.more = "create materialized view glad as select id from users where 'glad'::private.mood = any (moods);"
	r.run()
	r.expect("table meters.glad", "1")
	r.expect("select f(1.5)", "other")

	secrets := map[string]string{
		"select vault.key()":    "otter1",
		"select f(1)":           "otter2",
		"table hidden":          "otter3",
		"select 'otter4'::word": "otter4",
	}
	for query := range secrets {
		message, _, _ := strings.Cut(r.ask(query), "\n")
		_, remedy, ok := strings.Cut(message, "run this there: ")
		if !ok {
			t.Fatalf("%s: got %q, want a refusal", query, message)
		}
		r.from.Exec(remedy)
	}
	r.run()
	for query, want := range secrets {
		r.expect(query, want)
	}
	r.from.Exec("revoke usage on schema vault from least")
	r.run()
	r.expectError("select vault.key()", "has no privilege")
}

func testDefinitionsOfStrangers(t *testing.T, server *servertest.Postgres) {
	db := server.Database(t)
	db.Exec(`create role app; create role deployer in role app; create role librarian; create role stranger;
		grant create on schema public to app, librarian, stranger;
		set role librarian;
		create function half(n int) returns int return n / 2;
		create function quarter(n int) returns int return half(half(n));
		create function is_even(n int) returns bool return n % 2 = 0;
		create domain even as int check (is_even(value));
		create function unused() returns int return 1;
		set role app;
		create table orders (id int primary key, n even[]); create view quarters as select quarter(id) from orders;
		set role deployer; create function deployed() returns int return 1;
		reset role`)
	list := func() (names, all string) {
		req := connectors.TablesRequest{Matches: func(n connectors.TableName) bool { return n.Table != "unmatched" }}
		req.IsBuiltIn = func(function string) bool { return function == "month" }
		listed, err := (postgres.Database{URL: db.URL}).Definitions(t.Context(), req, nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range listed.All {
			names += d.Name + " "
		}
		return names, fmt.Sprintf("%#v", listed)
	}
	names, before := list()
	if want := "half quarter is_even even quarters deployed "; names != want {
		t.Errorf("got the definitions %q, want %q", names, want)
	}
	db.Exec(`set role stranger; create table unmatched (id int); create type noise as enum ('a');
		create function third(bigint) returns int return 666; create cast (noise as int) with inout; reset role;
		create schema own authorization stranger; set role stranger; create function own.month(date) returns int return 1;
		create operator own.- (rightarg = date, function = own.month); reset role`)
	if _, after := list(); after != before {
		t.Errorf("a stranger has changed %s to %s", before, after)
	}
	db.Exec(`set role stranger; create function half(bigint) returns text return 'otter';
		create function month(text default 'otter') returns int return 1; reset role`)
	if more, after := list(); more != names+"half month " || strings.Contains(after, "otter") {
		t.Errorf("want only the names of the stranger's overloads in %s", after)
	}
}

func testTablesOfStrangers(t *testing.T, server *servertest.Postgres) {
	r := &twins{}
	r.from = server.Database(t)
	t.Cleanup(r.from.DropSlots)
	source := asUser(t, r.from, "modest")
	r.from.Exec(`create role shop; create role tenant; grant create on schema public to shop, tenant;
		set role shop; create table orders (id int primary key); grant select on orders to modest; reset role;
		create publication p for table orders with (publish_via_partition_root = true)`)
	r.define(t, func() string {
		return "create mirror db from (connector = 'postgres', create = true, publication = 'p', url = '" + source + "');"
	})
	for _, step := range []struct{ sql, want string }{
		{"set role tenant; create table noise (id int primary key)", "orders"},
		{"set role shop; create table refunds (id int primary key)", "orders refunds"},
		{"set role tenant; grant select on noise to modest", "noise orders refunds"},
		{"set role tenant; revoke select on noise from modest; create table more (id int)", "noise orders refunds"},
	} {
		r.from.Exec(step.sql, "reset role")
		r.run()
		var names []string
		for _, table := range mirrorsOf(t, r.Manifest()).MirrorOf("db").Tables {
			names = append(names, table.Table)
		}
		if got := strings.Join(names, " "); got != step.want {
			t.Errorf("after %s, the plan has the tables %s, want %s", step.sql, got, step.want)
		}
	}
}

// checkGeneratedSecrets must follow editOnDemand. The definitions add columns that are generated from a password.
func checkGeneratedSecrets(r *mirrorRig, exec func(...string), definitions ...string) {
	r.runWith()
	for _, d := range append(definitions, "twice int generated always as (2 * id) stored") {
		exec("alter table users add " + d)
	}
	r.expectRefused("hints as select hint from users", `the column "hint" of table users, which the mirror excludes`)
	r.runWith("people as select id, name, twice from users")
	r.expect("table meters.people", "1,ann,2 2,cy,4")
}
