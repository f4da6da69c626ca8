package mysql_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	allconnectors "github.com/sabot-stream/sabot/connectors/all"
	sqlsession "github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

func query(t *testing.T, script string) (csv string, err error) {
	var out strings.Builder
	err = sqlsession.Open(sqlsession.Options{Connectors: allconnectors.Connectors()}).Session().Run(t.Context(), "test.sql", script, sqlsession.CSV(&out))
	return out.String(), err
}

// A query that runs once needs neither a key nor access to the binlog. Text compares as its
// collation says, or is refused.
func TestQueries(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		account, url := asUser(db)
		db.Exec("create table t (Name varchar(9), size enum('s', 'm', 'l'), n int, cs text collate utf8mb4_czech_ci, "+
			"other text collate utf8mb4_unicode_ci)", "grant select on t to "+account,
			"insert into t select elt(1 + i % 3, 'ann', 'ANN', 'Bob'), 1 + i % 3, i, 'Ch', 'x' from "+series(9000))
		with := fmt.Sprintf(" with (connector = 'mysql', url = '%s', table = 't');", url)
		for script, want := range map[string]string{
			with + "select count(*) from t":                                               "count\n9000\n",
			with + "select count(distinct name), max(size) from t":                        "count,max\n2,s\n",
			with + "select count(*) from t where name = 'BOB' and size < 's'":             "count\n3000\n",
			with + "select n from t limit 1":                                              "n\n",
			"(name text, n bigint)" + with + "select count(distinct name), max(n) from t": "count,max\n2,9000\n",
			`(name text collate "C")` + with + "select count(distinct name) from t":       "count\n3\n",

			with + "select size from t order by 1 limit 1":                              "size\ns\n",
			with + "select count(*) from t where size = 'S' or size::text = 'M'":        "count\n6000\n",
			with + "select count(*) from t where size between 'l' and 'm'":              "count\n6000\n",
			with + "select count(*) from t where size in ('S', 'x') and size like 'S%'": "count\n3000\n",
			with + "select max(size) over () m from t limit 1":                          "m\ns\n",
			with + "select size::int from t":                                            "cast",
			"(size text)" + with + "select count(*) from t where size = 'S'":            "count\n3000\n",
			with + `select distinct upper('iÿ' collate "utf8mb4_turkish_ci") u from t`:  "u\nİŸ\n",

			with + "select count(*) from t where name ~ '^an' and regexp_count(name, 'N') = 2": "count\n6000\n",
			with + "select count(*) from t where regexp_like(name, '^an', 'c')":                "count\n3000\n",
			with + "select count(*) from t where regexp_replace(name, 'B', '', 'g') = 'o'":     "count\n3000\n",
			with + "select count(*) from t where starts_with(name, 'bö') and name ilike '_O_'": "count\n3000\n",
			with + "select length(string_agg(distinct name, '')) n from t":                     "n\n6\n",
			with + "select count(*) from t where name similar to 'a%'":                         "use LIKE or ~",

			with + "select count(*) from t where name like any (array['BO%', 'x'])":              "count\n3000\n",
			with + "select count(*) from t where name = any ('{bob}'::text[])":                   "count\n3000\n",
			with + "select count(*) from t where array_position(array['x', 'bob'], name) = 2":    "count\n3000\n",
			with + "select count(*) from t where case name::varchar(9) when 'bob' then true end": "count\n3000\n",
			with + "select count(*) from t where name::char(5) is not distinct from 'bob'":       "count\n3000\n",
			with + "select count(*) from t join (values ('BOB'), ('böb')) v (s) on s = name":     "count\n6000\n",
			with + "select count(*) from (select name from t intersect select 'BOB') s":          "count\n1\n",
			with + "select count(*) from t where cs in ('a', 'b')":                               "utf8mb4_czech_ci is not supported",
			with + "select count(nullif(cs, 'a')) from t":                                        "utf8mb4_czech_ci is not supported",
			with + "select sum(length(cs || 'x')) from t":                                        "sum\n27000\n",
			with + "select cs from t order by 1":                                                 "utf8mb4_czech_ci is not supported",
			with + "select count(*) from t group by lower(cs)":                                   "utf8mb4_czech_ci is not supported",
			with + "select count(*) from t where cs like 'c%'":                                   "utf8mb4_czech_ci is not supported",
			with + "select count(*) from t a join t b on a.name = b.other":                       "the collation may be",
			with + `select count(*) from t where cs collate "utf8mb4_0900_ai_ci" = 'CH'`:         "count\n9000\n",
		} {
			if got, err := query(t, "create table t "+script); !strings.Contains(got+fmt.Sprint(err), want) {
				t.Errorf("%s returns %q and %v, want %q", script, got, err, want)
			}
		}
	})
}

