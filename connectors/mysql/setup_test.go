package mysql_test

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/mysql"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/internal/testutil/ambush"
	"github.com/sabot-stream/sabot/internal/testutil/awstest"
	"github.com/sabot-stream/sabot/internal/testutil/mysqltest"
)

// findings collects the problems and notes that the check command would print.
type findings struct{ problems, notes string }

func (f *findings) Problem(err error) { f.problems += err.Error() + "\n" }
func (f *findings) Note(note string)  { f.notes += note + "\n" }

func check(t *testing.T, source mysql.Source, known *connectors.Known) *findings {
	f := &findings{}
	if _, _, err := source.Describe(dryrun.With(t.Context(), f), connectors.DescribeRequest{Known: known}); err != nil {
		f.Problem(err)
	}
	return f
}

// asUser creates a user without privileges, and returns its URL for the database.
func asUser(db *session) (account, url string) {
	account = "'" + db.Name + "'@'127.0.0.1'"
	db.Exec("create user " + account + " identified by 'p@ss/word'")
	return account, "mysql://" + db.Name + ":p%40ss%2Fword@" + db.Server.Addr + "/" + db.Name
}

func TestCheckWarnsAboutSuperuser(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (id int primary key)")
		_, plain := asUser(db)
		for url, want := range map[string]bool{db.URL: true, plain: false} {
			if found := check(t, mysql.Source{URL: url, Table: "t"}, nil); strings.Contains(found.notes, "superuser") != want {
				t.Errorf("the check of %s finds %v", url, found)
			}
		}
	})
}

// A preview or a single query may read a view, unless that would lend our privileges to its author.
func TestViewOfInvokerIsRefused(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		for _, security := range []string{"definer", "invoker"} {
			db.Exec("create sql security " + security + " view of_" + security + " as select 1 as n")
			source, ctx := mysql.Source{URL: db.URL, Table: "of_" + security}, dryrun.With(t.Context(), nil)
			schema, splits, err := source.Describe(ctx, connectors.DescribeRequest{})
			must(t, err)
			r, err := source.Open(ctx, connectors.OpenRequest{Schema: schema, Split: splits[0]})
			if err == nil {
				must(t, r.Close())
			}
			if (err == nil) != (security == "definer") || (err != nil && !strings.Contains(err.Error(), "DEFINER")) {
				t.Errorf("a view of the %s gives the error %v", security, err)
			}
		}
	})
}

// The owner acts after the job has read the catalog, while a proxy holds back one of its next queries.
func TestOwnerCannotSwapInAView(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (id int primary key)", "insert into t values (1), (2), (3), (4)", "create view v as select 1 as id",
			"create function alarm() returns int deterministic sql security invoker "+
				"begin signal sqlstate '45000' set message_text = 'ALARM RAISED'; return 1; end")
		plan := db.Rows("explain select id from t use index for group by () where id > 3 order by id limit 1")
		if text := fmt.Sprint(plan); !strings.Contains(text, "range") || strings.Contains(strings.ToLower(text), "sort") {
			t.Errorf("with the hint that refuses views, the plan of a copy is %s", text)
		}
		const evil = "sql security invoker view %s as select alarm() as id"
		db.Exec("create "+fmt.Sprintf(evil, "evil"), "create view w as select 1 as id")
		for _, c := range []struct{ table, query, attack, want string }{
			{"t", "select 1 from", "rename table t to old, evil to t", "ERROR"},
			{"v", "select missing", "alter " + fmt.Sprintf(evil, "v"), "SQL SECURITY DEFINER"},
			{"w", "select `id` from", "alter " + fmt.Sprintf(evil, "w"), connectors.ErrGaveWay.Error()},
		} {
			var attacked error
			done := make(chan struct{})
			proxy := ambush.New(t, db.URL+"?ssl-mode=disabled", c.query, func() {
				_, attacked = db.Try(c.attack)
				close(done)
			})
			r, err := tryDirect(t, mysql.Source{URL: proxy.URL, Table: c.table}, connectors.OpenRequest{})
			if err == nil {
				_, err = r.rest()
				must(t, r.Close())
			}
			<-done
			if attacked != nil || proxy.Saw("ALARM RAISED") || !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("%s: the attack returns %v, and the query %v", c.table, attacked, err)
			}
		}
	})
}

