package postgres

import (
	"errors"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/connectors/silence"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestLongStatementIsNotSilence(t *testing.T) {
	t.Parallel()
	server := Server(t)
	db := server.Database(t)
	for name, url := range map[string]string{"direct": db.URL, "pooled": server.PgBouncer(t, db.Name, "")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			conn, err := database{url: url}.connectSink(silence.WithLimit(t.Context(), 3*time.Second))
			if err != nil {
				t.Fatal(err)
			}
			defer closeNow(conn.Conn)
			if _, err := conn.Exec(t.Context(), "select pg_sleep(5)"); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestSlotThatAwaitsATransactionIsNotSilence(t *testing.T) {
	t.Parallel()
	db := Server(t).Database(t)
	ctx := silence.WithLimit(t.Context(), 3*time.Second)
	f := &feed{db: database{url: db.URL}, application: "sabot test"}
	conn, err := f.dialReplication(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(ctx)
	other, err := f.db.connect(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer closeNow(other)
	if _, err := other.Exec(ctx, "begin; select txid_current()"); err != nil {
		t.Fatal(err)
	}
	committed := make(chan error)
	go func() {
		_, err := other.Exec(ctx, "select pg_sleep(5); commit")
		committed <- err
	}()
	_, err = queryText(ctx, conn, "CREATE_REPLICATION_SLOT waiting TEMPORARY LOGICAL pgoutput", 3)
	if err := errors.Join(err, <-committed); err != nil {
		t.Error(err)
	}
}

func TestSilentBackendsReleaseTheirLocks(t *testing.T) {
	t.Parallel()
	db, network := Server(t).Database(t), conntest.NewNetwork(t)
	ctx := silence.WithLimit(t.Context(), 3*time.Second)
	d := database{url: network.URL(db.URL), group: &backendGroup{}}
	holder, errHolder := d.connect(ctx)
	waiter, errWaiter := d.connect(ctx)
	if err := errors.Join(errHolder, errWaiter); err != nil {
		t.Fatal(err)
	}
	defer closeNow(holder)
	defer closeNow(waiter)
	if _, err := holder.Exec(ctx, "select pg_advisory_lock(1)"); err != nil {
		t.Fatal(err)
	}
	network.Silence()
	if _, err := waiter.Exec(ctx, "select 1"); !transient(err) {
		t.Fatalf("got the error %v, want a transient one", err)
	}
	tier.Wait(t, "the lock", func() bool { return db.Int("select pg_try_advisory_lock(1)::int") == 1 })
}