// A mirror takes all types to Iceberg and PostgreSQL, through migrations, and serves a query.
func TestMirrorJob(t *testing.T) {
	db := mySQL.Get(t).Database(t)
	warehouse := servertest.StartPostgres(t).Database(t)
	var columns, values string
	for i, c := range typeCases {
		if c.only != "mariadb" {
			literal, _, _ := strings.Cut(c.values[0], " => ")
			columns += fmt.Sprintf(", c%d %s", i, strings.TrimSuffix(c.sql, " invisible"))
			values += ", " + literal
		}
	}
	db.Exec("set sql_mode = ''", "create table kinds (id bigint unsigned primary key"+columns+")",
		"insert into kinds values (1"+values+")", "create table users (name varchar(9) primary key, password text, "+
			"n int)",
		"insert into users values ('ann', 'secret', 1), ('Bob', 'secret', 2)", "create table keyless (n int)")
	lake, store := t.TempDir(), mem.New()
	script := fmt.Sprintf(`
		create mirror lake from (connector = 'mysql', url = '%s') to (connector = 'iceberg', url = '%s/{table}')
			with (exclude = array['*.users.password']);
		create mirror replica from (connector = 'mysql', url = '%[1]s')
			to (connector = 'postgres', url = '%[3]s', table = '{table}');
		create table total (one int primary key, n bigint)
			with (connector = 'postgres', url = '%[3]s', table = 'total', create = true);
		create table names (primary key (name))
			with (connector = 'postgres', url = '%[3]s', table = 'names', create = true);
		insert into names select name, n from lake.users;
		create table initials (primary key (initial))
			with (connector = 'postgres', url = '%[3]s', table = 'initials', create = true);
		insert into initials select left(name, 1) initial, count(*) n from lake.users group by 1;
		insert into total select 1, sum(n) from lake.users;`, db.URL, lake, warehouse.URL)
	expect := func(columns string, want ...string) {
		t.Helper()
		_, err := run.Run(t.Context(), sqljob.Parse("shop.sql", script, nil, allconnectors.Connectors()...), run.Options{Store: store,
			UntilIdle: true})
		must(t, err)
		got, err := query(t, fmt.Sprintf("select * from '%s/users' order by n", lake))
		if err != nil || got != columns+"\n"+strings.Join(want, "\n")+"\n" {
			t.Errorf("the lake has %q, with the error %v; want %q", got, err, want)
		}
		if got := warehouse.Rows("select " + columns + " from users order by n"); !slices.Equal(got, want) {
			t.Errorf("the replica has %q, want %q", got, want)
		}
		if got, want := warehouse.Rows("select n from total"), db.Rows("select sum(n) from users"); !slices.Equal(got,
			want) {
			t.Errorf("the total is %q, want %q", got, want)
		}
		// These keys have a collation in the job, but are plain text in their tables.
		for table, query := range map[string]string{
			"names": "select name, n from users", "initials": "select left(name, 1), 1 from users",
		} {
			got, want := warehouse.Rows("table "+table), db.Rows(query)
			slices.Sort(got)
			slices.Sort(want)
			if !slices.Equal(got, want) {
				t.Errorf("table %s has %q, want %q", table, got, want)
			}
		}
	}
	expect("name,n", "ann,1", "Bob,2")
	db.Exec("update users set name = 'ANN' where n = 1", "alter table users add a int",
		"update users set a = 3 where n = 2",
		"insert into kinds values (2"+values+")")
	expect("name,n,a", "ANN,1,", "Bob,2,3")
	db.Exec("create table ghost like users", "insert into ghost select name, password, n + 5, 0 from users",
		"rename table users to old, ghost to users", "drop table old")
	expect("name,n,a", "ANN,6,0", "Bob,7,0")
	got, err := query(t, fmt.Sprintf("select count(*) n from '%s/kinds'", lake))
	if n := warehouse.Int("select count(*) from kinds"); err != nil || got != "n\n2\n" || n != 2 {
		t.Errorf("the table with all types has %q rows in the lake, with the error %v, and %d in the replica", got,
			err, n)
	}
}

