package server

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/sabot-stream/sabot/internal/sql/session"
)

// stallOn returns a connection that reads only the first row of a query.
func stallOn(t *testing.T, address, query string) *pgconn.PgConn {
	c := dial(t, "postgres://ann@"+address)
	if rows := c.ExecParams(t.Context(), query, nil, nil, nil, nil); !rows.NextRow() {
		_, err := rows.Close()
		t.Fatal(err)
	}
	return c
}

// awaitGone waits until a connection has ended, and its statement with it.
func awaitGone(t *testing.T, asking, c *pgconn.PgConn) {
	query := fmt.Sprintf("select count(*) from pg_stat_activity where pid = %d", c.PID())
	for deadline := time.Now().Add(writeTimeout / 2); answer(t, asking, query) != "0"; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the stalled client is still connected")
		}
	}
}

func TestStalledStatementsShareOneLimit(t *testing.T) {
	address := startWith(t, "", Options{}, session.Options{Memory: 64 << 20, Pool: 64 << 20})
	other := dial(t, "postgres://ann@"+address)
	const sorted = "select repeat('x', 1000) || n from generate_series(1, 30000) n order by n desc"
	for range 3 { // Each returns its memory.
		if err := other.Exec(t.Context(), sorted).Close(); err != nil {
			t.Fatal(err)
		}
	}
	stalled := stallOn(t, address, sorted)
	if err := other.Exec(t.Context(), sorted).Close(); stateOf(err) != "53200" {
		t.Fatalf("beside a stalled statement: got %v, want a lack of memory", err)
	}
	expect(t, other, fmt.Sprintf("select pg_terminate_backend(%d)", stalled.PID()), "t")
	awaitGone(t, other, stalled)
	if err := other.Exec(t.Context(), sorted).Close(); err != nil {
		t.Errorf("after the remedy: %v", err)
	}
}

func TestFullHeapDisconnectsStalledClients(t *testing.T) {
	runtime.GC()
	address := start(t, "", Options{Heap: 1})
	stalled := stallOn(t, address, "select * from generate_series(1, 9000000000)")
	awaitGone(t, dial(t, "postgres://ann@"+address), stalled)
}
