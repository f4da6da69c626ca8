// Package lobby bounds the connections that strangers can hold open, without locking anyone out.
package lobby

import (
	"net"
	"net/netip"
	"slices"
	"sync"
)

// Lobby holds connections that may be closed, such as those that have not logged in. If it is full, a
// new connection displaces the oldest one of the host that has the most. A flood thus displaces its
// own connections, and even a client on the same host has the time in which all others arrive.
// It is safe for concurrent use.
//
// Refusing new connections instead would let idle ones keep out logins and cancel requests. The
// progress of a login is ignored, because a flood can send its first bytes as easily as nothing.
type Lobby struct {
	mu       sync.Mutex
	capacity int
	waiting  []guest // oldest first
	perHost  map[netip.Prefix]int
}

// New returns a lobby for a number of connections.
func New(capacity int) *Lobby { return &Lobby{capacity: capacity, perHost: map[netip.Prefix]int{}} }

type guest struct {
	conn net.Conn
	host netip.Prefix
}

// hostOf returns the addresses that belong to the peer of a connection. In IPv6, a single host
// usually has a whole /64.
func hostOf(conn net.Conn) netip.Prefix {
	tcp, ok := conn.RemoteAddr().(*net.TCPAddr)
	if !ok {
		return netip.Prefix{}
	}
	address := tcp.AddrPort().Addr().Unmap()
	host, _ := address.Prefix(min(address.BitLen(), 64)) // the length is valid
	return host
}

// Enter adds a connection, and closes another one if there is no room.
func (l *Lobby) Enter(conn net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	host := hostOf(conn)
	l.waiting = append(l.waiting, guest{conn, host})
	l.perHost[host]++
	l.displace()
}

// Leave removes a connection, unless it has left or has been displaced. It reports whether it did.
func (l *Lobby) Leave(conn net.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.waiting, func(g guest) bool { return g.conn == conn })
	if i >= 0 {
		l.remove(i)
	}
	return i >= 0
}

// Shrink halves the capacity for good, because the process is out of file descriptors, which
// its work needs too. It reports whether that has closed a connection.
func (l *Lobby) Shrink() bool {
	const minCapacity = 16
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.waiting) < 2*minCapacity { // something else holds the descriptors
		return false
	}
	l.capacity = len(l.waiting) / 2
	l.displace()
	return true
}

// displace closes connections until the others fit. The caller holds the lock.
func (l *Lobby) displace() {
	for len(l.waiting) > l.capacity {
		most := 0
		for _, n := range l.perHost {
			most = max(most, n)
		}
		i := slices.IndexFunc(l.waiting, func(g guest) bool { return l.perHost[g.host] == most })
		l.waiting[i].conn.Close()
		l.remove(i)
	}
}

func (l *Lobby) remove(i int) {
	host := l.waiting[i].host
	l.waiting = slices.Delete(l.waiting, i, i+1)
	l.perHost[host]--
	if l.perHost[host] == 0 {
		delete(l.perHost, host)
	}
}
