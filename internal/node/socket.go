package node

import (
	"context"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/control"
)

// socket lets the sabot command control a standalone process from the same machine.
type socket struct {
	endpoint Endpoint
	run      string // of the endpoint's server
}

// open listens for a term, and returns the companion that passes requests to its driver. A job also
// runs without the socket, for example on a read-only file system. s may be nil.
func (s *socket) open(h *host, t term) (companion func(context.Context) error) {
	nothing := func(context.Context) error { return nil }
	if s == nil {
		return nothing
	}
	if err := s.listen(h, t.start.Manifest); err != nil {
		h.Log.Info("sabot stop and sabot savepoint cannot reach this process", "error", err)
		return nothing
	}
	server := s.endpoint.server
	return func(ctx context.Context) error {
		server.Lead(ctx, t.driver, nil)
		return nil
	}
}

// listen keeps the server of the run's previous term, because clients may be waiting there for the next one.
func (s *socket) listen(h *host, manifest *pb.Manifest) error {
	if s.endpoint.server != nil && s.run == manifest.Run {
		return s.endpoint.server.Link(h.Bucket, manifest)
	}
	s.close(nil)
	server, err := control.ListenLocal(h.Bucket, manifest, h.Clock)
	if err == nil {
		s.endpoint.serve(server)
		s.run = manifest.Run
	}
	return err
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
