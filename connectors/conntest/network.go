package conntest

import (
	"net"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
)

// Network carries the connections of a connector through proxies, which can stop carrying data
// without closing anything. It is safe for concurrent use.
type Network struct {
	t       testing.TB
	running sync.WaitGroup

	mu      sync.Mutex
	links   []*link
	refuses bool
	closed  bool
}

// link is a connection through a proxy.
type link struct {
	client, server net.Conn
	silent         atomic.Bool
}

// NewNetwork returns a network that is closed at the end of the test.
func NewNetwork(t testing.TB) *Network {
	n := &Network{t: t}
	t.Cleanup(func() {
		n.mu.Lock()
		n.closed = true
		for _, l := range n.links {
			l.client.Close()
			l.server.Close()
		}
		n.mu.Unlock()
		n.running.Wait()
	})
	return n
}

// Address starts a proxy for a server's host:port, and returns the proxy's.
func (n *Network) Address(server string) string {
	n.t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { listener.Close() })
	n.running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			n.connect(client, server)
		}
	})
	return listener.Addr().String()
}

// URL is like Address for a URL with a host and a port.
func (n *Network) URL(server string) string {
	n.t.Helper()
	u, err := url.Parse(server)
	if err != nil {
		n.t.Fatal(err)
	}
	u.Host = n.Address(u.Host)
	return u.String()
}

func (n *Network) connect(client net.Conn, address string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.refuses || n.closed {
		client.Close()
		return
	}
	server, err := net.Dial("tcp", address)
	if err != nil {
		client.Close()
		return
	}
	l := &link{client: client, server: server}
	n.links = append(n.links, l)
	n.running.Go(func() { l.carry(client, server) })
	n.running.Go(func() { l.carry(server, client) })
}

// carry copies in one direction. A silent link discards the data, and does not pass on the end
// either.
func (l *link) carry(from, to net.Conn) {
	buffer := make([]byte, 32<<10)
	for {
		n, err := from.Read(buffer)
		if n > 0 && !l.silent.Load() {
			_, _ = to.Write(buffer[:n]) // the other direction notices a failure
		}
		if err != nil {
			if !l.silent.Load() {
				to.Close()
			}
			return
		}
	}
}

// Silence makes all open connections silent for good. New connections work.
func (n *Network) Silence() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range n.links {
		l.silent.Store(true)
	}
}

// refuse sets whether new connections are closed at once.
func (n *Network) refuse(refuses bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.refuses = refuses
}