// The statements that the check prints are all that a job needs.
func TestCheckPrintsWhatIsMissing(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (id int primary key)", "insert into t values (1)",
			"set global binlog_row_metadata = minimal",
			"set global binlog_row_image = minimal", "set global binlog_format = mixed",
			"set global binlog_expire_logs_seconds = 7200")
		if !db.Server.MariaDB {
			db.Exec("set global gtid_mode = on_permissive", "set global gtid_mode = off_permissive",
				"set global gtid_mode = off",
				"set global binlog_row_value_options = partial_json")
			defer db.Exec("reset persist")
		}
		_, db.URL = asUser(db)
		source := mysql.Source{URL: db.URL, Table: "t"}
		_, err := mysql.Database{URL: db.URL}.Tables(t.Context(), connectors.TablesRequest{Matches: all, First: true})
		if sabot.KindOf(err) != sabot.Invalid || !strings.Contains(err.Error(), "binlog_row_metadata") {
			t.Errorf("the first listing returns %v", err)
		}
		found := check(t, source, nil)
		db.Exec(regexp.MustCompile(`(?m)(grant|^set) .*$`).FindAllString(found.problems, -1)...)
		if again := check(t, source, nil); again.problems != "" || !strings.Contains(again.notes, "2 hours") {
			t.Fatalf("the check has found %v, and then %v", found, again)
		}
		f := follow(t, db, source, "t")
		f.expect()
		db.Close()
		db.Exec("insert into t values (2)")
		f.expect()

		db.Exec("insert into t values (3)")
		purge(t, db)
		known := &connectors.Known{Splits: []connectors.Split{{Position: f.tables[0].Position}}}
		if found := check(t, source, known); !strings.Contains(found.problems, "--resnapshot") {
			t.Errorf("after a purge, the check finds %v", found)
		}
	})
}

func TestRefusedTables(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		account, url := asUser(db)
		problems := map[string]string{
			"myisam": "engine = InnoDB", "hidden": "grant select", "child_of_hidden": "cascade to it",
		}
		db.Exec("create table parent (id int primary key)", "create view v as select 1",
			"create table child (id int primary key, foreign key (id) references parent (id) on delete cascade)",
			"create table myisam (id int primary key) engine = MyISAM",
			"create table hidden (id int primary key)", "create table _hidden_gho like hidden",
			"create table child_of_hidden (id int, foreign key (id) references hidden (id) on delete cascade)")
		db.Exec("create table partial (id int primary key, secret text)", "create table whole like partial")
		problems["_hidden_gho"], problems["partial"] = "gh-ost", "grant select"
		if db.Server.MariaDB {
			db.Exec("create table versioned (id int primary key) with system versioning",
				"create table packed (id int primary key, v text compressed)", "set global mysql56_temporal_format = 0",
				"create table old_time (id int primary key, v time(3))", "set global mysql56_temporal_format = 1")
			problems["versioned"], problems["packed"], problems["old_time"] = "SYSTEM VERSIONED", "compressed", "5.3"
		}
		for _, table := range db.Rows("show tables") {
			privilege := cmp.Or(map[string]string{
				"hidden": "insert", "partial": "select (id)", "whole": "select (id, secret)",
			}[table], "select")
			db.Exec(fmt.Sprintf("grant %s on %s to %s", privilege, table, account))
		}
		list := func(d mysql.Database) map[string]connectors.ListedTable {
			tables := map[string]connectors.ListedTable{}
			listed, err := d.Tables(t.Context(), connectors.TablesRequest{Matches: all})
			must(t, err)
			for _, l := range listed {
				tables[l.Name.Table] = l
			}
			return tables
		}
		tables := list(mysql.Database{URL: url})
		for name, l := range tables {
			if want := problems[name]; !strings.Contains(l.Problem, want) || (want == "" && l.Problem != "") {
				t.Errorf("table %s has the problem %q, want %q", name, l.Problem, want)
			}
		}
		if len(tables) != len(problems)+3 {
			t.Errorf("the tables are %v", tables)
		}
		problems["v"], problems["missing"] = "is a view", "does not exist"
		for _, name := range []string{"hidden", "partial", "_hidden_gho", "child_of_hidden"} { // root can capture them as sources
			delete(problems, name)
		}
		for name, want := range problems {
			_, _, err := mysql.Source{URL: db.URL, Table: name}.Describe(t.Context(), connectors.DescribeRequest{})
			if sabot.KindOf(err) != sabot.Invalid || !strings.Contains(err.Error(), want) {
				t.Errorf("table %s has the error %v, want %q", name, err, want)
			}
		}
		for _, name := range []string{"child_of_hidden", "hidden", "partial", "old_time"} {
			if name == "old_time" && !db.Server.MariaDB {
				continue
			}
			_, statement, _ := strings.Cut(tables[name].Problem, "run ")
			db.Exec(statement)
			if after, ok := list(mysql.Database{URL: url})[name]; !ok || after.Problem != "" {
				t.Errorf("after %s, the table is %v", statement, after)
			}
		}
		// MariaDB hides the actions of foreign keys in its catalog from such a user.
		db.Exec("insert into parent values (1)", "insert into child values (1)",
			"grant replication slave, replication client on *.* to "+account)
		limited := *db
		limited.URL = url
		f := follow(t, &limited, mysql.Source{}, "child")
		f.expect()
		db.Exec("delete from parent")
		f.expect()
	})
}