// The job need not know the collation of a key to follow its table.
func TestKeyWithAnUnknownCollation(t *testing.T) {
	db := mySQL.Get(t).Database(t)
	db.Exec("create table t (k varchar(9) character set gbk primary key, name text)",
		"insert into t values ('订a', 'Ann'), ('b', 'ANN')")
	script := fmt.Sprintf(`create mirror db from (connector = 'mysql', url = '%s');
		create materialized view v as select count(distinct name), max(k collate "C") from t`, db.URL)
	store := mem.New()
	for range 2 {
		options := run.Options{Store: store, UntilIdle: true}
		_, err := run.Run(t.Context(), sqljob.Parse("j.sql", script, nil, allconnectors.Connectors()...), options)
		must(t, err)
		db.Exec("update t set k = upper(k)")
	}
	reader := sqlsession.Open(sqlsession.Options{Bucket: store})
	defer reader.Close()
	var out strings.Builder
	must(t, reader.Session().Run(t.Context(), "test.sql", "table j.v", sqlsession.CSV(&out)))
	if want := "count,max\n1,订A\n"; out.String() != want {
		t.Errorf("the view has %q, want %q", out.String(), want)
	}
}

// An excluded column takes the name of another. Neither the destination nor a query may see its
// values, whether the job is running or starts afterwards.
func TestExcludedColumnTakesAName(t *testing.T) {
	db := mySQL.Get(t).Database(t)
	db.Exec("create table users (id int primary key, token text, secret text)",
		"insert into users values (1, 'open', 'hunter2')")
	lake, store := t.TempDir(), mem.New()
	script := fmt.Sprintf(`
		create mirror lake from (connector = 'mysql', url = '%s') to (connector = 'iceberg', url = '%s/{table}')
			with (exclude = array['*.users.secret'], discover_every = '1h');
		create table tokens (primary key (id)) with (connector = 'iceberg', url = '%[2]s/tokens', create = true);
		insert into tokens select id, upper(token) token from lake.users;`, db.URL, lake)
	start := func(untilIdle bool, resnapshot ...string) error {
		options := run.Options{Store: store, UntilIdle: untilIdle, Resnapshot: resnapshot}
		_, err := run.Run(t.Context(), sqljob.Parse("shop.sql", script, nil, allconnectors.Connectors()...), options)
		return err
	}
	tokens := func() string {
		got, err := query(t, fmt.Sprintf("select u.token, t.token from '%s/users' u, '%[1]s/tokens' t", lake))
		must(t, err)
		return strings.TrimPrefix(strings.TrimSpace(got), "token,token\n")
	}
	must(t, start(true))
	readers := func() []string {
		return db.Rows("select id from information_schema.processlist where command like 'Binlog Dump%'")
	}
	earlier, ended := readers(), make(chan error)
	go func() { ended <- start(false) }()
	tier.Wait(t, "the job to read the log", func() bool {
		return slices.ContainsFunc(readers(), func(id string) bool { return !slices.Contains(earlier, id) })
	})
	db.Exec("alter table users drop token, rename column secret to token")
	for _, err := range []error{<-ended, start(true)} {
		if err == nil || !strings.Contains(err.Error(), `"secret" may have been renamed to "token"`) {
			t.Errorf("the job ends with %v", err)
		}
	}
	if got := tokens(); got != "open,OPEN" {
		t.Errorf("the lake has %q", got)
	}
	must(t, start(true, "lake.users"))
	if got := tokens(); got != "hunter2,HUNTER2" {
		t.Errorf("after the user has accepted the column, the lake has %q", got)
	}
}

