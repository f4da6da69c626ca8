package server

import (
	"bufio"
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/jackc/pgx/v5/pgproto3"
)

func TestDisconnectCancelsTheStatement(t *testing.T) {
	conn, err := net.Dial("tcp", start(t, "", Options{}))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.Write(encode(&pgproto3.StartupMessage{ProtocolVersion: 3 << 16, Parameters: map[string]string{"user": "u"}},
		&pgproto3.Parse{Query: "select count(*) from generate_series(1, 9000000000)"},
		&pgproto3.Bind{}, &pgproto3.Execute{}, &pgproto3.Sync{}))
	conn.(*net.TCPConn).CloseWrite()
	if reply, _ := io.ReadAll(conn); !strings.Contains(string(reply), "the client has disconnected") {
		t.Errorf("got %q", reply)
	}
}

func TestWatchingKeepsPipelinedMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, stream := net.Pipe()
		buffered := bufio.NewReader(stream)
		ctx, cancel := context.WithCancelCause(t.Context())
		stop := watchPeer(stream, buffered, cancel)
		client.Write([]byte("during ")) // it waits for the watcher
		stop()
		go func() {
			client.Write([]byte("after"))
			client.Close()
		}()
		if got, err := io.ReadAll(buffered); string(got) != "during after" || err != nil || ctx.Err() != nil {
			t.Errorf("got %q, %v, and the cancellation %v", got, err, ctx.Err())
		}
	})
}

func TestIdleTimeouts(t *testing.T) {
	address := start(t, "", Options{})
	for setup, want := range map[string]string{
		"set idle_session_timeout = 1":                       "57P05",
		"begin; set idle_in_transaction_session_timeout = 1": "25P03",
	} {
		c := connect(t, address).PgConn()
		expect(t, c, setup, "")
		if _, err := c.ReceiveMessage(t.Context()); stateOf(err) != want {
			t.Errorf("%s: got %v, want %s", setup, err, want)
		}
	}
}
