package postgres

import (
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

const (
	users = `create type mood as enum ('sad', 'fine');
		create table users (id int primary key, name varchar(10), password text, n int, price numeric(5, 2), mood mood);
		insert into users select i, 'u' || i, 'hunter2', i, i, 'fine' from generate_series(1, 5) i;
		create table other (id int primary key, v int); insert into other values (1, 1);`
	partitionedUsers = `create table users (id int primary key, n int) partition by range (id);
		create table low partition of users for values from (0) to (4);
		create table high partition of users for values from (4) to (100);
		insert into users select i, i from generate_series(1, 5) i;
		create table other (id int primary key, v int); insert into other values (1, 1);`
	nestedUsers = `create type mood as enum ('sad', 'fine'); create domain moods as mood[];
		create type face as (m moods); create type span as range (subtype = mood);
		create type leaf as (a int, b int); create domain leaves as leaf[]; create type tree as (l leaves);
		create table other (id int primary key, v int); insert into other values (1, 1);
		create table users (id int primary key, n int); insert into users values (1, 1), (2, 2);`
	faceUsers = nestedUsers + `alter table users add v face default row('{fine}');`
	treeUsers = nestedUsers + `alter table users add v tree default row(array[(1, 2)::leaf]);`
	swap      = `alter table users rename name to x; alter table users rename password to name;
		alter table users rename x to password;`
)

// outcome of a migration for the table users.
const (
	followed = iota // without a copy
	copied
	copiedIfSeen // depends on whether the reader verifies the table in the middle
)

// migrations are separated into transactions by lines.
var migrations = map[string]struct {
	setup, sql string
	outcome    int
}{
	"nullable column": {users, "alter table users add a text; update users set a = 'a' where id = 2", followed},
	"later default": {users, "alter table users add a int\nalter table users alter a set default 3\n" +
		"insert into users values (9)", followed},
	"rows around DDL": {users, "update users set n = 0; alter table users add a int; update users set a = 1 where id = 3; " +
		"alter table users add b int; insert into users (id, b) values (7, 7)", followed},
	"widened": {users, "alter table users alter name type text, alter price type numeric(9, 2)\n" +
		"update users set name = repeat('x', 20), price = 1234567 where id = 2", followed},
	"dropped":            {users, "alter table users drop name", followed},
	"excluded dropped":   {users, "alter table users drop password", followed},
	"truncated":          {users, "truncate users\ninsert into users values (1)", followed},
	"vacuumed":           {users, "vacuum full users", followed},
	"label added":        {users, "alter type mood add value 'ok' before 'fine'\nupdate users set mood = 'ok'", followed},
	"partition created":  {partitionedUsers, "create table x partition of users default\ninsert into users values (200)", followed},
	"partitioned column": {partitionedUsers, "alter table users add a int; update users set a = 1 where id = 5", followed},

	"default":             {users, "alter table users add a int default 7; alter table users alter a drop default", copied},
	"default vacuumed":    {users, "alter table users add a int default 7\nvacuum full users", copied},
	"default of a domain": {users, "create domain d as int default 4; alter table users add a d", copied},
	"volatile default":    {users, "alter table users add a serial", copied},
	"generated":           {users, "alter table users add a int generated always as (n * 2) stored", copied},
	"bigint":              {users, "alter table users alter n type bigint; update users set n = 5000000000 where id = 2", copied},
	"using":               {users, "alter table users alter n type int using n * 2", copied},
	"renamed":             {users, "alter table users rename name to title", copied},
	"dropped and added":   {users, "alter table users drop name\nalter table users add name varchar(10)", copied},
	"added twice": {users, "alter table users add a int; update users set a = 1; alter table users drop a; " +
		"alter table users add a int", copied},
	"swapped with excluded": {users, swap + "update users set n = 0; alter table users rename password to title", copied},
	"swapped and back":      {users, swap + "update users set n = 0; " + swap, copied},
	"excluded renamed":      {users, "alter table users rename password to hash", copiedIfSeen},
	"label renamed":         {users, "alter type mood rename value 'fine' to 'good'", copied},
	"label added and renamed": {users, "alter type mood add value 'x'\nupdate users set mood = 'x'\n" +
		"alter type mood rename value 'x' to 'y'", copied},
	"label reused": {users, "alter type mood add value 'x'\nupdate users set mood = 'x'\n" +
		"alter type mood rename value 'x' to 'y'; alter type mood add value 'x'", copied},
	"nested label renamed": {faceUsers, "alter type mood rename value 'fine' to 'good'", copied},
	"nested label added and renamed": {faceUsers, "alter type mood add value 'x'\nupdate users set v = row('{x}')\n" +
		"alter type mood rename value 'x' to 'y'", copied},
	"nested in a range": {nestedUsers + "alter table users add v span default '[sad,fine]'",
		"alter type mood rename value 'fine' to 'good'", copied},
	"nested in a multirange": {nestedUsers + "alter table users add v span_multirange default '{[sad,fine]}'",
		"alter type mood rename value 'fine' to 'good'", copied},
	"nested in an array": {nestedUsers + "alter table users add v face[][] default array[row('{fine}')::face]",
		"alter type mood rename value 'fine' to 'good'", copied},
	"nested in two arrays": {nestedUsers + `alter table users add v moods[][] default '{"{fine}"}'`,
		"alter type mood rename value 'fine' to 'good'", copied},
	"nested field added":   {treeUsers, "alter type leaf add attribute c int", copied},
	"nested field dropped": {treeUsers, "alter type leaf drop attribute b", copied},
	"nested field for a while": {treeUsers, "alter type tree add attribute c int\nupdate users set v.c = 3\n" +
		"alter type tree drop attribute c", copied},
	"nested field renamed": {treeUsers, "alter type leaf rename attribute a to c; alter type mood add value 'x'", followed},
	"new key":              {users, "alter table users drop constraint users_pkey, add primary key (id, n)", copied},
	"wider key for a while": {users, "alter table users drop constraint users_pkey, add primary key (id, n)\n" +
		"insert into users (id, n) values (1, 99)\ndelete from users where n = 99\n" +
		"alter table users drop constraint users_pkey, add primary key (id)", copied},
	"without a key for a while": {users, "alter table users drop constraint users_pkey\n" +
		"update users set n = 0; delete from users where id = 2\nalter table users add primary key (id)", copied},
	"unlogged for a while": {users, "alter table users set unlogged\nupdate users set n = 0\nalter table users set logged", copied},
	"replaced": {users, "drop table users; create table users (id int primary key, n int); insert into users values (1, 2)",
		copied},
	"unpublished": {users, "alter publication sabot_test_shop drop table users; delete from users where id = 2", copied},
	"partition for a while": {users, "create table p (like users including all) partition by hash (id); " +
		"alter publication sabot_test_shop add table p; alter table p attach partition users for values with (modulus 1, remainder 0); " +
		"update users set n = 0; alter table p detach partition users; alter table p rename to q", copied},
	"partitioned default": {partitionedUsers, "alter table users add a int default 1", copied},
	"attached": {partitionedUsers, "create table x (like users including all); insert into x values (200, 1); " +
		"alter table users attach partition x default", followed},
	"attached and truncated": {partitionedUsers, "create table x (like users including all); " +
		"alter table users attach partition x default\ninsert into users values (200, 1)\ntruncate x", followed},
	"created and truncated": {partitionedUsers,
		"create table x partition of users default; insert into users values (200, 1); truncate x", copied},
	"created and truncated in a savepoint": {partitionedUsers, "begin; update users set n = 0; savepoint s; " +
		"create table x partition of users default; insert into users values (200, 1); truncate x; commit", copied},
	"detached": {partitionedUsers, "alter table users detach partition high", followed},
	"partition without identity": {partitionedUsers, "alter table high replica identity nothing\nupdate users set n = 0\n" +
		"alter table high replica identity default", copied},
}

// After any migration, a mirror equals its source. It copies only the table that needs it.
func TestMirrorMigrations(t *testing.T) {
	for name, c := range migrations {
		for _, state := range []string{"stopped", "running"} {
			t.Run(name+"/"+state, func(t *testing.T) {
				if state == "running" && !strings.Contains(name, "default") {
					tier.Full(t)
				}
				t.Parallel()
				m := newMirrorRig(t, server.Get(t), c.setup)
				m.expect()
				if state == "stopped" {
					m.stop()
				}
				m.Exec("update users set n = n + 1")
				m.Exec(strings.Split(c.sql, "\n")...)
				m.Exec("update users set n = n + 1 where id = 1", "update other set v = 2")
				m.expect()
				if problem := m.aside["users"]; problem != "" { // as it was in the middle of the migration
					m.stop()
					m.expect()
				}
				if got := m.table("users").copies; c.outcome != copiedIfSeen && (got > 0) != (c.outcome == copied) {
					t.Errorf("the table was copied %d more times", got)
				}
				if m.table("other").copies > 0 || len(m.aside) > 0 {
					t.Errorf("the other table was copied %d more times; problems: %v", m.table("other").copies, m.aside)
				}
			})
		}
	}
}
