// Package ambush lets a test act between two statements that the product sends to a database.
package ambush

import (
	"bytes"
	"io"
	"net"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
)

// Proxy forwards unencrypted connections. It holds back the first request with a given text until an
// action has returned.
type Proxy struct {
	URL string // that of the server, with the proxy's address

	trigger    []byte
	action     func()
	hasActed   atomic.Bool
	isAnswered atomic.Bool

	mu      sync.Mutex
	answers []byte // to the request that was held back, and to later ones on its connection
}

// New starts a proxy for the server of a URL, until the test ends. The action runs in another goroutine.
func New(t testing.TB, server, trigger string, action func()) *Proxy {
	t.Helper()
	u, err := url.Parse(server)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	address := u.Host
	u.Host = listener.Addr().String()
	p := &Proxy{URL: u.String(), trigger: []byte(trigger), action: action}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go p.serve(client, address)
		}
	}()
	return p
}

// tap is a writer that only looks at the bytes.
type tap func([]byte)

func (f tap) Write(b []byte) (int, error) {
	f(b)
	return len(b), nil
}

func (p *Proxy) serve(client net.Conn, address string) {
	defer client.Close()
	server, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer server.Close()
	var isAmbushed atomic.Bool
	go func() {
		defer client.Close()
		_, _ = io.Copy(client, io.TeeReader(server, tap(func(b []byte) { // it ends with either connection
			if isAmbushed.Load() {
				p.mu.Lock()
				defer p.mu.Unlock()
				p.answers = append(p.answers, b...)
				p.isAnswered.Store(true)
			}
		})))
	}()
	_, _ = io.Copy(server, io.TeeReader(client, tap(func(b []byte) { // likewise
		if bytes.Contains(b, p.trigger) && p.hasActed.CompareAndSwap(false, true) {
			p.action()
			isAmbushed.Store(true)
		}
	})))
}

// IsAnswered reports whether the server has begun to answer the request that was held back.
func (p *Proxy) IsAnswered() bool { return p.isAnswered.Load() }

// Saw reports whether the server has sent a text on that request's connection since the action.
func (p *Proxy) Saw(text string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return bytes.Contains(p.answers, []byte(text))
}
