package lobby

import (
	"net"
	"net/http"
	"time"
)

const (
	maxHTTPConnections = 256
	// httpIdleTimeout exceeds the minute for which load balancers and clients keep a connection.
	// Otherwise they could send a request just as the server closes it.
	httpIdleTimeout = 75 * time.Second
)

// NewHTTPServer returns a server for small requests, which idle or stalled connections cannot exhaust.
//
// All connections stay in its lobby, because a stranger can stall one in any state, such as by not
// reading a response. Each request makes its connection the last to be displaced.
func NewHTTPServer(handler http.Handler) *http.Server {
	l := New(maxHTTPConnections)
	return &http.Server{
		Handler:           handler,
		MaxHeaderBytes:    16 << 10,
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       30 * time.Second, // The server reads a body even if its handler does not.
		IdleTimeout:       httpIdleTimeout,
		ConnState: func(conn net.Conn, state http.ConnState) {
			switch state {
			case http.StateNew:
				l.Enter(conn)
			case http.StateActive:
				if l.Leave(conn) {
					l.Enter(conn)
				}
			case http.StateClosed, http.StateHijacked:
				l.Leave(conn)
			}
		},
	}
}
