package server

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
)

// ownObjects has an object of each kind. Its view yields the value of N.
const ownObjects = `create type mood as enum ('N'); create domain small as int check (value < 9);
	create function f() returns small return N;
	create table t (m mood); insert into t values ('N');
	create materialized view m as select m, f() from t; create view v as table m`

func TestClientMustWriteTemporary(t *testing.T) {
	c := connect(t, start(t, "", Options{})).PgConn()
	for statement := range strings.SplitSeq(strings.ReplaceAll(ownObjects, "N", "1"), ";") {
		if strings.Contains(statement, "create ") {
			expect(t, c, statement, "42501")
		}
		expect(t, c, strings.Replace(statement, "create ", "create temporary ", 1), "")
	}
	expect(t, c, "select relname, relpersistence from pg_class where relname in ('t', 'm') order by 1", "m t t t")
	expect(t, c, "select table_type from information_schema.tables where table_name = 't'", "LOCAL TEMPORARY")
	expect(t, c, "select is_updatable, has_table_privilege('t', 'insert') from information_schema.columns "+
		"where table_name = 't'", "YES t")
}

func TestTemporaryObjectsBelongToOneConnection(t *testing.T) {
	address := start(t, shop+"create type stage as enum ('new'); create function g() returns int return 0", Options{})
	ann := connectWith(t, address, strings.ReplaceAll(ownObjects, "N", "1")).PgConn()
	bob := connectWith(t, address, strings.ReplaceAll(ownObjects, "N", "2")).PgConn()
	expectNone := func(c *pgconn.PgConn) {
		t.Helper()
		expect(t, c, "table t", "42P01")
		expect(t, c, "select f()", "42883")
		expect(t, c, "select null::mood", "42704")
		expect(t, c, "select table_name from information_schema.tables where table_schema = 'public' order by 1",
			"totals users")
	}
	expectNone(connect(t, address).PgConn())
	expect(t, ann, "select *, g(), 'new'::stage from v", "1 1 0 new")
	expect(t, ann, "create temp type stage as enum ('old')", "42710")
	expect(t, ann, "drop function f cascade", "")
	expect(t, bob, "table v", "2 2")

	// The failure of a view must not reach another client, since it may quote rows.
	expect(t, ann, "create temp table n (n int); create temp materialized view ratios as select 1 / n from n; "+
		"insert into n values (0)", "")
	expect(t, bob, "flush", "")
	expect(t, ann, "flush", "22012")

	expect(t, ann, "discard temp", "")
	expectNone(ann)
	expect(t, bob, "table v", "2 2")
	expect(t, bob, "discard all", "")
	expectNone(bob)
}