// The places of columns suggest that the excluded one was renamed. Only the log can tell whether it was.
func TestLogExplainsExcludedColumns(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		cases := map[string]struct {
			statements string
			follows    bool
		}{
			"added":   {"alter table $ add email text after name", true},
			"renamed": {"alter table $ rename column name to title", true},
			"dropped": {"alter table $ drop secret, add email text", true},
			"moved":   {"alter table $ modify secret text first, add email text", true},
			"leaked":  {"alter table $ rename column secret to x; alter table $ change X y text, add secret text", false},
			"derived": {"alter table $ add email text as (secret) after name", true}, // It is excluded too.
			"hidden": {"alter table $ add email text first; set sql_log_bin = 0; " +
				"alter table $ drop name, rename column secret to name; set sql_log_bin = 1", false},
		}
		for name := range cases {
			db.Exec("create table "+name+" (id int primary key, name text, secret text)",
				"insert into "+name+" values (1, 'ann', 'hunter2')")
		}
		lake, store := t.TempDir(), mem.New()
		script := fmt.Sprintf(`create mirror lake from (connector = 'mysql', url = '%s')
			to (connector = 'iceberg', url = '%s/{table}') with (exclude = array['*.*.secret'])`, db.URL, lake)
		start := func() {
			options := run.Options{Store: store, UntilIdle: true}
			_, err := run.Run(t.Context(), sqljob.Parse("shop.sql", script, nil, allconnectors.Connectors()...), options)
			must(t, err)
		}
		start()
		for name, c := range cases {
			db.Exec(strings.Split(strings.ReplaceAll(c.statements, "$", name), "; ")...)
			db.Exec("insert into " + name + " (id) values (2)")
		}
		start()
		for name, c := range cases {
			got, err := query(t, fmt.Sprintf("select * from '%s/%s'", lake, name))
			lines := strings.Fields(got)
			if err != nil || (len(lines) == 3) != c.follows || strings.Contains(got, "hunter2") {
				t.Errorf("table %s has %q, with the error %v", name, got, err)
			}
		}
	})
}

func TestADroppedColumnFailsOnlyItsView(t *testing.T) {
	db := mySQL.Get(t).Database(t)
	db.Exec("create table t (id int primary key, a int, b int, n int)", "insert into t values (1, 1, 1, 1)")
	script := fmt.Sprintf(`create table t with (connector = 'mysql', url = '%s', table = 't');
		create materialized view of_a as select sum(a) from t;
		create materialized view of_b as select sum(b) from t;
		create materialized view total as select sum(n) from t;`, db.URL)
	store := mem.New()
	start := func(ctx context.Context, untilIdle bool) (run.Result, error) {
		options := run.Options{Store: store, UntilIdle: untilIdle, Checkpoint: 20 * time.Millisecond}
		return run.Run(ctx, sqljob.Parse("shop.sql", script, nil, allconnectors.Connectors()...), options)
	}
	has := func(total string) bool {
		reader := sqlsession.Open(sqlsession.Options{Bucket: store})
		defer reader.Close()
		var out strings.Builder
		must(t, reader.Session().Run(t.Context(), "test.sql", "table shop.total", sqlsession.CSV(&out)))
		return out.String() == "sum\n"+total+"\n"
	}
	_, err := start(t.Context(), true)
	must(t, err)
	db.Exec("update t set n = 2", "alter table t drop a", "update t set n = 3")
	if result, err := start(t.Context(), true); len(result.FailedResults) != 1 || !has("3") {
		t.Fatalf("between runs: the failed results are %q, with the error %v", result.FailedResults, err)
	}

	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() {
		if result, err := start(ctx, false); len(result.FailedResults) != 2 || !errors.Is(err, context.Canceled) {
			t.Errorf("while it runs: the failed results are %q, with the error %v", result.FailedResults, err)
		}
	})
	db.Exec("update t set n = 4")
	tier.Wait(t, "the job to run", func() bool { return has("4") })
	db.Exec("alter table t drop b", "update t set n = 5")
	tier.Wait(t, "the job to continue", func() bool { return has("5") || t.Failed() })
}

func TestBadInsertFailsOnlyWhereItIsUsed(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("set sql_mode = ''", "create table t (id int primary key, name text charset latin1, day date)",
			"insert into t values (1, 'é', '2026-01-01'), (2, 'é', '0000-00-00')")
		w := &runtest.Workspace{T: t, Dir: t.TempDir(), Connectors: allconnectors.Connectors()}
		w.Text = `create table t with (connector = 'mysql', url = '` + db.URL + `', table = 't', inserts_only = true);
			create materialized view names as select id from t where name = 'é';
			create materialized view days as select id, day from t`
		w.Expect("run --until-idle", 0)
		db.Exec("insert into t values (3, 'é', '0000-00-00')")
		w.Expect("run --until-idle", 0)
		w.WantView("names", 3, 0, "")
		w.WantView("days", 1, 2, "0000-00-00")

		w.Edit("inserts_only", "zero_dates = 'null', inserts_only")
		w.Expect("dead-letters replay --until-idle", 0, "Replayed 2 records")
		w.WantView("names", 3, 0, "")
		w.WantView("days", 3, 0, "")
	})
}
