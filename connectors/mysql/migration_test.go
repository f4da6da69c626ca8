package mysql_test

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/mysql"
	"github.com/sabot-stream/sabot/internal/testutil/mysqltest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

var (
	seeds     = flag.Int("seeds", 0, "the number of random histories of migrations; 0 lets the tier choose")
	firstSeed = flag.Uint64("seed", 1, "the seed of the first random history")
)

func seedCount() uint64 { return uint64(cmp.Or(*seeds, tier.Scale(1, 2))) }

// migration is something that happens to the table t while its readers are down.
type migration struct {
	name       string
	statements string
	cause      string // why a source copies the table again or fails; empty if it continues
	replans    bool   // it fails, because the table no longer fits its plan
	copies     bool   // a mirror truncates its destination
	only       string // "mysql" or "mariadb"
}

var migrations = []migration{
	{name: "truncate", statements: "truncate t; insert into t values (4, 'd', 4)", copies: true},
	{name: "indexes", statements: "create index i on t (n); " +
		"alter table t add unique (v), drop index i, comment 'x'; optimize table t"},
	{name: "default", statements: "alter table t alter n set default 5; insert into t (id) values (4)"},
	{name: "other tables", statements: "create table tt like t; alter table tt drop n; rename table tt to t2; " +
		"drop table t2"},
	{name: "nullable column", statements: "update t set n = 9; alter table t add x int first; " +
		"update t set x = 1 where id = 1"},
	{name: "longer text", statements: "alter table t modify v varchar(300); " +
		"update t set v = repeat('x', 300) where id = 1"},
	{name: "not null", statements: "alter table t modify n int not null comment 'a, b'"},
	{name: "compiled comment", statements: "/*!40000 alter table t disable keys */; " +
		"/*!99999 drop table t */ create table if not exists t (x int)"},

	{name: "column with default", statements: "alter table t add x int default 7", copies: true},
	{name: "column not null", statements: "alter table t add (y text, x int not null)", copies: true},
	{name: "generated column", statements: "alter table t add x int as (n * 2) virtual; " +
		"update t set n = 8 where id = 1", copies: true},
	{name: "default removed", statements: "alter table t add x int default 7; alter table t alter x drop default",
		copies: true},
	{name: "column dropped", statements: "update t set n = 0; alter table t drop n; delete from t where id = 1",
		cause: `column "n"`, replans: true},
	{name: "column replaced", statements: "alter table t drop n; alter table t add n int", cause: "column n",
		copies: true},
	{name: "column renamed", statements: "alter table t change n m int", cause: `column "n"`, replans: true, copies: true},
	{name: "columns swapped", statements: "alter table t add x int; alter table t change n x int, change x n int",
		cause: "column n", copies: true},
	{name: "wider integer", statements: "update t set n = -1; alter table t modify n bigint; " +
		"update t set n = 1e10 where id = 1", cause: "changed its type", replans: true},
	{name: "narrowed and widened", statements: "set sql_mode = ''; alter table t modify v varchar(1); " +
		"alter table t modify v varchar(20)", cause: "column v", copies: true},
	{name: "nulls replaced", statements: "update t set n = null; set sql_mode = ''; " +
		"alter table t modify n int not null", cause: "column n", copies: true},
	{name: "character set", statements: "alter table t convert to character set latin1", cause: `column "v"`, replans: true,
		copies: true},
	{name: "same character set", statements: "alter table t modify v varchar(20) character set utf8mb4"},
	{name: "double encoding repaired", statements: "update t set v = 'Ã©' where id = 1; " +
		"alter table t modify v varchar(20) character set latin1; " +
		"alter table t modify v varchar(20) character set binary; " +
		"alter table t modify v varchar(20) character set utf8mb4", cause: "column v", copies: true},
	{name: "key", statements: "update t set n = id; alter table t drop primary key, add primary key (n)", cause: "key", replans: true,
		copies: true},
	{name: "gh-ost", statements: "create table _t_gho like t; insert into _t_gho select id, v, n + 1 from t; " +
		"rename /* gh-ost */ table t to _t_del, _t_gho to t; drop table _t_del", cause: "created or renamed",
		copies: true},
	{name: "recreated", statements: "create table u like t; drop table t; alter table u rename to t",
		cause: "created or renamed", copies: true},
	{name: "partition dropped", statements: "alter table t partition by range (id) (partition a values less than " +
		"(2), " +
		"partition b values less than maxvalue); alter table t drop partition a", cause: "copying a table",
		copies: true},
	{name: "partition exchanged", statements: "create table p like t; " +
		"alter table p partition by hash (id) partitions 1; " +
		"alter table p exchange partition p0 with table t; drop table p", cause: "created or renamed", copies: true},
	{name: "duplicates ignored", statements: "update t set n = 1; alter ignore table t add unique (n)",
		cause: "copying a table", copies: true, only: "mariadb"},
	{name: "cascade for a while", statements: "create table p (n int primary key); insert into p select n from t; " +
		"alter table t add constraint c foreign key (n) references p (n) on delete cascade; delete from p limit 1; " +
		"alter table t drop foreign key c; drop table p", cause: "cascades", copies: true},
	{name: "DDL outside the log", statements: "do sleep(2); set sql_log_bin = 0; alter table t add x int default 7",
		cause: "sql_log_bin", copies: true},
	{name: "default in the same statement", statements: "alter table t alter x set default 5, add x int",
		copies: true, only: "mariadb"},
	{name: "added and modified", statements: "alter table t add x int, modify x int default 5", copies: true,
		only: "mariadb"},
	{name: "added again", statements: "alter table t add if not exists n int default 5", only: "mariadb"},
	{name: "through the table's character set", statements: "update t set v = 'ż' where id = 1; set sql_mode = ''; " +
		"alter table t charset latin1; alter table t modify v varchar(20); " +
		"alter table t modify v varchar(20), charset utf8mb4", cause: "column v", copies: true},

	{name: "XA rolled back", statements: "xa start 'a'; delete from t; xa end 'a'; xa prepare 'a'; xa rollback 'a'"},
	{name: "XA elsewhere", statements: "create table u (n int); xa start 'a'; insert into u values (1); xa end 'a'; " +
		"xa prepare 'a'; xa commit 'a'"},
	{name: "XA", statements: "xa start 'a', 'b', 3; delete from t where id = 1; xa end 'a', 'b', 3; " +
		"xa prepare 'a', 'b', 3; xa commit 'a', 'b', 3"},
	{name: "XA in one phase", statements: "xa start 'a'; delete from t where id = 1; xa end 'a'; " +
		"xa commit 'a' one phase"},
	{name: "XA with a statement", statements: "set binlog_format = statement; xa start 'a'; update t set n = 7; " +
		"xa end 'a'; xa prepare 'a'; xa commit 'a'", cause: "binlog_format", copies: true},
	{name: "statement elsewhere", statements: "create table u (n int primary key, crc char(8)); " +
		"set binlog_format = statement; replace into u (n, crc) select count(*), conv(bit_xor(crc32(v)), 10, 16) from t; " +
		"update u set n = 1 where n = 3"},
	{name: "statement with a trigger", statements: "create table u (n int); " +
		"create trigger g after insert on u for each row update t set n = 7; " +
		"set binlog_format = statement; insert into u values (1)", cause: "has triggers", copies: true},
	{name: "statement with a dropped trigger", statements: "create table u (n int); " +
		"create trigger g after insert on u for each row update t set n = 7; " +
		"set binlog_format = statement; insert into u values (1); drop trigger g", cause: "binlog_format", copies: true},
	{name: "statement that reads a view", statements: "create table u (n int); create view w as select 1 n; " +
		"set binlog_format = statement; insert into u select n from w", cause: "may be a view", copies: true},
	{name: "statement through a view", statements: "create view w as select * from t; " +
		"set binlog_format = statement; update w set n = 7", cause: "is a view", copies: true},
	{name: "statement", statements: "set binlog_format = statement; update t set n = 7", cause: "binlog_format",
		copies: true},
	{name: "statement of the system", statements: "set binlog_format = statement; " +
		"delete from mysql.time_zone_name where name = 'none'"},
	{name: "minimal image", statements: "set binlog_row_image = minimal; update t set n = 7", cause: "binlog_row_image",
		copies: true},
	{name: "minimal delete", statements: "set binlog_row_image = minimal; delete from t where id = 1"},
	{name: "minimal metadata", statements: "set global binlog_row_metadata = minimal; update t set n = 7; " +
		"set global binlog_row_metadata = full", cause: "binlog_row_metadata", copies: true},
	{name: "partial JSON", statements: "alter table t add j json; " +
		"update t set j = json_object('a', repeat('x', 99), 'b', 1); " +
		"set binlog_row_value_options = partial_json; update t set j = json_set(j, '$.b', 2), n = 7; " +
		"update t set j = null",
		cause: "binlog_row_value_options", copies: true, only: "mysql"},
	{name: "undecodable rows elsewhere", statements: "create table u (c text compressed); insert into u values ('x')",
		only: "mariadb"},
	{name: "savepoint", statements: "begin; update t set n = 7; savepoint s; delete from t; rollback to s; commit"},
	{name: "logged rollback", statements: "create table u (n int) engine = MyISAM; begin; update t set n = 7; " +
		"savepoint s; delete from t; " +
		"insert into u values (1); rollback to s; commit", cause: "rolled them back", copies: true, only: "mariadb"},
}

