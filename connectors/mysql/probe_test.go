package mysql_test

import (
	"fmt"
	"testing"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/connectors/mysql"
)

func TestProbing(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (k bigint primary key, v bigint)")
		conntest.Probing(t, mysql.Source{URL: db.URL, Table: "t"}, func(rows ...conntest.Row) {
			for _, r := range rows {
				db.Exec(fmt.Sprintf("insert into t values (%d, %d)", r.K, r.V))
			}
		})
	})
}

func TestProbeDoesNotWaitForALockedTable(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table a (id int primary key)", "create table b like a", "insert into b values (1)")
		f := follow(t, db, mysql.Source{}, "a")
		f.expect()
		f.add(mysql.Source{}, "b")
		other := db.Server.Session(t, db.Name)
		other.Exec("lock tables b write")
		f.start()
		prober := f.reader.(connectors.EndProber)
		for n := 1; n <= 3; n++ {
			db.Exec(fmt.Sprintf("insert into a values (%d)", n))
			prober.ProbeEnd()
			must(t, f.readUntil("the end of the probe", prober.ReachedEnd))
			if len(f.tables[0].rows) != n || f.reader.InTransaction() || !f.tables[1].isCopying() {
				t.Fatalf("at probe %d, a has %q, and b is at %s", n, f.tables[0].lines(), f.tables[1].Position)
			}
		}
		other.Exec("unlock tables")
		f.expect()
	})
}
