// Package freeport finds local addresses for servers that tests and tools start.
package freeport

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

// Linux takes the ports of outgoing connections from 32768 on, other systems from 49152 on.
const lowest, end = 10_000, 32_768

// marks holds a UDP socket for each port that New returned.
var marks struct {
	sync.Mutex
	open []net.PacketConn
}

// New returns an address of this machine for a server that starts later, and perhaps more than once.
//
// A port that the system chooses for ":0" is not safe once its listener is closed: the system may choose
// it again, or give it to an outgoing connection. New chooses from lower ports instead. Until this process
// ends, it keeps the UDP port of the same number, so that no other caller gets the address.
func New() (string, error) {
	var failed error
	for range 100 {
		addr := fmt.Sprintf("127.0.0.1:%d", lowest+rand.IntN(end-lowest))
		mark, err := net.ListenPacket("udp", addr)
		if err == nil {
			var l net.Listener
			if l, err = net.Listen("tcp", addr); err == nil {
				marks.Lock()
				defer marks.Unlock()
				marks.open = append(marks.open, mark)
				return addr, l.Close()
			}
			err = errors.Join(err, mark.Close())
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

// Must returns an address like New, and ends the test if there is none.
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
