// Package freeport finds local addresses for servers that tests and tools start.
package freeport

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

// The range lies below the ephemeral ports, which start at 32768 on Linux and 49152 elsewhere.
const lowest, end = 10_000, 32_768

// reservations holds a UDP socket for each port that New has returned.
var reservations struct {
	sync.Mutex
	open []net.PacketConn
}

// New reserves a loopback address for a server that starts later and may restart.
//
// Listening on ":0" and closing the listener would be racy, because the kernel may reuse an
// ephemeral port at any time. New picks a lower port instead, and holds the UDP port of the same
// number as a lock against other callers until the process exits.
func New() (string, error) {
	var failed error
	for range 100 {
		addr := fmt.Sprintf("127.0.0.1:%d", lowest+rand.IntN(end-lowest))
		lock, err := net.ListenPacket("udp", addr)
		if err == nil {
			var l net.Listener
			if l, err = net.Listen("tcp", addr); err == nil {
				reservations.Lock()
				defer reservations.Unlock()
				reservations.open = append(reservations.open, lock)
				return addr, l.Close()
			}
			err = errors.Join(err, lock.Close())
		}
		failed = err
	}
	return "", fmt.Errorf("find a free port: %w", failed)
}

// Port returns the port of an address that New returned.
func Port(addr string) string {
	_, port, _ := net.SplitHostPort(addr) // New's addresses are valid
	return port
}

// Must is like New, but fails the test on an error.
func Must(t interface {
	Helper()
	Fatal(args ...any)
}) string {
	t.Helper()
	addr, err := New()
	if err != nil {
		t.Fatal(err)
	}
	return addr
}
