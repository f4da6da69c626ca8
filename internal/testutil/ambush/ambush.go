// Package ambush lets a test act between two statements that the product sends to a database.
package ambush

import (
	"bytes"
	"io"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/proxy"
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
	p := &Proxy{trigger: []byte(trigger), action: action}
	u.Host = proxy.To(t, u.Host, p.watch).Addr
	p.URL = u.String()
	return p
}

// watch is the filter of one connection.
func (p *Proxy) watch(requests, answers io.Reader) (io.Reader, io.Reader) {
	var isAmbushed atomic.Bool
	holdBack := func(b []byte) {
		if bytes.Contains(b, p.trigger) && p.hasActed.CompareAndSwap(false, true) {
			p.action()
			isAmbushed.Store(true)
		}
	}
	record := func(b []byte) {
		if isAmbushed.Load() {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.answers = append(p.answers, b...)
			p.isAnswered.Store(true)
		}
	}
	return proxy.Tap(requests, holdBack), proxy.Tap(answers, record)
}

// IsAnswered reports whether the server has begun to answer the request that was held back.
func (p *Proxy) IsAnswered() bool { return p.isAnswered.Load() }

// Saw reports whether the server has sent a text on that request's connection since the action.
func (p *Proxy) Saw(text string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return bytes.Contains(p.answers, []byte(text))
}
