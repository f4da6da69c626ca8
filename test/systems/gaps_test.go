package systems

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/mysqltest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// checkGapInLog runs a view of the events in the table t, and again after lose has made a gap in
// the log. No snapshot can replace the lost events, so readers of the view must be warned.
func checkGapInLog(t *testing.T, options string, lose func()) {
	script := fmt.Sprintf(`create table t with (%s, table = 't', inserts_only = true);
		create materialized view v as select count(*) from t`, options)
	bucket := mem.New()
	warningsAfter := func(resnapshot ...string) (warnings string) {
		o := run.Options{Store: bucket, UntilIdle: true, Resnapshot: resnapshot}
		if _, err := run.Run(t.Context(), sqljob.Parse("j.sql", script, nil, all.Connectors()...), o); err != nil {
			t.Fatal(err)
		}
		db := session.Open(session.Options{Bucket: bucket})
		defer db.Close()
		sess := db.Session()
		sess.Warn = func(message string) { warnings += message }
		if err := sess.Run(t.Context(), "query", "table j.v", session.CSV(io.Discard)); err != nil {
			t.Fatal(err)
		}
		return warnings
	}
	if got := warningsAfter(); got != "" {
		t.Errorf("before the gap, got the warning %q", got)
	}
	lose()
	if got := warningsAfter("t"); !strings.Contains(got, "omits 1 part of its input") {
		t.Errorf("after the gap, got the warning %q", got)
	}
}

func TestReadersLearnOfALostSlot(t *testing.T) {
	db := servertest.StartPostgres(t).Database(t)
	db.Exec("create table t (id int primary key); insert into t values (1)")
	checkGapInLog(t, fmt.Sprintf("connector = 'postgres', url = '%s', create = true", db.URL), func() {
		db.Exec("insert into t values (2)")
		tier.Wait(t, "the slot is dropped", func() bool {
			return len(db.Rows("select pg_drop_replication_slot(slot_name) from pg_replication_slots where not active")) > 0
		})
	})
}

func TestReadersLearnOfAPurgedBinlog(t *testing.T) {
	var server mysqltest.Shared
	t.Cleanup(server.Stop)
	db := server.Get(t).Database(t)
	db.Exec("create table t (id int primary key)", "insert into t values (1)")
	checkGapInLog(t, fmt.Sprintf("connector = 'mysql', url = '%s'", db.URL), func() {
		db.Exec("insert into t values (2)", "flush binary logs")
		tier.Wait(t, "the log is purged", func() bool {
			db.Exec("purge binary logs before now() + interval 1 day")
			return len(db.Rows("show binary logs")) == 1
		})
	})
}
