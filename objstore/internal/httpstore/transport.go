package httpstore

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot/connectors/silence"
)

// Transport carries the requests of one bucket over the connections of the process. It enforces the
// deadline on progress, and notes the store's clock and its throttling. The zero value is ready to use, and
// it is safe for concurrent use.
type Transport struct {
	lastDate  atomic.Pointer[date]
	throttled atomic.Pointer[time.Time] // when the store last asked to slow down
}

// date is a reading of the store's clock.
type date struct{ store, received time.Time }

// deadlineKey is the context key of a request's deadline on progress.
type deadlineKey struct{}

func withDeadline(ctx context.Context, silent time.Duration) context.Context {
	return context.WithValue(ctx, deadlineKey{}, silent)
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	deadline, _ := r.Context().Value(deadlineKey{}).(time.Duration)
	response, err := silence.Transport{Base: pool(r.URL.Scheme), Limit: deadline}.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	now := time.Now()
	// The date of a cached response is that of the original.
	if at, err := http.ParseTime(response.Header.Get("Date")); err == nil && response.Header.Get("Age") == "" {
		t.lastDate.Store(&date{at, now})
	}
	if isThrottling(response.StatusCode) {
		t.throttled.Store(&now)
	}
	if deadline > 0 {
		response.Body = &pacedBody{ReadCloser: response.Body, due: now.Add(deadline)}
	}
	return response, nil
}

// minBytesPerSecond is the rate below which a response counts as stalled. No working link is that slow.
const minBytesPerSecond = 1 << 10

// pacedBody fails a response that trickles, and would therefore never miss a deadline on progress.
type pacedBody struct {
	io.ReadCloser
	due time.Time // when more bytes must have arrived
}

func (p *pacedBody) Read(b []byte) (int, error) {
	n, err := p.ReadCloser.Read(b)
	p.due = p.due.Add(time.Duration(n) * time.Second / minBytesPerSecond)
	if err == nil && time.Now().After(p.due) {
		return n, errors.New("the response arrives too slowly")
	}
	return n, err
}

// time returns the store's current time, or false if no response has had a date.
func (t *Transport) time() (time.Time, bool) {
	last := t.lastDate.Load()
	if last == nil {
		return time.Time{}, false
	}
	return last.store.Add(time.Since(last.received)), true
}

// isThrottled reports whether the store has recently asked to slow down.
func (t *Transport) isThrottled() bool {
	const recently = 2 * time.Second
	last := t.throttled.Load()
	return last != nil && time.Since(*last) < recently
}

// pools holds the connections of the process, so that a bucket that is opened for a few requests pays for
// no handshake. Its keys are the files of additional certificate authorities, which tests vary.
var pools sync.Map // of *http.Transport

func pool(scheme string) *http.Transport {
	authorities := ""
	if scheme == "https" { // loading certificates takes tens of milliseconds
		authorities = os.Getenv("SSL_CERT_FILE")
	}
	p, ok := pools.Load(authorities)
	if !ok {
		p, _ = pools.LoadOrStore(authorities, newPool(authorities))
	}
	return p.(*http.Transport)
}

// newPool returns a transport for HTTP/1.1. With HTTP/2, all requests would share the bandwidth and the
// fate of one connection.
func newPool(authorities string) *http.Transport {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	// If the file is unusable, the handshake reports the unknown authority.
	if certificates, err := os.ReadFile(authorities); err == nil {
		if config.RootCAs, err = x509.SystemCertPool(); err != nil {
			config.RootCAs = x509.NewCertPool()
		}
		config.RootCAs.AppendCertsFromPEM(certificates)
	}
	return &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         (&net.Dialer{Timeout: silence.Limit}).DialContext,
		TLSClientConfig:     config,
		TLSHandshakeTimeout: silence.Limit,
		MaxIdleConnsPerHost: 128,
		IdleConnTimeout:     time.Minute,
		DisableCompression:  true, // an object with a content encoding must arrive as it is stored
	}
}
