package server

import (
	"fmt"
	"testing"
)

func TestUsersSignalTheirOwnConnections(t *testing.T) {
	address := start(t, "", Options{Connections: 10})
	ann, bob := dial(t, "postgres://ann@"+address), dial(t, "postgres://bob@"+address)
	for function, want := range map[string]string{"pg_cancel_backend": "57014", "pg_terminate_backend": "57P01"} {
		busy := dial(t, "postgres://ann@"+address)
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

	idle := dial(t, "postgres://ann@"+address)
	expect(t, ann, fmt.Sprintf("select pg_terminate_backend(%d)", idle.PID()), "t")
	if _, err := idle.ReceiveMessage(t.Context()); stateOf(err) != "57P01" {
		t.Errorf("idle connection: %v", err)
	}
	expect(t, ann, "select pg_terminate_backend(pg_backend_pid())", "57P01")
}

func TestUnsupportedSystemCalls(t *testing.T) {
	c := dial(t, "postgres://ann@"+start(t, "", Options{}))
	for _, list := range []string{"1 from pg_sleep(1)", "not pg_cancel_backend(1)", "pg_cancel_backend(1) c order by c",
		"pg_column_size(1)", "current_time(3)"} {
		expect(t, c, "select "+list, "0A000")
	}
}