// A source follows a migration, unless that needs another plan. A mirror ends up equal to its
// table, and copies it only if it must.
func TestMigrations(t *testing.T) {
	onBothKinds(t, func(t *testing.T, kind *mysqltest.Shared) {
		for _, m := range migrations {
			if m.only != "" && (m.only == "mariadb") != kind.MariaDB {
				continue
			}
			t.Run(m.name, func(t *testing.T) {
				db := kind.Get(t).Database(t)
				db.Exec("create table t (id int primary key, v varchar(20), n int)",
					"insert into t values (1, 'one', 1), (2, 'two', 2), (3, 'three', 3)")
				source, mirror := follow(t, db, mysql.Source{}, "t"), followMirror(t, db)
				source.expect()
				mirror.expect()
				db.Exec(strings.Split(m.statements, "; ")...)
				db.Close() // with its settings
				db.Exec("update t set v = 'later' where id = 3")
				if m.replans {
					source.stops(m.cause, "--resnapshot t")
				} else {
					source.expect()
					log := source.log.String()
					if !strings.Contains(log, m.cause) || strings.Contains(log, "again") != (m.cause != "") {
						t.Errorf("the source has logged %q, want the cause %q", log, m.cause)
					}
				}
				mirror.expect()
				if n := mirror.table("t").truncations; (n > 0) != m.copies || n > 1 || mirror.replans > 0 {
					t.Errorf("the mirror has copied the table %d more times, and asked for %d plans", n, mirror.replans)
				}
			})
		}
	})
}

