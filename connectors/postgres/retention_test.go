package postgres

import (
	"testing"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// The engine does not call Read while a sink is stuck, which is when the log grows.
func TestRetainedLogIsMeasuredWithoutReads(t *testing.T) {
	t.Parallel()
	db, source := customers(t)
	t.Cleanup(db.DropSlots)
	f := follow(t, source)
	table := connectors.CapturedTable{Name: "customers", Source: source, Schema: f.schema}
	r, err := source.OpenLog(connectors.LogRequest{Env: f.env(), Tables: []connectors.CapturedTable{table}})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()

	db.Exec("select pg_create_logical_replication_slot('"+source.Slot+"', 'pgoutput')",
		"select pg_logical_emit_message(true, 'test', repeat('x', 1 << 20))")
	var got *connectors.RetainedLog
	tier.Wait(t, "a megabyte of retained log", func() bool {
		got = r.(connectors.Lagger).Lag().Retained
		return got != nil && got.Bytes > 1<<20
	})
	most := db.Int("select (pg_current_wal_lsn() - restart_lsn)::bigint from pg_replication_slots where slot_name = '" +
		source.Slot + "'")
	if got.Bytes > most || got.Limit != 0 || got.Holder != "replication slot "+source.Slot {
		t.Errorf("the log is %+v, want at most %d bytes and no limit", got, most)
	}
}
