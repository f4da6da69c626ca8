package postgres_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/connectors/postgres"
)

func TestProbing(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name               string
		isAsync, isBlocked bool // another transaction stays open
		mayNotEmit         bool
	}{
		{name: "synchronous commits"},
		{name: "asynchronous commits", isAsync: true},
		{name: "open transaction", isBlocked: true},
		{name: "asynchronous commits and an open transaction", isAsync: true, isBlocked: true},
		{name: "no right to write messages", isAsync: true, isBlocked: true, mayNotEmit: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			db := postgres.Server(t).Database(t)
			t.Cleanup(db.DropSlots)
			db.Exec("create table t (k bigint primary key, v bigint)", "create table other (k bigint)")
			source := postgres.Source{URL: db.URL, Table: "t", Create: true}
			if c.mayNotEmit {
				role := "prober_" + db.Name
				db.Exec("create role "+role+" login replication", "alter table t owner to "+role,
					"grant create on database "+db.Name+" to "+role,
					`do $$ declare f regprocedure; begin
						for f in select oid from pg_proc where proname = 'pg_logical_emit_message' loop
							execute format('revoke execute on function %s from public', f);
						end loop; end $$`)
				source.URL = strings.Replace(db.URL, "//postgres@", "//"+role+"@", 1)
			}
			if c.isAsync {
				db.Exec("set synchronous_commit = off")
			}
			other := db.For(t)
			conntest.Probing(t, source, func(rows ...conntest.Row) {
				for _, r := range rows {
					db.Exec(fmt.Sprintf("insert into t values (%d, %d)", r.K, r.V))
				}
				if c.isBlocked { // only now, because a new slot waits for open transactions
					other.Exec("begin", "insert into other values (1)")
				}
			})
		})
	}
}
