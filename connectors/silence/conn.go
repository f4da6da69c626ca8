package silence

import (
	"context"
	"crypto/tls"
	"maps"
	"net"
	"slices"
	"sync"
	"time"
)

// pieceBytes is the unit in which a large write makes progress.
const pieceBytes = 128 << 10

// Dialer opens connections for a protocol in which a client reads only when it expects something.
// For HTTP, whose clients also read from idle connections, use a Transport.
//
// If one connection fails, the Dialer also closes those that have been idle for as long as that one
// was silent. They have probably been lost with it, and each would cost the limit again. So use one
// Dialer for a pool, and a separate one for a connection that must survive being idle.
//
// The zero value is ready to use. It is safe for concurrent use.
type Dialer struct {
	// Dial establishes a connection, without TLS. If it is nil, a net.Dialer does.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	mu   sync.Mutex
	open map[*Conn]bool
}

// DialContext returns a *Conn. The dial fails after Limit as well.
func (d *Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	dial := d.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	dialing, cancel := context.WithTimeout(ctx, Limit)
	defer cancel()
	raw, err := dial(dialing, network, address)
	if err != nil {
		return nil, err
	}
	c := &Conn{Conn: raw, dialer: d}
	c.watch = newWatch(ctx, address, 0, func() {
		d.closeIdle(time.Now().Add(-c.watch.limit))
		c.Close()
	})
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.open == nil {
		d.open = map[*Conn]bool{}
	}
	d.open[c] = true
	return c, nil
}

// closeIdle closes the connections that are not in use, and have received nothing since a time.
func (d *Dialer) closeIdle(since time.Time) {
	d.mu.Lock()
	open := slices.Collect(maps.Keys(d.open))
	d.mu.Unlock()
	for _, c := range open {
		w, isStale := c.watch, false
		w.update(func() { isStale = w.waiters == 0 && w.moved.Before(since) })
		if isStale {
			c.Close()
		}
	}
}

// Conn is a connection that closes itself if a read or write makes no progress. Its deadlines work
// as usual, and a wait that they interrupt continues with the next read.
type Conn struct {
	net.Conn
	dialer  *Dialer
	watch   *watch
	writing sync.Mutex // keeps the pieces of a write together
}

// Of returns the Conn of a result of DialContext, which may have been wrapped in TLS. It returns
// nil for any other connection.
func Of(conn net.Conn) *Conn {
	c, _ := withoutTLS(conn).(*Conn)
	return c
}

func withoutTLS(conn net.Conn) net.Conn {
	if secure, ok := conn.(*tls.Conn); ok {
		return secure.NetConn()
	}
	return conn
}

// SetSession lets the connection tell a working server from a silent one.
func (c *Conn) SetSession(s Session) { c.watch.update(func() { c.watch.session = s }) }

// Adopt gives a connection from a pool the Monitor and the limit of its next user, as if ctx had
// dialed it. No call may be waiting.
func (c *Conn) Adopt(ctx context.Context) {
	w := c.watch
	w.update(func() {
		w.startOver()
		w.limit, w.monitor = limitOf(ctx, 0), monitorOf(ctx)
	})
}

// Pause stops the count until resume is called. It is for a client that keeps a read pending while
// it prepares more data, during which the server owes no answer.
func (c *Conn) Pause() (resume func()) { return c.watch.pause() }

func (c *Conn) Read(b []byte) (int, error) {
	c.watch.beginWait()
	n, err := c.Conn.Read(b)
	c.watch.endWait(n > 0)
	return n, c.watch.explain(err)
}

func (c *Conn) Write(b []byte) (written int, err error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	for err == nil && written < len(b) {
		var n int
		n, err = c.writePiece(b[written:min(len(b), written+pieceBytes)])
		written += n
	}
	return written, c.watch.explain(err)
}

func (c *Conn) writePiece(b []byte) (int, error) {
	w := c.watch
	var before time.Duration
	w.update(func() {
		w.waiters++
		before = w.waited
	})
	n, err := c.Conn.Write(b)
	w.update(func() {
		w.waiters--
		switch {
		case n == 0:
			// A deadline has interrupted the wait, or the connection has failed.
		case w.waiters > 0, before == 0: // an upload, which is not answered before its end
			w.startOver()
		default:
			// A heartbeat between two reads has only reached a buffer, which proves nothing.
			w.waited = min(w.waited, before)
		}
	})
	return n, err
}

// Close closes the connection without waiting for the peer.
func (c *Conn) Close() error {
	c.watch.stop()
	c.dialer.mu.Lock()
	delete(c.dialer.open, c)
	c.dialer.mu.Unlock()
	return c.Conn.Close()
}
