package mysql_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/mysql"
)

// compress makes a session compress its events, until the test ends.
func compress(t *testing.T, db *session) {
	if !db.Server.MariaDB {
		db.Exec("set binlog_transaction_compression = 1")
		return
	}
	db.Exec("set global log_bin_compress = 1")
	t.Cleanup(func() { db.Exec("set global log_bin_compress = 0") })
}

func allocatedBy(run func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	run()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// The sieve must find the large value, and the values after it, among all types.
func TestLargeUnreadValuesAreSkipped(t *testing.T) {
	const size = 15_000_000
	types := [][2]string{{"tinyint", "1"}, {"smallint", "2"}, {"mediumint", "3"}, {"bigint", "4"}, {"float", "1"},
		{"double", "2"}, {"decimal(30, 7)", "1.5"}, {"decimal(18, 9)", "2"}, {"decimal(8, 3)", "2"}, {"bit(9)", "3"},
		{"year", "2020"}, {"date", "'2020-01-02'"}, {"time(3)", "'1:2:3'"}, {"datetime(6)", "'2020-01-02'"},
		{"timestamp(1) null", "'2020-01-02'"}, {"char(5)", "'a'"}, {"char(200) charset utf8mb4", "'b'"},
		{"varchar(9)", "'c'"}, {"varchar(300)", "'d'"}, {"enum('a', 'b')", "'b'"}, {"set('a', 'b')", "'b'"},
		{"tinytext", "'e'"}, {"blob", "null"}, {"json", "'[1]'"}, {"point", "point(1, 2)"}}
	var columns, values []string
	for i, c := range types {
		columns, values = append(columns, fmt.Sprint("c", i, " ", c[0])), append(values, c[1])
	}
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t ("+strings.Join(columns, ", ")+", v longblob, id int primary key, n text)",
			"create table other like t")
		f := follow(t, db, mysql.Source{}, "t")
		r := f.tables[0]
		r.Schema = arrow.NewSchema(r.Schema.Fields()[len(types)+1:], nil)
		f.expect()
		for id := range 2 {
			db.Exec(fmt.Sprintf("insert into t values (%s, repeat('x', %d), %d, 'new')", strings.Join(values, ", "), size, id),
				"insert into other select * from t", "delete from other", "update t set n = 'changed'",
				"delete from t where id = 0")
			// Each of the five events has a head of 1 MiB, and a decompressor has a window.
			if bytes := allocatedBy(f.expect); bytes > 2*size || r.truncations > 0 {
				t.Errorf("round %d has allocated %d bytes, and %d copies", id, bytes, r.truncations)
			}
			compress(t, db)
		}
	})
}

func TestValueBeyondTheRowLimit(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		const large = "repeat('x', 5 << 20)"
		db.Exec("create table t (id int primary key, v longtext, j json, p point)",
			"insert into t values (1, "+large+", null, null), (2, 'small', '[]', point(1, 2)), (3, null, null, null)")
		f := follow(t, db, mysql.Source{}, "t")
		f.rowLimit = connectors.LeastRowLimit
		r := f.tables[0]
		must(t, f.catchUp())
		db.Exec("insert into t values (4, " + large + ", null, null), (5, 'after', null, null)")
		must(t, f.catchUp())
		if len(r.bad) != 2 || len(r.rows) != 3 {
			t.Fatalf("%d bad records and %d rows, want 2 and 3", len(r.bad), len(r.rows))
		}
		for _, bad := range r.bad { // from the copy, and from the log
			if !strings.Contains(bad.Reason, `column "v" of table `) || !strings.Contains(bad.Reason, ".t takes 5.0 MiB") {
				t.Errorf("the reason is %q", bad.Reason)
			}
		}
		r.Schema = arrow.NewSchema(r.Schema.Fields()[:2], nil) // The server formats the others differently.
		f.rowLimit *= 4
		f.resnapshot()
		f.expect()
	})
}

func TestLargeValueWithoutAKey(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (v longtext)")
		f := follow(t, db, mysql.Source{}, "t")
		f.rowLimit = connectors.LeastRowLimit
		f.expect()
		db.Exec("insert into t values (repeat('x', 5 << 20))")
		f.stops(`source "t"`, `column "v"`, "5.0 MiB", "shorten the value")
		db.Exec("update t set v = 'short'")
		f.expect()
	})
}

func TestStatementBeyondTheRowLimit(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (id int primary key)")
		f := follow(t, db, mysql.Source{}, "t")
		f.rowLimit = connectors.LeastRowLimit
		f.expect()
		for id := range 2 {
			db.Exec("truncate /*"+strings.Repeat(" ", 5<<20)+"*/ t", fmt.Sprintf("insert into t values (%d)", id))
			f.log.Reset()
			f.expect()
			if !strings.Contains(f.log.String(), "takes 5.0 MiB") {
				t.Errorf("round %d has not discarded the statement", id)
			}
			compress(t, db)
		}
	})
}

// An error would stop the other tables of a mirror, whereas a bad record sets only its table aside.
func TestLargeValueWithoutAKeyInAMirror(t *testing.T) {
	db := mySQL.Get(t).Database(t)
	db.Exec("create table t (v longtext)", "insert into t values (repeat('x', 5 << 20))")
	f := followMirror(t, db)
	f.rowLimit = connectors.LeastRowLimit
	must(t, f.catchUp())
	if bad := f.table("t").bad; len(bad) != 1 {
		t.Errorf("%d bad records, want 1", len(bad))
	}
}
