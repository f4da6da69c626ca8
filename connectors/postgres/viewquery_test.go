package postgres

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/rowhash"
)

// It cannot be parallel, because its open transaction delays the snapshots of all databases.
func TestViewQueryIsConfined(t *testing.T) {
	h := newHostile(t, server.Get(t))
	h.asOwner(`create table t (id int primary key) partition by list (id); create table secret (id int);
		create table part partition of t default with (autovacuum_enabled = false);
		insert into t select generate_series(1, 6000)`)
	source := Source{URL: h.as("reader", "grant all on t, secret to USER"), Table: "public.t"}
	expect := func(sql, want string, functions ...connectors.Definition) {
		t.Helper()
		tables := []rowhash.QueriedTable{{Source: source, Columns: []string{"id"}}}
		opened, err := source.OpenQuerier(t.Context(), connectors.Env{Job: "job"}, tables)
		if err != nil {
			t.Fatal(err)
		}
		defer opened.Close()
		q := opened.(*viewQuerier)
		results, err := q.db.PgConn().Exec(t.Context(), "begin; select pg_export_snapshot()").ReadAll()
		if err != nil {
			t.Fatal(err)
		}
		q.snapshot = string(results[1].Rows[0][0])
		count := 0
		query := rowhash.Query{SQL: sql, Functions: functions}
		err = q.Run(t.Context(), slices.Values([]rowhash.Query{query}), func([][]byte) error {
			count++
			return nil
		})
		if got := fmt.Sprint(count, " rows: ", err); !strings.Contains(got, want) {
			t.Errorf("%s returns %s, want %s", sql, got, want)
		}
	}
	expect("select t, t.* from public.t group by 1, id", "6000 rows: <nil>")
	expect("select from public.t, public.secret", "a table that the view does not read")
	expect("select from pg_class", "a table that the view does not read")
	// The function has a trusted owner, but not the version that the job has listed.
	replaced := connectors.Definition{Kind: connectors.FunctionDefinition, ID: "#f" + hashCheckOID, Version: "earlier"}
	expect("table public.t", "one of its functions has changed", replaced)

	// No check can see this index, which might be committed just before the query is planned.
	h.asOwner("begin; create index on part ((id + trap()))")
	expect("table public.t", "is not trusted")
	h.Exec("rollback")
}

// Transaction 11 commits before 10, which a standby does not list as running.
func TestSnapshotOfAStandbyMustBeCertain(t *testing.T) {
	snapshots := []exportedSnapshot{{name: "between", xmax: 12, unknown: 2}, {name: "after", xmax: 12}}
	for at, want := range map[lsn]string{50: "", 150: "", 250: "after"} {
		commits := []loggedCommit{{XID: 9, LSN: 10}, {XID: 11, LSN: 100}, {XID: 10, LSN: 200}}
		if got := snapshotAt(at, true, snapshots, commits); got != want {
			t.Errorf("the snapshot at %d is %q, want %q", at, got, want)
		}
	}
}
