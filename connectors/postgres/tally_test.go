package postgres

import (
	"errors"
	"slices"
	"testing"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestAudit(t *testing.T) {
	tier.Integration(t)
	db := server.Get(t).Database(t)
	db.Exec(createOutputs("public"))
	for change, isForeign := range map[string]bool{
		"update t set note = 'read'":     false,
		"delete from t":                  false,
		"insert into t values (9)":       true,
		"update t set k = 9 where k = 3": true, // the number of rows stays the same
	} {
		db.Exec("drop table if exists t", "delete from sabot_outputs", "create table t (k numeric primary key, note text)")
		s := &Sink{URL: db.URL, Table: "t", Key: []string{"k"}}
		for i, text := range []string{
			`[{"k":"1"},{"k":"2"},{"k":"2"},{"k":"3"}]`,
			`[{"k":"1"},{"_op":"delete","k":"2"},{"_op":"delete","k":"7"},{"k":"4"},{"_op":"delete","k":"4"}]`,
		} {
			publish(t, s, uint64(1+i), rows(t, text, opField, shopAs("k")))
		}
		db.Exec(change)
		err := auditOf(t, s)
		if _, found := errors.AsType[*connectors.ForeignRowsError](err); found != isForeign || (err != nil && !found) {
			t.Errorf("after %s: the verdict is %v", change, err)
		}
		s.Close()
	}
}

func TestAuditOfEnumKeys(t *testing.T) {
	tier.Integration(t)
	db := server.Get(t).Database(t)
	db.Exec(createOutputs("public"), `create type "Mood" as enum ('ok', 'sad'); create domain mood as "Mood"`,
		`create table t (a "Mood", b mood, primary key (a, b))`)
	s := &Sink{URL: db.URL, Table: "t", Key: []string{"b", "a"}}
	defer s.Close()
	publish(t, s, 1, rows(t, `[{"a":"ok","b":"sad"}]`, shopAs("a"), shopAs("b")))
	db.Exec(`alter type "Mood" rename value 'sad' to 'blue'; alter type "Mood" add value 'glad' before 'ok'`)
	if err := auditOf(t, s); err != nil {
		t.Errorf("after a change of the type: %v", err)
	}
	db.Exec("update t set b = 'glad'")
	if _, found := errors.AsType[*connectors.ForeignRowsError](auditOf(t, s)); !found {
		t.Error("Audit has missed another key")
	}
}

// The audit must not miss a row that is committed while the truncation is under way.
func TestGuardWaitsForOtherWriters(t *testing.T) {
	tier.Integration(t)
	db := server.Get(t).Database(t)
	db.Exec(createOutputs("public"), "create table t (k int primary key)")
	s := &Sink{URL: db.URL, Table: "t", Key: []string{"k"}}
	defer s.Close()
	other, err := s.database().dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close(t.Context())
	if _, err := other.Exec(t.Context(), "begin; insert into t values (9)"); err != nil {
		t.Fatal(err)
	}
	out := connectors.NewOutput(output(1), rows(t, `[{"_op":"truncate"},{"k":"1"}]`, opField, shopAs("k")))
	out.Guarded = true
	published := make(chan error, 1)
	go func() { published <- s.Publish(t.Context(), out) }()
	tier.Wait(t, "the sink to wait for the table", func() bool {
		return len(published) > 0 || len(db.Rows("select pid from pg_locks where relation = 't'::regclass and not granted")) > 0
	})
	if _, err := other.Exec(t.Context(), "commit"); err != nil {
		t.Fatal(err)
	}
	err = <-published
	if _, found := errors.AsType[*connectors.ForeignRowsError](err); !found || !slices.Equal(db.Rows("table t"), []string{"9"}) {
		t.Errorf("Publish returns %v, and the table has %v", err, db.Rows("table t"))
	}
}

// auditOf returns the verdict on the foreign rows of a sink's table.
func auditOf(t *testing.T, s *Sink) error {
	req := connectors.InspectRequest{Want: connectors.WantForeignRows}
	req.Job, req.Run = output(1).Job, output(1).Run
	found, err := s.Inspect(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	return req.Judge(found)
}
