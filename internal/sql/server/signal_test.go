package server

import (
	"errors"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestUsersSignalTheirOwnConnections(t *testing.T) {
	address := start(t, "", Options{Connections: 10, Users: usersOf(t, `"ann" "x" shop`+"\n"+`"bob" "x" shop`)})
	ann, bob := dial(t, "postgres://ann:x@"+address), dial(t, "postgres://bob:x@"+address)
	for function, want := range map[string]string{"pg_cancel_backend": "57014", "pg_terminate_backend": "57P01"} {
		busy := dial(t, "postgres://ann:x@"+address)
		signal := fmt.Sprintf("select %s(%d)", function, busy.PID())
		expect(t, bob, signal, "42501")
		sleeping, done := busy.Exec(t.Context(), "select pg_sleep('infinity')"), make(chan error, 1)
		go func() { done <- sleeping.Close() }()
		for len(done) == 0 { // a cancellation before the statement has no effect
			answer(t, ann, signal)
		}
		if err := <-done; stateOf(err) != want {
			t.Errorf("%s: %v", function, err)
		}
	}

	idle := dial(t, "postgres://ann:x@"+address)
	expect(t, ann, fmt.Sprintf("select pg_terminate_backend(%d)", idle.PID()), "t")
	if _, err := idle.ReceiveMessage(t.Context()); stateOf(err) != "57P01" {
		t.Errorf("idle connection: %v", err)
	}
	expect(t, ann, "select pg_terminate_backend(pg_backend_pid())", "57P01")
}

func TestOperatorSeesAndCancelsOtherSessions(t *testing.T) {
	address := start(t, "", Options{Connections: 10, Users: usersOf(t, `"root" "x" *`+"\n"+`"app" "x" shop`)})
	root, app := dial(t, "postgres://root:x@"+address), dial(t, "postgres://app:x@"+address+"?application_name=web")
	expect(t, app, "select string_agg(usename, ',') from pg_stat_activity", "app")
	answer(t, app, "begin")
	expect(t, root, `select concat_ws('/', application_name, state, query, host(client_addr), xact_start is not null)
		from pg_stat_activity where usename = 'app'`, "web/idle in transaction/begin/127.0.0.1/t")
	sleeping, done := app.Exec(t.Context(), "select pg_sleep('infinity')"), make(chan error, 1)
	go func() { done <- sleeping.Close() }()
	for len(done) == 0 {
		answer(t, root, "select pg_cancel_backend(pid) from pg_stat_activity where state = 'active' and usename = 'app'")
	}
	if err := <-done; stateOf(err) != "57014" {
		t.Errorf("got %v, want a cancellation", err)
	}
}

func TestTerminateBlockedWriter(t *testing.T) {
	server, client := net.Pipe()
	defer client.Close()
	if err := server.SetWriteDeadline(time.Now().Add(tier.Timeout)); err != nil {
		t.Fatal(err)
	}
	c := &connection{sender: &sender{stream: server}}
	c.terminate()
	if _, err := server.Write([]byte("unread")); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("the write has ended with %v, want a closed connection", err)
	}
}

func TestUnsupportedSystemCalls(t *testing.T) {
	c := dial(t, "postgres://ann@"+start(t, "", Options{}))
	for _, list := range []string{"1 from pg_sleep(1)", "not pg_cancel_backend(1)", "pg_cancel_backend(1) c order by c",
		"pg_column_size(1)", "current_time(3)"} {
		expect(t, c, "select "+list, "0A000")
	}
}
