package proxy

import (
	"io"
	"net"
	"sync/atomic"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func TestProxyForwardsUntilClosed(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	listener, err := net.Listen("tcp", freeport.Must(t))
	must(err)
	defer listener.Close()
	var seen atomic.Int64
	p := To(t, listener.Addr().String(), func(requests, answers io.Reader) (io.Reader, io.Reader) {
		return Tap(requests, func(b []byte) { seen.Add(int64(len(b))) }), answers
	})
	client, err := net.Dial("tcp", p.Addr)
	must(err)
	defer client.Close()
	server, err := listener.Accept()
	must(err)
	defer server.Close()

	send := func(from, to net.Conn, text string) {
		_, err := io.WriteString(from, text)
		must(err)
		got := make([]byte, len(text))
		if _, err := io.ReadFull(to, got); err != nil || string(got) != text {
			t.Fatalf("got %q, %v, want %q", got, err, text)
		}
	}
	send(client, server, "request")
	send(server, client, "answer")
	if got, want := seen.Load(), int64(len("request")); got != want {
		t.Errorf("the filter saw %d bytes of requests, want %d", got, want)
	}

	p.Close()
	for name, conn := range map[string]net.Conn{"client": client, "server": server} {
		if _, err := conn.Read(make([]byte, 1)); err == nil {
			t.Errorf("the %s's connection is still open", name)
		}
	}
	if conn, err := net.Dial("tcp", p.Addr); err == nil {
		conn.Close()
		t.Error("the port is still open")
	}
}
