package control

import (
	"container/list"
	"net"
	"sync"
	"time"
)

const (
	// maxUnauthenticated is the number of connections that may be open without having
	// authenticated. If there are more, the oldest is closed. A worker authenticates within
	// milliseconds.
	maxUnauthenticated = 64
	// authTimeout is how long a connection may stay open without authenticating.
	authTimeout = 10 * time.Second
)

// guard is a listener that limits the number and age of unauthenticated connections, to prevent
// denial of service.
type guard struct {
	net.Listener

	mu      sync.Mutex
	pending *list.List // unauthenticated connections, of type *guarded, oldest first
	byAddr  map[string]*guarded
}

// guarded is a connection that is closed unless it authenticates in time.
type guarded struct {
	net.Conn
	by    *guard
	entry *list.Element
	late  *time.Timer
}

// guardListener returns a guard for the connections of l.
func guardListener(l net.Listener) *guard {
	return &guard{Listener: l, pending: list.New(), byAddr: map[string]*guarded{}}
}

// Accept implements net.Listener.
func (g *guard) Accept() (net.Conn, error) {
	conn, err := g.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &guarded{Conn: conn, by: g}
	g.mu.Lock()
	defer g.mu.Unlock()
	c.entry = g.pending.PushBack(c)
	c.late = time.AfterFunc(authTimeout, func() { _ = c.Close() }) // it may be closed already
	g.byAddr[conn.RemoteAddr().String()] = c
	if g.pending.Len() > maxUnauthenticated {
		oldest := g.pending.Front().Value.(*guarded)
		g.forget(oldest)
		_ = oldest.Conn.Close() // a genuine client will connect again
	}
	return c, nil
}

// admit records that the connection from an address has authenticated.
func (g *guard) admit(addr string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if c := g.byAddr[addr]; c != nil {
		g.forget(c)
	}
}

// forget stops watching a connection. The caller must hold mu.
func (g *guard) forget(c *guarded) {
	addr := c.RemoteAddr().String()
	if g.byAddr[addr] == c {
		delete(g.byAddr, addr)
		g.pending.Remove(c.entry)
		c.late.Stop()
	}
}

// Close implements net.Conn.
func (c *guarded) Close() error {
	c.by.mu.Lock()
	c.by.forget(c)
	c.by.mu.Unlock()
	return c.Conn.Close()
}
