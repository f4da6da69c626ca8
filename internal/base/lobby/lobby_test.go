package lobby

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"testing"
	"time"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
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
	l := New(64)
	client, loggedIn := &peer{ip: "10.0.0.1"}, &peer{ip: "2001:db8::1"}
	l.Enter(client)
	l.Enter(loggedIn)
	l.Leave(loggedIn)
	var flood []*peer
	for i := range 200 { // each from another address of one IPv6 host
		ip := net.ParseIP("2001:db8::")
		ip[15] = byte(i)
		flood = append(flood, &peer{ip: ip.String()})
		l.Enter(flood[i])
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
	if !l.Shrink() {
		t.Fatal("a full lobby has not freed any descriptor")
	}
	check(31)
}

// serveHTTP returns a function that connects to a server, and sends it some text.
func serveHTTP(t *testing.T, srv *http.Server) func(text string) net.Conn {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go srv.Serve(l)
	t.Cleanup(func() { srv.Close() })
	return func(text string) net.Conn {
		conn, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		conn.SetDeadline(time.Now().Add(time.Minute))
		io.WriteString(conn, text)
		return conn
	}
}

const (
	request    = "GET / HTTP/1.1\r\nHost: a\r\n\r\n"
	unfinished = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n"
)

func awaitClose(t *testing.T, conn net.Conn) {
	t.Helper()
	if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal("the server has kept the connection open")
	}
}

func TestHTTPServerClosesIdleConnections(t *testing.T) {
	srv := NewHTTPServer(http.NotFoundHandler())
	for _, timeout := range []*time.Duration{&srv.IdleTimeout, &srv.ReadTimeout, &srv.ReadHeaderTimeout} {
		*timeout /= 1000
	}
	send := serveHTTP(t, srv)
	for _, text := range []string{"", request, unfinished} {
		awaitClose(t, send(text))
	}
}

func TestHTTPServerAnswersDuringAFlood(t *testing.T) {
	srv := NewHTTPServer(http.NotFoundHandler())
	srv.IdleTimeout = time.Hour
	send := serveHTTP(t, srv)
	var flood []net.Conn
	for i := range maxHTTPConnections + 1 {
		flood = append(flood, send(request))
		if _, err := http.ReadResponse(bufio.NewReader(flood[i]), nil); err != nil {
			t.Fatalf("connection %d: %v", i, err)
		}
	}
	awaitClose(t, flood[0])
}