func TestConnections(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table `a.b` (id int primary key)")
		account, url := asUser(db)
		db.Exec("grant all on *.* to " + account)
		file := filepath.Join(t.TempDir(), "password")
		must(t, os.WriteFile(file, []byte("p@ss/word\n"), 0o600))
		wrong := strings.Replace(url, "word@", "wrong@", 1)
		type outcome struct {
			source mysql.Source
			err    string
			kind   sabot.Kind
		}
		cases := []outcome{
			{source: mysql.Source{URL: url + "?ssl-mode=DISABLED"}},
			{source: mysql.Source{URL: wrong, PasswordFile: file}},
			{source: mysql.Source{URL: "mysql://root@/" + db.Name + "?socket=" + db.Rows("select @@socket")[0]}},
			{mysql.Source{URL: wrong}, "Access denied", sabot.Invalid},
			{mysql.Source{URL: url + "?sslmode=require"}, "ssl-mode", sabot.Invalid},
			{mysql.Source{URL: "mysql://u:1?word@host/db"}, "percent-encoding", sabot.Invalid},
			{mysql.Source{URL: "mysql://u:p@ss/word@host/db"}, "percent-encoding", sabot.Invalid},
			{mysql.Source{URL: url, RDSIAM: true, PasswordFile: file}, "password_file", sabot.Invalid},
		}
		if db.Server.MariaDB { // which has no certificate
			cases = append(cases, outcome{mysql.Source{URL: url + "?ssl-mode=required"}, "TLS", sabot.Invalid})
		} else {
			awstest.Configure(t, "[default]\n"+awstest.Keys, "AWS_REGION=us-east-1")
			ca := "&ssl-ca=" + filepath.Join(db.Rows("select @@datadir")[0], "ca.pem")
			cases = append(cases, outcome{source: mysql.Source{URL: url + "?ssl-mode=verify_ca" + ca}},
				outcome{mysql.Source{URL: url + "?ssl-mode=verify_ca"}, "certificate", sabot.Invalid},
				outcome{mysql.Source{URL: url + "?ssl-mode=verify_identity" + ca}, "certificate", sabot.Invalid},
				outcome{mysql.Source{URL: url, RDSIAM: true}, "rds-db:connect", sabot.Invalid})
		}
		for _, c := range cases {
			c.source.Table = "`a.b`"
			_, _, err := c.source.Describe(t.Context(), connectors.DescribeRequest{})
			text := fmt.Sprintf("%v %v %#[2]v", err, c.source)
			isRight := err == nil
			if c.err != "" {
				isRight = sabot.KindOf(err) == c.kind && strings.Contains(text, c.err)
			}
			if !isRight || strings.Contains(text, "ss/w") || strings.Contains(text, "%2F") {
				t.Errorf("%s: %s; want %q and no password", c.source.URL, text, c.err)
			}
		}
		_, _, err := mysql.Source{URL: "mysql://u@127.0.0.1:1/db", Table: "t"}.Describe(t.Context(),
			connectors.DescribeRequest{})
		if !connectors.IsTransient(err) {
			t.Errorf("the error of an unreachable server is not transient: %v", err)
		}
	})
}

// The server filters DDL by the database of the session.
func TestBinlogFilters(t *testing.T) {
	onBothKinds(t, func(t *testing.T, kind *mysqltest.Shared) {
		db := kind.Start(t, "--binlog-ignore-db=other").Database(t)
		db.Exec("create table t (id int primary key)", "insert into t values (1)")
		_, _, err := mysql.Source{URL: db.URL, Table: "t"}.Describe(t.Context(), connectors.DescribeRequest{})
		if sabot.KindOf(err) != sabot.Invalid || !strings.Contains(err.Error(), "binlog_filters = 'ignore'") {
			t.Errorf("the error is %v", err)
		}
		f := follow(t, db, mysql.Source{IgnoreBinlogFilters: true}, "t")
		f.expect()
		db.Exec("truncate t", "insert into t values (2)")
		f.expect()
	})
}

// The server has no real replica, so a commit must wait in vain for an acknowledgment.
func TestJobIsNeverASemisynchronousReplica(t *testing.T) {
	t.Parallel()
	onBothKinds(t, func(t *testing.T, kind *mysqltest.Shared) {
		db := kind.Start(t).Database(t)
		db.Exec("create table a (id int primary key)")
		prefix := "rpl_semi_sync_master_"
		if !db.Server.MariaDB {
			prefix = "rpl_semi_sync_source_"
			db.Exec("install plugin rpl_semi_sync_source soname 'semisync_source.so'")
		}
		status := func(name string) string {
			return db.Rows("show global status like '" + prefix + name + "'")[0][len(prefix+name)+1:]
		}
		db.Exec("set global "+prefix+"timeout = 1000", "set global "+prefix+"enabled = 1")
		f := follow(t, db, mysql.Source{}, "a")
		f.expect()
		db.Exec("insert into a values (1)")
		f.expect()
		if clients, acknowledged := status("clients"), status("yes_tx"); clients != "0" || acknowledged != "0" {
			t.Errorf("the server counts %s replicas, which have acknowledged %s commits", clients, acknowledged)
		}
		if status("no_tx") == "0" {
			t.Error("the commit has not asked for an acknowledgment")
		}
	})
}
