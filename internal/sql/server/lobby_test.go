package server

import (
	"net"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestClientsLogInAndCancelDuringAFlood(t *testing.T) {
	tier.Integration(t)
	address := start(t, "", Options{Users: usersOf(t, "secret"), Connections: 2})
	login := func() *pgconn.PgConn {
		c, err := pgconn.Connect(t.Context(), "postgres://ann:secret@"+address+"?sslmode=disable")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Conn().Close() })
		return c
	}
	busy := login()
	// These connections stop before, within and after their first message.
	startup := encode(&pgproto3.StartupMessage{ProtocolVersion: 3 << 16, Parameters: map[string]string{"user": "u"}})
	for i := range maxWaiting + 100 {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		conn.Write(startup[:i%3*len(startup)/2])
	}
	if err := login().Ping(t.Context()); err != nil {
		t.Error(err)
	}
	rows := busy.ExecParams(t.Context(), "select * from generate_series(1, 900000000)", nil, nil, nil, nil)
	rows.NextRow()
	if err := busy.CancelRequest(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := rows.Close(); stateOf(err) != "57014" {
		t.Errorf("the canceled statement has ended with %v", err)
	}
}

func TestAdministratorGetsAReservedConnection(t *testing.T) {
	address := start(t, "", Options{Connections: 8, Users: usersOf(t, `"root" "x" *`+"\n"+`"app" "x" shop`)})
	refused := func(user string) {
		t.Helper()
		if _, err := pgconn.Connect(t.Context(), "postgres://"+user+":x@"+address); stateOf(err) != "53300" {
			t.Fatalf("%s: got %v, want too many connections", user, err)
		}
	}
	for range 6 {
		dial(t, "postgres://app:x@"+address)
	}
	refused("app")
	for range 8 { // These name the administrator, but never log in.
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		conn.Write(encode(&pgproto3.StartupMessage{ProtocolVersion: 3 << 16, Parameters: map[string]string{"user": "root"}}))
	}
	dial(t, "postgres://root:x@"+address)
	expect(t, dial(t, "postgres://root:x@"+address), "select count(*) from pg_stat_activity", "8")
	refused("root")
}