// The rows of a transaction that was prepared before the job started are neither in the copy nor in
// its part of the log.
func TestXAPreparedBeforeTheStart(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (id int primary key)")
		other := db.Server.Session(t, db.Name)
		other.Exec("xa start 'early'", "insert into t values (1)", "xa end 'early'", "xa prepare 'early'")
		source, mirror := follow(t, db, mysql.Source{}, "t"), followMirror(t, db)
		source.expect()
		mirror.expect()
		other.Exec("xa commit 'early'")
		source.expect()
		mirror.expect()
	})
}

// A table that is restored outside the log is copied again, but not one that the log rebuilds.
func TestCreationTimes(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		statements := map[string]string{
			"a": "optimize table a", "b": "create index j on b (n)", "c": "drop index i on c",
			"d": "alter table d force", "restored": "set sql_log_bin = 0; drop table restored; " +
				"create table restored like a; insert into restored values (2, 2); set sql_log_bin = 1",
		}
		for name := range statements {
			db.Exec("create table "+name+" (id int primary key, n int, index i (n))", "insert into "+name+" values (1, 1)")
		}
		f := followMirror(t, db)
		f.expect()
		db.Exec("do sleep(2)") // MariaDB is not checked in the second after its start
		for _, script := range statements {
			db.Exec(strings.Split(script, "; ")...)
		}
		f.expect()
		f.expect()
		for name := range statements {
			if n := f.table(name).truncations; (n == 1) != (name == "restored") || n > 1 {
				t.Errorf("table %s was copied %d more times", name, n)
			}
		}
	})
}

// A generated column changes with its input, even if the job does not read that. MySQL garbles a name
// that is not ASCII in the expression.
func TestInputOfGeneratedColumn(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (id int primary key, größe int, g int as (größe + 1) stored)",
			"insert into t (id, größe) values (1, 999)")
		f := followMirror(t, db, "größe")
		f.expect()
		db.Exec("set sql_mode = ''", "alter table t modify größe tinyint")
		f.expect()
	})
}

// Whether a timestamp without NULL is nullable depends on the session.
func TestTimestampThatLosesItsNulls(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("set explicit_defaults_for_timestamp = on", "set sql_mode = ''",
			"create table t (id int primary key, ts timestamp not null default current_timestamp)")
		f := followMirror(t, db)
		f.expect()
		db.Exec("alter table t modify ts timestamp", "insert into t values (1, null)",
			"alter table t modify ts timestamp not null")
		must(t, f.catchUp())
		if r := f.tables[0]; r.truncations != 1 {
			t.Errorf("the table was copied %d more times, and has the rows %q", r.truncations, r.lines())
		}
	})
}

