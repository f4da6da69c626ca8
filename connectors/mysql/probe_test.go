package mysql_test

import (
	"fmt"
	"sync/atomic"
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

// The log advances while the engine clears a table, and while it has no room for the copy.
func TestCopyWaitsForTheEngine(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table a (id int primary key)", "create table b like a", "insert into b values (1)")
		f := follow(t, db, mysql.Source{}, "a", "b")
		f.expect()
		var isCleared, hasRoom atomic.Bool
		a, b := f.tables[0], f.tables[1]
		b.Clear, b.PaceCopy = isCleared.Load, func(int) bool { return !hasRoom.Load() }
		b.Position = b.Source.Resnapshot(b.Position)
		f.start()
		expectRows := func(ofB int) {
			t.Helper()
			prober := f.reader.(connectors.EndProber)
			for range 3 {
				db.Exec(fmt.Sprintf("insert into a values (%d)", len(a.rows)))
				prober.ProbeEnd()
				must(t, f.readUntil("the end of the probe", prober.ReachedEnd))
			}
			if f.difference(a) != "" || len(b.rows) != ofB || !b.isCopying() {
				t.Fatalf("a has %q, and b has %q at %s", a.lines(), b.lines(), b.Position)
			}
		}
		expectRows(1)
		isCleared.Store(true)
		expectRows(0)
		hasRoom.Store(true)
		must(t, f.readUntil("the end of the copy", f.isIdle))
		f.expect()
	})
}
