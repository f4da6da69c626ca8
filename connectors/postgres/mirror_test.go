package postgres

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// remedy returns the statements that a message asks the user to run.
func remedy(t *testing.T, message string) []string {
	t.Helper()
	_, sql, ok := strings.Cut(message, ":\n\n")
	if !ok {
		t.Fatalf("there is no SQL in %q", message)
	}
	return strings.Split(strings.TrimSuffix(sql, ";\n"), ";\n")
}

// asOwner makes the rig connect as a user who is not a superuser, but may create a publication.
func (m *mirrorRig) asOwner(tables ...string) {
	m.Exec(fmt.Sprintf("create role %s login replication; grant create on database %[1]s to %[1]s", m.Name))
	for _, name := range tables {
		m.Exec("alter table " + name + " owner to " + m.Name)
	}
	m.source.URL = strings.Replace(m.URL, "postgres@", m.Name+"@", 1)
}

// A listing has the same result as Describe, or the reason why a table cannot be mirrored.
func TestTables(t *testing.T) {
	t.Parallel()
	m := newMirrorRig(t, server.Get(t), partitionedUsers, `analyze;
		create table "a.B" (id uuid primary key, t varchar(3), a int[], o oid generated always as (tableoid) stored);
		create table keyless (a int); create table whole (a int); alter table whole replica identity full;
		create unlogged table scratch (a int primary key); create view v as select 1;
		create table sabot_outputs (job text, run text, sink text, range text, number bigint);
		create table parent (a int primary key); create table child (primary key (a)) inherits (parent);
		create table hidden (a int primary key); alter table hidden enable row level security; grant select on hidden to public;
		create table private (a int primary key); create table lent (a int primary key); grant select on lent to public`)
	m.asOwner("users", "low", "high", "other", `"a.B"`, "keyless", "whole", "scratch", "parent", "child")
	listed, err := m.list()
	if err != nil {
		t.Fatal(err)
	}
	problems := map[string]string{"keyless": "replica identity full", "scratch": "unlogged",
		"parent": "inheritance", "hidden": "row-level security", "private": "grant select", "lent": "add table public.lent)"}
	var names []string
	for _, l := range listed {
		names = append(names, l.Name.Table)
		if want := problems[l.Name.Table]; !strings.Contains(l.Problem, want) || (want == "") != (l.Problem == "") {
			t.Errorf("the problem of %s is %q, want %q", l.Name, l.Problem, want)
		}
		if l.Problem != "" {
			continue
		}
		schema, splits, err := m.source.Mirrored(connectors.MirroredTable{Mirror: "shop", Name: l.Name}).
			Describe(t.Context(), connectors.DescribeRequest{Env: m.env()})
		if err != nil || schema.String() != l.Schema.String() || !cmp.Equal(splits, l.Splits) {
			t.Errorf("%s is listed as %v, and described as %v, error %v", l.Name, l.Schema, schema, err)
		}
	}
	want := "a.B child hidden keyless lent other parent private scratch users whole"
	if got := strings.Join(names, " "); got != want {
		t.Fatalf("the tables are %s, want %s", got, want)
	}
	if users := listed[9]; users.Rows != 5 || users.Bytes == 0 {
		t.Errorf("the partitioned table has %d rows and %d bytes", users.Rows, users.Bytes)
	}
	if got := listed[0].Unreadable["o"]; !strings.Contains(got, "tableoid") {
		t.Errorf("the column is unreadable because %q", got)
	}
	m.expect()
	if got := m.published(); got != "a.B child other users whole" {
		t.Errorf("the publication has %s", got)
	}
	m.Exec("update keyless set a = 1; delete from parent")
}

