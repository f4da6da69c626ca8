package silence

import (
	"cmp"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"
)

// Transport is an http.RoundTripper whose requests fail if they make no progress, from the dial to
// the end of the response's body. It then closes the request's connection, and the idle ones of
// Base.
type Transport struct {
	Base  http.RoundTripper // nil: http.DefaultTransport
	Limit time.Duration     // for a server that may think for longer, or must not; 0: Limit
}

func (t Transport) base() http.RoundTripper { return cmp.Or(t.Base, http.DefaultTransport) }

// CloseIdleConnections closes the idle connections of Base.
func (t Transport) CloseIdleConnections() {
	if pool, ok := t.base().(interface{ CloseIdleConnections() }); ok {
		pool.CloseIdleConnections()
	}
}

// RoundTrip implements http.RoundTripper.
func (t Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancel(r.Context())
	var conn atomic.Pointer[net.Conn]
	w := newWatch(ctx, r.URL.Host, t.Limit, func() {
		t.CloseIdleConnections()
		c := conn.Load()
		if c == nil || !isHTTP2(*c) {
			cancel() // If the connection were closed first, Base might repeat the request.
			if c != nil {
				withoutTLS(*c).Close()
			}
			return
		}
		// HTTP/2 would only cancel the stream, and send the retry the same way. So the request must fail
		// through the end of its connection, which Base has taken out of its pool by then.
		withoutTLS(*c).Close()
		time.AfterFunc(time.Second, cancel)
	})
	finish := func() {
		w.stop()
		cancel()
	}
	r = r.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(got httptrace.GotConnInfo) { conn.Store(&got.Conn) },
	}))
	if r.Body != nil && r.Body != http.NoBody {
		r.Body = upload{r.Body, w}
	}
	w.beginWait()
	response, err := t.base().RoundTrip(r)
	w.endWait(err == nil)
	if err != nil {
		finish()
		return nil, w.explain(err)
	}
	response.Body = download{response.Body, w, finish}
	return response, nil
}

func isHTTP2(conn net.Conn) bool {
	secure, ok := conn.(*tls.Conn)
	return ok && secure.ConnectionState().NegotiatedProtocol == "h2"
}

// upload is the body of a request. The transport reads more of it whenever it has sent the last
// part.
type upload struct {
	io.ReadCloser
	watch *watch
}

func (u upload) Read(b []byte) (int, error) {
	u.watch.update(u.watch.startOver)
	defer u.watch.pause()()
	return u.ReadCloser.Read(b)
}

// download is the body of a response.
type download struct {
	io.ReadCloser
	watch  *watch
	finish func()
}

func (d download) Read(b []byte) (int, error) {
	d.watch.beginWait()
	n, err := d.ReadCloser.Read(b)
	d.watch.endWait(n > 0)
	if err == io.EOF {
		return n, err
	}
	return n, d.watch.explain(err)
}

func (d download) Close() error {
	defer d.finish()
	return d.ReadCloser.Close()
}
