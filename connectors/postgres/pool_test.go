package postgres

import (
	"testing"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestPoolReusesAConnectionBriefly(t *testing.T) {
	t.Parallel()
	db := server.Get(t).Database(t)
	ctx, end := connectors.WithProcessClients(t.Context())
	defer end()
	// use returns the backend on which it has run a statement.
	use := func(sql string) uint32 {
		t.Helper()
		conn, err := database{url: db.URL}.connect(ctx)
		if err != nil {
			t.Fatal(err)
		}
		defer release(conn)
		if _, err := conn.Exec(ctx, sql); err != nil {
			t.Fatal(err)
		}
		return conn.PgConn().PID()
	}
	const ofPool = " from pg_stat_activity where datname = current_database() and application_name = 'sabot'"
	// On a busy machine, a connection may expire between two uses.
	tier.Wait(t, "a second use of a connection", func() bool {
		first := use("select")
		return use("select") == first
	})

	if use("begin") == use("select") {
		t.Error("a connection has been reused inside a transaction")
	}
	db.Exec("select pg_terminate_backend(pid, 60000)" + ofPool)
	use("select") // The pool notices that by itself.
	tier.Wait(t, "the idle connection to close", func() bool { return db.Int("select count(*)"+ofPool) == 0 })
}

func TestPooledConnectionToAnotherServerIsReplaced(t *testing.T) {
	t.Parallel()
	d := database{url: server.Get(t).Database(t).URL}
	ctx, end := connectors.WithProcessClients(t.Context())
	defer end()
	former, err := d.connect(ctx)
	if err != nil {
		t.Fatal(err)
	}
	current := serverOf(former.PgConn())
	former.PgConn().CustomData()[serverKey] = "before the switchover"
	release(former)
	conn, err := d.connectTo(ctx, current)
	if err != nil || conn == former {
		t.Fatalf("the pool has returned the former connection, or the error %v", err)
	}
	release(conn)
	if _, err := d.connectTo(ctx, "another server"); err == nil {
		t.Error("a connection to another server has been accepted")
	}
}