// A table that can no longer be read is set aside, and the others continue.
func TestTableIsSetAside(t *testing.T) {
	for problem, c := range map[string]struct{ sql, undo string }{
		"permission":         {"revoke select on users from ROLE", "grant select on users to ROLE"},
		"row-level security": {"alter table users enable row level security, force row level security", "alter table users disable row level security"},
		"inheritance":        {"create table child () inherits (users)", "drop table child"},
		// Without event triggers, the reader unpublishes the table.
		"no primary key": {"alter table users drop constraint users_pkey", "alter table users add primary key (id)"},
	} {
		t.Run(problem, func(t *testing.T) {
			t.Parallel()
			m := newMirrorRig(t, server.Get(t), users)
			m.asOwner("users", "other")
			m.expect()
			m.Exec(strings.ReplaceAll(c.sql, "ROLE", m.Name), "insert into users values (6); update other set v = 2")
			m.expect()
			if got := m.aside["users"]; !strings.Contains(got, problem) || m.published() != "other" {
				t.Fatalf("the problem is %q, and the publication has %s", got, m.published())
			}
			m.Exec("update users set n = 0", strings.ReplaceAll(c.undo, "ROLE", m.Name))
			m.stop()
			m.expect()
			if len(m.aside) > 0 {
				t.Errorf("problems remain: %v", m.aside)
			}
		})
	}
}

// Without Create, only the slot is created, and running the SQL of the messages is enough.
func TestMirrorWithoutCreate(t *testing.T) {
	t.Parallel()
	m := newMirrorRig(t, server.Get(t), users, "create table keyless (a int)")
	m.source.Create = false
	_, err := m.list()
	if err == nil {
		t.Fatal("there is no error without a publication")
	}
	m.Exec(remedy(t, err.Error())...)
	m.Exec("create table later (id int primary key); insert into later values (1); update keyless set a = 1")
	m.expect()
	m.stop()
	m.Exec(remedy(t, m.aside["later"])...)
	m.expect()
	if len(m.table("later").rows) != 1 || m.Int("select count(*) from pg_event_trigger") > 0 {
		t.Errorf("the new table has %d rows, or the job has created a trigger", len(m.table("later").rows))
	}
}

// Whatever a migration does to a key while the job is down, the application can still write.
func TestGuard(t *testing.T) {
	t.Parallel()
	m := newMirrorRig(t, latest.Get(t), "create domain d as int")
	migrations := []string{
		"alter table T drop constraint T_pkey", "alter table T drop id", "alter table T replica identity nothing",
		"alter table T replica identity using index T_u; drop index T_u", "drop domain d cascade",
		"alter table T replica identity full, add v int generated always as (n) virtual", `ALTER TABLE public."T"  SET UNLOGGED`,
	}
	on := func(i int, sql string) string {
		return strings.NewReplacer("T_", fmt.Sprint("t", i, "_"), " T ", fmt.Sprint(" t", i, " "), `"T"`, fmt.Sprint(`"t`, i, `"`)).Replace(sql)
	}
	for i, sql := range migrations {
		key := "int"
		if strings.Contains(sql, "domain") {
			key = "d"
		}
		m.Exec(on(i, "create table T (id "+key+" primary key, n int not null); create unique index T_u on T (n); insert into T values (1, 1)"))
	}
	m.Exec("create table kept (id int primary key)")
	m.expect()
	m.stop()
	for i, sql := range migrations {
		m.Exec(on(i, sql+"; update T set n = 2; delete from T where n = 3"))
	}
	m.Exec("alter table kept add a int", "create index kept_a on kept (a)", "drop index concurrently kept_a")
	if got := m.published(); got != "kept" {
		t.Errorf("the publication has %s, want only the table with a key", got)
	}
	// The triggers survive their publication.
	m.Exec("drop publication sabot_test_shop", "alter table kept add b int", "insert into kept values (1)")
	m.expect()
}

// While one migration has the publication locked, another can still update a table without a key.
func TestGuardWithOverlappingMigrations(t *testing.T) {
	for name, c := range map[string]struct{ setup, last string }{
		"plain":       {users, "select 1"},
		"reset":       {users, "alter table users replica identity default"},
		"partitioned": {partitionedUsers, "select 1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newMirrorRig(t, server.Get(t), c.setup)
			m.expect()
			m.stop()
			first, err := database{url: m.URL}.dial(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			defer closeNow(first)
			if _, err := first.Exec(t.Context(), "begin; alter table other drop constraint other_pkey"); err != nil {
				t.Fatal(err)
			}
			// By its key, the deletion of the duplicate would remove the original.
			m.Exec(`alter table users drop constraint users_pkey; update users set n = 0;
				insert into users (id, n) values (1, 9); delete from users where n = 9;
				alter table users add primary key (id)`, c.last)
			if _, err := first.Exec(t.Context(), "rollback"); err != nil {
				t.Fatal(err)
			}
			m.expect()
			m.Exec("update users set n = 3 where id = 5")
			m.expect()
			if len(m.aside) > 0 || m.table("users").copies != 1 {
				t.Errorf("the table was copied %d more times; problems: %v", m.table("users").copies, m.aside)
			}
		})
	}
}

