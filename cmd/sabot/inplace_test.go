package main

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/servertest"
)

// Neither the job's user nor the owner of the views is a superuser.
func TestInitInPlace(t *testing.T) {
	db := servertest.StartLatestPostgres(t).Database(t)
	t.Cleanup(db.DropSlots)
	db.Exec("create user app; create user job replication", "alter database "+db.Name+" owner to app", "set role app",
		"create table log (line text); insert into log values ('a'), ('a')",
		`create schema "Sales"; create materialized view "Sales"."it's a log" as table log`,
		"create function twice(text) returns text immutable language sql return $1 || $1",
		"create materialized view lines as select line, count(*) from log group by line",
		"create index on lines (twice(line))")
	url := strings.Replace(db.URL, "//postgres@", "//job@", 1)
	t.Setenv("PGURL", url)
	t.Chdir(t.TempDir())
	initialize := []string{"init", "shop", "--from", url, "--in-place"}
	printed := says(t, 1, initialize, "public.lines: it needs a primary key", "nothing was written")
	db.Exec(regexp.MustCompile(`(?m)^ +alter .*;$`).FindAllString(printed, -1)...)
	printed = says(t, 0, []string{"init", "first", "--from", url, "--in-place"}, "up.sql turns 1 of")
	db.Exec("reset role", regexp.MustCompile(`GRANT .*`).FindString(printed), "set role app")
	says(t, 0, initialize, "up.sql turns 2 of the database's 2 materialized views", "# as app")
	execute := func(file string) {
		script, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		db.Exec(string(script))
	}
	execute("shop/up.sql")
	says(t, 1, []string{"init", "again", "--from", url, "--in-place"}, "already has a schema named sabot")
	for i, change := range []string{"insert into log values ('a'), (null)", "delete from log where line is null"} {
		db.Exec(change)
		says(t, 0, []string{"run", "shop/job.sql", "--until-idle"})
		want := []string{fmt.Sprint(4-i, ",", 2-i)}
		got := db.Rows(`select count(*), (select count(*) from lines) from "Sales"."it's a log"`)
		if !slices.Equal(got, want) {
			t.Errorf("after %s: got %q, want %q", change, got, want)
		}
	}
	says(t, 0, []string{"rm", "shop", "--yes"})
	execute("shop/down.sql")
}

// PostgreSQL refuses to alter the column while the definition uses it.
func TestInPlaceRemedyForAnArrayOfTwoDimensions(t *testing.T) {
	db := servertest.StartLatestPostgres(t).Database(t)
	t.Cleanup(db.DropSlots)
	db.Exec("create table t (id int primary key, x int[]); insert into t values (1, '{{1},{2}}')",
		"create materialized view v as table t")
	t.Setenv("PGURL", db.URL)
	t.Chdir(t.TempDir())
	says(t, 0, []string{"init", "shop", "--from", db.URL, "--in-place"})
	up, err := os.ReadFile("shop/up.sql")
	if err != nil {
		t.Fatal(err)
	}
	db.Exec(string(up), "insert into t values (2, '{{3},{4}}')")
	run := []string{"run", "shop/job.sql", "--until-idle"}
	printed := says(t, 2, run, "drop them first and create them again")
	db.Transact("drop materialized view sabot_public.v; " + regexp.MustCompile(`alter table [^(]*`).FindString(printed) +
		"; create materialized view sabot_public.v as table t with no data")
	says(t, 0, run)
	if got := db.Rows("select x[2][1] from v order by id"); !slices.Equal(got, []string{"2", "4"}) {
		t.Errorf("the table has %q, want the values 2 and 4", got)
	}
}
