// Package proxy forwards TCP connections, so that a test can watch, slow down or cut them.
package proxy

import (
	"context"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/freeport"
)

// A Filter is called for each connection with both of its directions, and returns the bytes to
// forward instead. A read from a returned reader must return at the latest when the test ends.
type Filter func(requests, answers io.Reader) (io.Reader, io.Reader)

// A Proxy listens on a loopback address until it is closed or the test ends.
type Proxy struct {
	Addr string // host:port

	listener net.Listener
	cancel   context.CancelFunc
	running  sync.WaitGroup
}

// To starts a proxy for the server at addr. The filter may be nil.
func To(t testing.TB, addr string, filter Filter) *Proxy {
	t.Helper()
	return Route(t, func() string { return addr }, filter)
}

// Route is like To, but asks for the server's address at each connection.
func Route(t testing.TB, server func() string, filter Filter) *Proxy {
	t.Helper()
	// After Close, another process could get an ephemeral port and answer in the proxy's place.
	listener, err := net.Listen("tcp", freeport.Must(t))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	p := &Proxy{Addr: listener.Addr().String(), listener: listener, cancel: cancel}
	t.Cleanup(p.Close)
	p.running.Go(func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			p.running.Go(func() { p.serve(ctx, client, server(), filter) })
		}
	})
	return p
}

// Close closes the port and its connections, as a crash of the server does.
func (p *Proxy) Close() {
	_ = p.listener.Close() // fails only if it is closed already
	p.cancel()
	p.running.Wait()
}

func (p *Proxy) serve(ctx context.Context, client net.Conn, addr string, filter Filter) {
	server, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		_ = client.Close() // the client sees the failure as a closed connection
		return
	}
	var requests, answers io.Reader = client, server
	if filter != nil {
		requests, answers = filter(requests, answers)
	}
	p.running.Go(func() { pipe(ctx, server, requests) })
	pipe(ctx, client, answers)
}

// pipe copies until src or ctx ends, and then closes dst, which ends the opposite direction.
func pipe(ctx context.Context, dst net.Conn, src io.Reader) {
	defer dst.Close()
	defer context.AfterFunc(ctx, func() { _ = dst.Close() })()
	// With large reads, a filter that limits the rate sleeps long enough to be accurate. The structs
	// hide the methods through which io.CopyBuffer would bypass the buffer.
	_, _ = io.CopyBuffer(struct{ io.Writer }{dst}, struct{ io.Reader }{src}, make([]byte, 256<<10)) // either may close
}

// Tap returns a reader that shows the bytes of r to see before it returns them.
func Tap(r io.Reader, see func([]byte)) io.Reader { return io.TeeReader(r, tap(see)) }

type tap func([]byte)

func (see tap) Write(b []byte) (int, error) {
	see(b)
	return len(b), nil
}