// findingsOf collects the notes and problems of a dry run.
type findingsOf struct{ notes, problems []string }

func (f *findingsOf) Note(text string)  { f.notes = append(f.notes, text) }
func (f *findingsOf) Problem(err error) { f.problems = append(f.problems, err.Error()) }

// If the job's user cannot create the event triggers, a check has their SQL. They also work for
// that user.
func TestCheckSuggestsGuard(t *testing.T) {
	t.Parallel()
	m := newMirrorRig(t, server.Get(t), users)
	m.asOwner("users", "other")
	var found findingsOf
	_, err := m.source.Tables(dryrun.With(t.Context(), &found), connectors.TablesRequest{Env: m.env(), Mirror: "shop", First: true})
	if err != nil || len(found.problems) > 0 || len(found.notes) != 1 {
		t.Fatalf("the check has found %q, error %v", found, err)
	}
	m.Exec(strings.Join(remedy(t, found.notes[0]), ";\n"))
	m.expect()
	m.stop()
	m.Exec("set role "+m.Name, "alter table users drop constraint users_pkey; update users set n = 0", "reset role")
	if got := m.published(); got != "other" {
		t.Errorf("the publication has %s", got)
	}
}

// Updates that omit a large value, and rows that cannot be read, reveal no excluded column.
func TestMirrorLargeAndBadValues(t *testing.T) {
	t.Parallel()
	m := newMirrorRig(t, server.Get(t), `create table users (id int primary key, name text, password text, price numeric(5));
		alter table users alter name set storage external;
		insert into users values (1, repeat('x', 10000), 'hunter2', 1), (2, 'b', 'hunter2', 2)`)
	m.expect()
	m.Exec("update users set price = 'NaN' where id = 2", "update users set price = 3")
	m.expect()
	m.Exec("update users set price = 4; " + swap + "alter table users rename password to title")
	m.expect()
}

// A mirror declares no columns, so a bad record suggests a statement. The next copy then has the row.
func TestMirrorRemedies(t *testing.T) {
	for _, c := range []struct{ column, value string }{
		{"numeric(5, 2)", "NaN"}, {"numeric(5, 2)[]", "{NaN}"}, {"int[]", "{{1},{2}}"}, {"varchar(3)[]", "[0:0]={a}"},
	} {
		t.Run(c.value, func(t *testing.T) {
			t.Parallel()
			m := newMirrorRig(t, server.Get(t), fmt.Sprintf(`create table users (id int primary key, "V" %s);
				insert into users values (1, null), (2, '%s')`, c.column, c.value))
			m.catchUp()
			m.stop()
			r := m.table("users")
			if len(r.bad) != 1 || len(r.rows) != 1 {
				t.Fatalf("the rows are %v, and the bad records %v", r.rows, r.bad)
			}
			others, sql, ok := strings.Cut(r.bad[0].Remedy, "run: ")
			if !ok || !strings.Contains(others, "exclude") {
				t.Fatalf("the remedy is %q", r.bad[0].Remedy)
			}
			sql, _, _ = strings.Cut(sql, " (if views use the column")
			m.Exec(sql)
			r.Position = r.Source.Resnapshot(r.Position) // the engine has set the table aside
			m.expect()
		})
	}
}

