package postgres_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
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

func TestIdleReaderSkipsTheCatalog(t *testing.T) {
	t.Parallel()
	server := servertest.StartPostgres(t) // Other tests would move the log of a shared one.
	db := server.Database(t)
	db.Exec("create table t (k bigint primary key)", "alter database "+db.Name+" set log_statement = 'all'")
	source := postgres.Source{URL: db.URL, Table: "t", Create: true}
	env := connectors.Env{Job: "idle", Log: slog.New(slog.DiscardHandler), Now: time.Now}
	schema, splits, err := source.Describe(t.Context(), connectors.DescribeRequest{Env: env})
	if err != nil {
		t.Fatal(err)
	}
	r, err := source.Open(t.Context(),
		connectors.OpenRequest{Env: env, Schema: schema, Described: schema, Split: splits[0], MaxRows: 100})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	r.(connectors.Notifier).Notify(func() {})
	probe := func() (statements int, err error) {
		before := strings.Count(server.Log(), "LOG: ")
		r.(connectors.EndProber).ProbeEnd()
		tier.Wait(t, "the end of a probe", func() bool {
			_, err = r.Read(t.Context())
			return err != nil || r.(connectors.EndProber).ReachedEnd()
		})
		return strings.Count(server.Log(), "LOG: ") - before, err
	}
	// The server's background work, or a periodic verification, may affect any single probe.
	tier.Wait(t, "a probe that only asks for the end of the log", func() bool {
		statements, err := probe()
		if err != nil {
			t.Fatal(err)
		}
		return statements == 1
	})
	count := func(phrase string) int { return strings.Count(server.Log(), phrase) }
	const ofEnd, ofCatalog = "::bigint, txid_current_snapshot()", "with recursive wanted"
	ends, catalogs := count(ofEnd), count(ofCatalog)
	tier.Wait(t, "a periodic verification that only asks for the end of the log", func() bool {
		if _, err := r.Read(t.Context()); err != nil {
			t.Fatal(err)
		}
		if now := count(ofCatalog); now != catalogs {
			ends, catalogs = count(ofEnd), now
		}
		return count(ofEnd) > ends+1 // The next one proves that it has ended.
	})
	db.Exec("drop table t")
	if _, err := probe(); err == nil {
		t.Error("a probe has missed that the table is gone")
	}
}
