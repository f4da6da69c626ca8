package telemetry

import (
	"bufio"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
)

// requireTLS makes a server refuse unencrypted requests, and returns the listener that it must use.
//
// Probes and syncs are exempt, so the port accepts both protocols. Their senders know only an IP
// address, for which they could verify no certificate. They send no token, and get no rows.
func requireTLS(srv *http.Server, l net.Listener, config *tls.Config) net.Listener {
	type connKey struct{}
	srv.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		return context.WithValue(ctx, connKey{}, c)
	}
	next := srv.Handler
	srv.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, isEncrypted := r.Context().Value(connKey{}).(*dualConn).stream().(*tls.Conn)
		if !isEncrypted && !allowsPlaintext(r.URL.EscapedPath()) {
			// After a redirect, a client would never notice that it keeps exposing its token.
			http.Error(w, "this address requires https://", http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
	return dualListener{l, config}
}

func allowsPlaintext(path string) bool {
	return path == "/livez" || path == "/readyz" || path == "/startupz" || path == "/v1/sync"
}

// handshakeRecord is the first byte that a TLS client sends. No HTTP request begins with it.
const handshakeRecord = 0x16

// dualListener accepts connections with and without TLS.
type dualListener struct {
	net.Listener
	config *tls.Config
}

// Accept leaves it to the first read to detect the protocol, so a silent client delays no other.
func (l dualListener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	detect := func() net.Conn {
		c := bufferedConn{raw, bufio.NewReader(raw)}
		if first, err := c.reader.Peek(1); err == nil && first[0] == handshakeRecord {
			return tls.Server(c, l.config)
		}
		return c // after an error, the next read fails too
	}
	return &dualConn{raw, sync.OnceValue(detect)}, nil
}

// dualConn reads and writes in the protocol that its client has chosen.
type dualConn struct {
	net.Conn
	stream func() net.Conn
}

func (c *dualConn) Read(p []byte) (int, error)  { return c.stream().Read(p) }
func (c *dualConn) Write(p []byte) (int, error) { return c.stream().Write(p) }

type bufferedConn struct {
	net.Conn
	reader *bufio.Reader
}

func (c bufferedConn) Read(p []byte) (int, error) { return c.reader.Read(p) }