// A query over a mirror shares the reader with the mirror and with ordinary sources.
func TestQueriedTable(t *testing.T) {
	for sql, stop := range map[string]string{
		"alter table users add a int default 1, drop name":                                                                     "",
		"alter table users alter n type int using -n":                                                                          "",
		"create table x (like users including all); insert into x values (1); drop table users; alter table x rename to users": "",

		"alter table users rename n to m":       "renamed",
		"alter table users alter n type bigint": "changed its type",
		"drop table users":                      "does not exist",
	} {
		t.Run(sql[:min(len(sql), 40)], func(t *testing.T) {
			t.Parallel()
			m := newMirrorRig(t, server.Get(t), users)
			m.plan()
			mirrored := m.table("users")
			queried := &replica{CapturedTable: mirrored.CapturedTable, name: mirrored.name, rows: map[string]map[string]string{}}
			queried.Source = m.source.Mirrored(connectors.MirroredTable{Mirror: "shop", Name: mirrored.name, Queried: true})
			queried.Schema = arrow.NewSchema([]arrow.Field{mirrored.Schema.Field(0), mirrored.Schema.Field(2)}, nil)
			ordinary := &replica{CapturedTable: m.table("other").CapturedTable, name: m.table("other").name,
				rows: map[string]map[string]string{}}
			ordinary.Source = Source{URL: m.URL, Table: "other", Create: true}
			m.others = []*replica{queried, ordinary}
			m.expect()
			m.stop()
			m.Exec("update users set n = 7", sql, "update other set v = 2")
			if stop == "" {
				m.expect()
				return
			}
			var err error
			tier.Wait(t, "the reader to fail", func() bool {
				_, err = m.step()
				return err != nil
			})
			if errors.Is(err, connectors.ErrReplan) || !strings.Contains(err.Error(), stop) {
				t.Errorf("the error is %v, want one with %q", err, stop)
			}
		})
	}
}

// A position that has no record of nested types adopts them without a copy.
func TestPositionWithoutNestedTypes(t *testing.T) {
	t.Parallel()
	m := newMirrorRig(t, server.Get(t), faceUsers)
	m.expect()
	m.stop()
	r := m.table("users")
	p, err := decodePosition(r.Position)
	if err != nil {
		t.Fatal(err)
	}
	p.Table.column("v").Nested = nil
	r.Position = p.encode()
	m.Exec("update users set n = 0")
	m.expect()
	if r.copies > 0 {
		t.Errorf("the table was copied %d more times", r.copies)
	}
	m.Exec("alter type mood rename value 'fine' to 'good'", "update users set n = 1 where id = 1")
	m.expect()
}

func TestMirrorsOfOneSlotNeedOneUser(t *testing.T) {
	var req connectors.LogRequest
	for _, user := range []string{"sales", "hr"} {
		table := connectors.MirroredTable{Mirror: user, Name: connectors.TableName{Schema: user, Table: "t"}}
		source := Database{URL: "postgres://" + user + "@localhost/shop"}.Mirrored(table)
		req.Tables = append(req.Tables, connectors.CapturedTable{Source: source, Schema: arrow.NewSchema(nil, nil)})
	}
	if _, err := req.Tables[0].Source.OpenLog(req); err == nil || !strings.Contains(err.Error(), "the option slot") {
		t.Errorf("OpenLog returns %v", err)
	}
}

// A copy of a database has the same OIDs, as after pg_upgrade, but its columns have other ids.
func TestListingOfACopiedDatabase(t *testing.T) {
	t.Parallel()
	db := server.Get(t).Database(t)
	original, copied := db.Name+"_a", db.Name+"_b"
	db.Exec("create database " + original)
	urlOf := func(name string) string { return strings.Replace(db.URL, "/"+db.Name, "/"+name, 1) }
	conn, err := database{url: urlOf(original)}.dial(t.Context())
	if err == nil {
		_, err = conn.Exec(t.Context(), "create table t (id int primary key)")
		closeNow(conn)
	}
	if err != nil {
		t.Fatal(err)
	}
	db.Exec("create database " + copied + " template " + original)
	idsOf := func(name string) (ids []string) {
		listed, err := Database{URL: urlOf(name)}.Tables(t.Context(), connectors.TablesRequest{Mirror: "shop"})
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range connectors.IdentityOf(listed[0].Schema).Objects {
			ids = append(ids, o.ID)
		}
		return ids
	}
	if a, b := idsOf(original), idsOf(copied); cmp.Equal(a, b) {
		t.Errorf("both tables have the ids %q", a)
	}
}