// DDL of a table that waits for its copy makes the reader load a catalog that may be ahead of the
// log. If the copy began with that catalog, a lossy ALTER would later seem to change nothing.
func TestCatalogAheadOfTheLog(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table backlog (id int primary key)")
		f := followMirror(t, db)
		f.expect()
		db.Exec("insert into backlog select i from "+series(100),
			"create table t (id int primary key, v varchar(20))")

		// After the first row, the reader has looked up the end of the log. Backpressure keeps it
		// from reaching the CREATE TABLE.
		f.maxRows = 1
		must(t, f.readUntil("a row", func() bool { return f.count() > 0 }))
		db.Exec("insert into t values (1, 'long')", "set sql_mode = ''", "alter table t modify v varchar(1)")
		must(t, f.readUntil("the copy", f.isIdle))
		f.expect()
	})
}

// If an event can be decoded only in part, no source of its table may take that part for all rows.
func TestPartlyDecodedEvent(t *testing.T) {
	db := mariaDB.Get(t).Database(t)
	db.Exec("create table t (id int primary key)")
	f := follow(t, db, mysql.Source{}, "t", "t")
	name := connectors.TableName{Schema: db.Name, Table: "t"}
	for _, r := range f.tables {
		r.Source = mysql.Database{URL: db.URL}.Mirrored(connectors.MirroredTable{Name: name, Queried: true})
	}
	f.expect()
	// The library cannot decode a compressed value, but it can decode a null.
	db.Exec("alter table t add c text compressed", "insert into t values (1, null), (2, 'x')", "alter table t drop c")
	f.expect()
	for i, r := range f.tables {
		if r.truncations != 1 {
			t.Errorf("source %d has copied the table %d more times, want 1", i, r.truncations)
		}
	}
}

// A running reader delivers the changes that precede the DDL, and asks for a plan only if the
// listing has changed.
func TestReplan(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (id int primary key, secret text)", "create table old (id int) engine = MyISAM")
		f := followMirror(t, db, "secret")
		must(t, f.readUntil("the copy", f.isIdle))
		db.Exec("create index i on t (id)", "alter table t modify secret int", "insert into t values (1, 1)")
		must(t, f.readUntil("a row", func() bool { return f.count() == 1 }))
		if f.replans > 0 || !strings.Contains(f.aside["old"], "InnoDB") {
			t.Errorf("there were %d plans, and the problems are %q", f.replans, f.aside)
		}
		db.Exec("insert into t values (2, 2)", "alter table t add x int", "insert into t values (3, 3, 3)")
		must(t, f.readUntil("the new column", func() bool { return f.count() == 3 }))
		f.expect()
		if r := f.tables[0]; f.replans != 1 || r.truncations > 0 || strings.Contains(string(r.Position), "secret") {
			t.Errorf("there were %d plans and %d truncations, and the position is %s", f.replans, r.truncations,
				r.Position)
		}
	})
}

// A table that serves a query is copied again, unless it has lost a column of the query.
func TestQueried(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (id int primary key, v int, other int)", "insert into t values (1, 1, 1)")
		f := follow(t, db, mysql.Source{}, "t")
		r := f.tables[0]
		name := connectors.TableName{Schema: db.Name, Table: "t"}
		r.Source = mysql.Database{URL: db.URL}.Mirrored(connectors.MirroredTable{Name: name, Queried: true})
		r.Described, r.Schema = r.Schema, arrow.NewSchema(r.Schema.Fields()[:2], nil)
		f.expect()
		db.Exec("alter table t drop other, add more int default 3", "insert into t values (2, 2, 2)")
		f.expect()
		db.Exec("create table u like t", "rename table t to old, u to t", "insert into t values (3, 3, 3)")
		f.expect()
		if f.replans > 0 || r.truncations != 1 {
			t.Errorf("there were %d plans and %d truncations", f.replans, r.truncations)
		}
		db.Exec("alter table t drop v")
		f.stops(`column "v"`, "has been dropped")
	})
}

