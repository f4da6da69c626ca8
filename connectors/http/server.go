package http

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/net/netutil"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
)

const (
	maxHeaderBytes  = 16 << 10
	connectionBytes = 32 << 10 // estimated memory of a connection: buffers, headers and stacks
)

// server is a reader whose inbox is filled by an HTTP server.
type server struct {
	*inbox
	http   *http.Server
	served chan error
}

// shutdownTimeout bounds the wait for final responses to be sent.
const shutdownTimeout = 5 * time.Second

// checkListener tests the certificate and the address, but accepts no connection.
func (s Source) checkListener(ctx context.Context, resumes bool) {
	if _, err := tls.LoadX509KeyPair(s.CertFile, s.KeyFile); s.CertFile != "" && err != nil {
		dryrun.Problem(ctx, invalid("read the certificate: %w", err))
	}
	switch l, err := new(net.ListenConfig).Listen(ctx, "tcp", s.Listen); {
	case err == nil:
		l.Close()
	case resumes && errors.Is(err, syscall.EADDRINUSE):
		dryrun.Note(ctx, "%s is in use, which is expected only while the job is running", s.Listen)
	default:
		dryrun.Problem(ctx, invalid("listen on %s: %w; choose another address, or free this one", s.Listen, err))
	}
}

func serve(ctx context.Context, s Source, h *handler) (connectors.Reader, error) {
	var config tls.Config
	if s.CertFile != "" {
		cert, err := tls.LoadX509KeyPair(s.CertFile, s.KeyFile)
		if err != nil {
			return nil, invalid("read the certificate: %w", err)
		}
		config.Certificates = []tls.Certificate{cert}
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", s.Listen)
	if err != nil {
		return nil, invalid("listen on %s: %w", s.Listen, err)
	}
	connections := maxConnections(h.budget.limit)
	l = netutil.LimitListener(l, int(connections))
	if s.CertFile != "" {
		l = tls.NewListener(l, &config)
	}
	out := &server{inbox: h.inbox, served: make(chan error, 1)}
	out.http = newHTTPServer(h, connections)
	go func() { out.served <- out.http.Serve(l) }()
	return out, nil
}

// Close implements connectors.Reader. Uncommitted requests get status 503.
func (s *server) Close() error {
	if s.http == nil {
		return nil
	}
	s.inbox.close()
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	if err := s.http.Shutdown(ctx); err != nil {
		_ = s.http.Close() // some clients are not reading their responses
	}
	err := <-s.served
	s.http = nil
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

// maxConnections returns how many connections the server accepts at a time. Further clients wait in
// the kernel's backlog, so that they exhaust neither memory nor the file descriptors of
// checkpoints.
func maxConnections(memory int64) int64 {
	n := uint64(max(64, memory/connectionBytes))
	var files syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) == nil {
		n = min(n, files.Cur/2)
	}
	return int64(n)
}

// newHTTPServer returns a server that stops keeping connections alive once half of the limit is in
// use. Otherwise idle clients would lock out the clients in the backlog.
func newHTTPServer(h http.Handler, connections int64) *http.Server {
	var open atomic.Int64
	ctx, cancel := context.WithCancel(context.Background())
	s := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if open.Load() > connections/2 {
				w.Header().Set("Connection", "close")
			}
			h.ServeHTTP(w, r)
		}),
		ConnState: func(_ net.Conn, state http.ConnState) {
			switch state {
			case http.StateNew:
				open.Add(1)
			case http.StateClosed:
				open.Add(-1)
			}
		},
		BaseContext:       func(net.Listener) context.Context { return ctx },
		ReadHeaderTimeout: stallTimeout,
		ReadTimeout:       bodyTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
	}
	s.RegisterOnShutdown(cancel) // wakes the requests that wait for memory
	return s
}
