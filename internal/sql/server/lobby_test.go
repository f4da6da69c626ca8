package server

import (
	"net"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// peer is a connection that only has an address.
type peer struct {
	net.Conn
	ip     string
	closed bool
}

func (p *peer) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(p.ip)} }

func (p *peer) Close() error {
	p.closed = true
	return nil
}

func TestFloodDisplacesItsOwnConnections(t *testing.T) {
	l := &lobby{capacity: 64}
	client, loggedIn := &peer{ip: "10.0.0.1"}, &peer{ip: "2001:db8::1"}
	l.enter(client)
	l.enter(loggedIn)
	l.leave(loggedIn)
	var flood []*peer
	for i := range 200 { // each from another address of one IPv6 host
		ip := net.ParseIP("2001:db8::")
		ip[15] = byte(i)
		flood = append(flood, &peer{ip: ip.String()})
		l.enter(flood[i])
	}
	check := func(open int) {
		t.Helper()
		if client.closed || loggedIn.closed {
			t.Fatal("the flood has displaced a client")
		}
		for i, p := range flood {
			if want := i < len(flood)-open; p.closed != want {
				t.Fatalf("connection %d of the flood: closed is %v, want %v", i, p.closed, want)
			}
		}
	}
	check(63)
	if !l.shrink() {
		t.Fatal("a full lobby has not freed any descriptor")
	}
	check(31)
}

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