// Random DDL and writes happen while a mirror runs, copies and is down.
func TestRandomMigrations(t *testing.T) {
	onBothKinds(t, func(t *testing.T, kind *mysqltest.Shared) {
		for seed := *firstSeed; seed < *firstSeed+seedCount(); seed++ {
			t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
				db, random := kind.Get(t).Database(t), rand.New(rand.NewPCG(seed, 0))
				db.Exec("create table steady (id int primary key)",
					"create table t0 (id int primary key, a int, b varchar(9))",
					"create table t1 like t0", "set sql_mode = ''")
				f := followMirror(t, db)
				f.maxRows = 1 + random.IntN(20)
				for step := range 150 {
					for _, statement := range randomStatements(random) {
						_, err := db.Try(statement) // many do not fit the table
						t.Logf("%s: %v", statement, err)
					}
					switch n := random.IntN(10); {
					case step%30 == 29:
						f.expect()
					case n == 0:
						f.stop()
					case n < 6:
						reads := 0
						must(t, f.readUntil("some chunks", func() bool {
							reads++
							return reads > 2*n
						}))
					}
				}
				if r := f.table("steady"); r.truncations > 0 || slices.ContainsFunc(f.tables,
					func(r *replica) bool { return r.bad != nil }) {
					t.Errorf("an unchanged table was copied %d more times, or there are bad records", r.truncations)
				}
			})
		}
	})
}

func randomStatements(random *rand.Rand) []string {
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	table, column := pick("t0", "t1"), func() string { return pick("a", "b", "c") }
	sqlType := pick("int", "bigint", "tinyint", "int unsigned", "varchar(1)", "varchar(9)", "text", "decimal(9, 1)",
		"varchar(9) character set latin1") + pick("", "", "", " not null", " default 5")
	id, value := random.IntN(60), random.IntN(1000)
	if random.IntN(4) > 0 {
		return []string{"begin", pick(
			fmt.Sprintf("replace into %s (id, %s) select i + %d, i + %d from %s", table, column(), id, value,
				series(10)),
			fmt.Sprintf("replace into %s (id) values (%d)", table, id),
			fmt.Sprintf("update %s set %s = %d where id %% 3 = %d", table, column(), value, id%3),
			fmt.Sprintf("update %s set id = %d where id > %d order by id limit 1", table, value%60, id),
			fmt.Sprintf("delete from %s where id between %d and %d", table, id, id+5),
		), fmt.Sprintf("replace into steady values (%d)", id), "commit"}
	}
	alter := "alter table " + table + " "
	return strings.Split(pick(
		alter+"add "+column()+" "+sqlType+pick("", " first"),
		alter+"add "+column()+" int",
		alter+"drop "+column(),
		alter+"modify "+column()+" "+sqlType,
		alter+"rename column "+column()+" to "+column(),
		alter+"drop a, add a "+sqlType,
		alter+"add c int, "+pick("alter c set default 5", "modify c "+sqlType, "modify b "+sqlType, "change c a int"),
		alter+pick("", "modify b varchar(9), ")+"charset "+pick("latin1", "utf8mb4"),
		alter+pick("add index (id)", "force", "drop primary key", "add primary key (id)", "add primary key (id)"),
		"truncate "+table,
		"rename table t0 to swap, t1 to t0, swap to t1",
		"drop table "+table+"; create table "+table+" (id int primary key, c "+sqlType+")",
		"create table ghost like "+table+"; insert into ghost select * from "+table+" where id % 2 = 0; rename table "+
			table+" to old, ghost to "+table+"; drop table old",
	), "; ")
}

// A table that is locked during its copy holds up neither the copies nor the changes of others.
func TestLockedTable(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table a (id int primary key)", "insert into a values (1)",
			"create table b (id int primary key)", "insert into b values (1)")
		f := followMirror(t, db)
		other := db.Server.Database(t)
		other.Exec("lock tables " + db.Name + ".a write")
		defer other.Exec("unlock tables")
		must(t, f.readUntil("the copy of b", func() bool { return len(f.table("b").rows) == 1 }))
		db.Exec("insert into b values (2)")
		must(t, f.readUntil("the change of b", func() bool { return len(f.table("b").rows) == 2 }))
		other.Exec("unlock tables")
		f.expect()
	})
}

// A table whose tablespace is discarded has no rows, and does not stop the others.
func TestDiscardedTablespace(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table a (id int primary key)", "insert into a values (1)", "create table b like a")
		f := followMirror(t, db)
		f.expect()
		db.Exec("alter table a discard tablespace", "insert into b values (1)")
		must(t, f.catchUp())
		if a, b := f.table("a"), f.table("b"); len(a.rows) != 0 || len(a.bad) != 0 || len(b.rows) != 1 {
			t.Errorf("the tables have the rows %v and %v, and the bad records %v", a.rows, b.rows, a.bad)
		}
	})
}
