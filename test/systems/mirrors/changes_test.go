package mirrors

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/sqljob"
)

func TestOptionsForChanges(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	server := servertest.StartPostgres(t)
	for name, test := range map[string]func(*testing.T, *mirrorRig){
		"soft deletes":  testSoftDeletes,
		"single tables": testSingleTables,
		"no key":        testInsertsOnlyWithoutKey,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newMirrorRig(t, server))
		})
	}
}

// after runs some statements at the source and then the job, and compares the result of a query at the destination.
func (r *mirrorRig) after(statements, query, want string) {
	r.T.Helper()
	r.from.Exec(strings.Split(statements, "; ")...)
	r.run()
	if got := strings.Join(sortedRows(r.to, query), " "); got != want {
		r.T.Fatalf("after %q, %s returns %q, want %q", statements, query, got, want)
	}
}

func testSoftDeletes(t *testing.T, r *mirrorRig) {
	const rows = "select id, s, gone::text from app.a"
	r.after("create table app.a (id int primary key, s text); insert into app.a values (1, 'a'), (2, 'b')",
		"table app.a", "1,a 2,b")
	r.options = ", soft_delete_column = 'gone', change_time_column = 'at'"
	r.after("select", rows, "1,a,false 2,b,false")

	// The time is that of the commit, although the job reads it later.
	r.from.Exec("delete from app.a where id = 1")
	committed := r.from.Rows("select now()::text")[0]
	r.after("select", fmt.Sprintf("select id from app.a where gone and at between '%s'::timestamptz - '10s'::interval and '%[1]s'",
		committed), "1")

	r.after("insert into app.a values (3, 'c'); update app.a set s = 'd' where id = 3; delete from app.a where id = 3",
		rows, "1,a,true 2,b,false 3,d,true")
	r.after("insert into app.a values (1, 'e'); update app.a set id = 4 where id = 2",
		rows, "1,e,false 2,b,true 3,d,true 4,b,false")
	r.after("truncate app.a; insert into app.a values (2, 'f')", rows, "1,e,true 2,f,false 3,d,true 4,b,true")
	r.after("alter table app.a add n int default 7; insert into app.a values (5, 'g')",
		"select id, s, gone::text, coalesce(n, 0) from app.a", "1,e,true,0 2,f,false,7 3,d,true,0 4,b,true,0 5,g,false,7")

	r.options += ", exclude = array['app.a.s']"
	r.after("select", "select count(*), count(s) from app.a", "5,0")
	r.options = ""
	r.after("select", "select id, s from app.a", "2,f 5,g")

	r.options = ", soft_delete_column = 'S'"
	r.create("app.b")
	r.from.Exec("alter table app.b drop s")
	r.run()
	r.expectProblem("app.a", "give that column another name in FOR TABLES ('app.a')")
	r.options += ") for tables ('app.a') with (soft_delete_column = 'gone'"
	r.run()
	r.after("delete from app.a where id = 2", rows, "2,f,true 5,g,false")
}

func testSingleTables(t *testing.T, r *mirrorRig) {
	r.create("app.a", "app.log")
	r.options = ", soft_delete_column = 'gone') for tables ('app.log*') to (table = 'logs.{table}') with (inserts_only = true"
	r.run()
	r.after("delete from app.a where id > 1", "select count(*), count(*) filter (where gone) from app.a", "10,9")
	r.after("delete from app.log where id > 1; update app.log set s = 'x'; truncate app.log; insert into app.log values (11, '11')",
		"select count(*), sum(s::int) from logs.log", "11,66")
	r.after("alter table app.log add n int default 1", "select count(*), sum(n) from logs.log", "11,1")
	if got := columnsOf(r.to, "logs.log"); !slices.Equal(got, []string{"id", "s", "n"}) {
		t.Errorf("the table with only inserts has the columns %q", got)
	}
	r.options = ""
	r.run()
	r.expectEqual("app.a")
	r.expectEqual("app.log")
}

// Without a key, an update arrives as a delete and an insert.
func testInsertsOnlyWithoutKey(_ *testing.T, r *mirrorRig) {
	const rows = "select s from app.a"
	r.options = ", inserts_only = true"
	r.after("create table app.a (s text); alter table app.a replica identity full; insert into app.a values ('a'), ('b')",
		rows, "a b")
	r.after("update app.a set s = 'c' where s = 'a'; delete from app.a where s = 'b'; insert into app.a values ('b')",
		rows, "a b b c")
}

func TestInvalidOptionsForChanges(t *testing.T) {
	t.Parallel()
	const to = "to (connector = 'iceberg', url = 'lake/{table}')"
	for clauses, want := range map[string]string{
		"with (inserts_only = true)":                                      "need a destination",
		to + " with (soft_delete_column = '_op')":                         "reserved",
		to + " with (soft_delete_column = 'x', change_time_column = 'X')": "must differ",
		to + " for tables ('orders') with (inserts_only = true)":          "schema.table",
		to + " for tables ('a.b') with (discover_every = '1s')":           "cannot have the key",
		to + " for tables ('a.b') to (partition = 'id')":                  "partition_by",
		to + " for tables ('a.b')":                                        "TO or WITH",
	} {
		text := "create mirror m from (connector = 'postgres', url = 'postgres://unused.invalid/db') " + clauses
		_, err := sqljob.Parse("job.sql", text, nil, all.Connectors()...).Plan()
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s has the error %v, want %q", clauses, err, want)
		}
	}
}
