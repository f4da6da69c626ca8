package node

import (
	"context"

	"github.com/sabot-stream/sabot/internal/control"
)

// socket lets the sabot command control a standalone process from the same machine.
type socket struct{ endpoint Endpoint }

// open listens for a term, and returns the companion that passes requests to its driver. A job also
// runs without the socket, for example on a read-only file system. s may be nil.
func (s *socket) open(h *host, t term) (companion func(context.Context) error) {
	nothing := func(context.Context) error { return nil }
	if s == nil {
		return nothing
	}
	s.close(nil) // of the previous term
	server, err := control.ListenLocal(h.Bucket, t.start.Manifest, h.Clock)
	if err != nil {
		h.Log.Info("sabot stop and sabot savepoint cannot reach this process", "error", err)
		return nothing
	}
	s.endpoint.serve(server)
	return func(ctx context.Context) error {
		server.Lead(ctx, t.driver, nil)
		return nil
	}
}

// stopRequested reports whether a client has asked the last term to stop. s may be nil.
func (s *socket) stopRequested() bool {
	return s != nil && s.endpoint.server != nil && s.endpoint.server.StopRequested()
}

// close passes the outcome of the last term to the clients that wait for a stop. s may be nil.
func (s *socket) close(outcome error) {
	if s != nil {
		s.endpoint.Close(outcome)
		s.endpoint.server = nil
	}
}
