package control

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/pb"
	"github.com/sabot-stream/sabot/internal/coord"
)

// Protocol is the version of the messages between workers and coordinators. All processes of a job
// must have the same one, because workers read each other's shuffle objects.
const Protocol = 7

const (
	// maxMessage is the maximum size of a message. The manifest of a very large job has several
	// megabytes.
	maxMessage = 64 << 20
	// maxHeaders is the maximum size of the headers of a call, which are read before the token is
	// checked.
	maxHeaders = 16 << 10
	// callWindow and connWindow are the HTTP/2 flow-control windows. By default, gRPC grows both to
	// 16 MiB for a fast client.
	callWindow = 256 << 10
	connWindow = 1 << 20
)

// gRPC keepalives detect half-open connections.
const (
	pingAfter   = 2 * time.Second
	pingTimeout = 3 * time.Second
)

// Server is a coordinator's gRPC server. A leader serves workers, tools and standbys. A standby
// only reports its own state.
type Server struct {
	controlpb.UnimplementedControlServer
	listener net.Listener
	grpc     *grpc.Server
	clock    clock.Clock
	term     atomic.Pointer[term]          // nil on a standby
	paused   atomic.Pointer[term]          // the last term, while the process prepares one with a new plan
	sockets  []string                      // further paths of a local server; see Link
	standby  func() StandbyState           // may be nil
	ended    chan struct{}                 // closed by End
	outcome  error                         // set by End
	advice   atomic.Pointer[func() []byte] // see ShareAdvice
	stopping atomic.Bool                   // a client has asked for a stop
}

// term is a period during which the process leads its job.
type term struct {
	driver *coord.Driver
	leads  func(leadership, standby string) bool // nil: the bucket has no leases
	over   context.Context                       //nolint:containedctx // done when workers must disconnect
	served atomic.Int64                          // connected workers
	next   chan struct{}                         // closed when another term has begun
}

// Listen returns a server that listens on addr. standby reports the state of the process while it
// is not the leader. It may be nil, and must be safe for concurrent use.
func Listen(addr string, sec Security, c clock.Clock, standby func() StandbyState) (*Server, error) {
	var l *guard
	opts, err := sec.server(addr, func(from string) { l.admit(from) })
	if err != nil {
		return nil, err
	}
	tcp, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("listen for workers: %w", err))
	}
	l = guardListener(tcp)
	opts = append(
		opts, grpc.MaxRecvMsgSize(maxReceive), grpc.MaxSendMsgSize(maxMessage), grpc.MaxConcurrentStreams(maxStreams),
		grpc.InitialWindowSize(callWindow), grpc.InitialConnWindowSize(connWindow), grpc.MaxHeaderListSize(maxHeaders),
		grpc.ConnectionTimeout(authTimeout),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: pingAfter, Timeout: pingTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: pingAfter / 2, PermitWithoutStream: true}))
	s := &Server{listener: l, grpc: grpc.NewServer(opts...), clock: c, standby: standby, ended: make(chan struct{})}
	controlpb.RegisterControlServer(s.grpc, s)
	return s, nil
}

// Addr returns the address on which the server listens.
func (s *Server) Addr() string { return s.listener.Addr().String() }

// Serve handles requests until ctx is done, and then closes all connections. It must be called
// once, even if the process never leads.
func (s *Server) Serve(ctx context.Context) error {
	stop := context.AfterFunc(ctx, s.shutdown)
	defer stop()
	err := s.grpc.Serve(s.listener)
	if ctx.Err() != nil || errors.Is(err, grpc.ErrServerStopped) {
		return nil
	}
	return fmt.Errorf("serve workers: %w", err)
}

// Lead passes workers and requests on to a driver until ctx is done. It then waits briefly, so that
// the workers receive the driver's last messages.
//
// leads reports whether this process holds the leadership that a standby asks about. It must be
// safe for concurrent use, and is nil if the bucket has no leases.
func (s *Server) Lead(ctx context.Context, d *coord.Driver, leads func(leadership, standby string) bool) {
	over, end := context.WithCancel(context.Background())
	defer end()
	t := &term{driver: d, leads: leads, over: over, next: make(chan struct{})}
	if s.stopping.Load() { // the request came too late for the previous term
		d.RequestStop()
	}
	s.term.Store(t)
	if previous := s.paused.Swap(nil); previous != nil {
		close(previous.next)
	}
	<-ctx.Done()
	if d.Replan() != nil {
		s.paused.Store(t)
	}
	s.term.Store(nil)
	for left := shutdownGrace; left > 0 && t.served.Load() > 0; left -= shutdownGrace / 50 {
		time.Sleep(shutdownGrace / 50)
	}
}

// End passes the coordinator's outcome to the callers that wait for the job to stop. It must be
// called at most once, after the process has given up its leadership.
func (s *Server) End(outcome error) {
	for _, path := range s.sockets {
		_ = os.Remove(path) // the next process removes it otherwise
	}
	s.paused.Store(nil)
	s.outcome = outcome
	close(s.ended)
}

// Close releases the address of a server for which Serve has not been called.
func (s *Server) Close() error { return s.listener.Close() }

// leading returns the current term, or the StandbyError of a process that does not lead.
func (s *Server) leading() (*term, error) {
	if t := s.term.Load(); t != nil {
		return t, nil
	}
	return nil, s.standbyError()
}

// awaitLeading is like leading, but waits for the next term if the last one has ended for a new plan.
func (s *Server) awaitLeading(ctx context.Context) (*term, error) {
	if t := s.paused.Load(); t != nil {
		select {
		case <-t.next:
		case <-s.ended:
		case <-ctx.Done():
			return nil, unavailable(ctx.Err())
		}
	}
	return s.leading()
}

// shutdownGrace is how long workers have to receive the last messages.
const shutdownGrace = 500 * time.Millisecond

// shutdown closes all connections after a grace period for running calls.
func (s *Server) shutdown() {
	done := make(chan struct{})
	go func() {
		s.grpc.GracefulStop()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(shutdownGrace):
		s.grpc.Stop()
	}
}

// Work implements controlpb.ControlServer.
func (s *Server) Work(st grpc.BidiStreamingServer[pb.FromWorker, pb.ToWorker]) error {
	t, err := s.leading()
	if err != nil {
		return err
	}
	t.served.Add(1)
	defer t.served.Add(-1)
	if err := st.SendHeader(nil); err != nil { // see connect: the header shows that this process leads
		return err
	}
	first, err := st.Recv()
	if err != nil {
		return err
	}
	reg := first.GetRegister()
	switch {
	case reg == nil:
		return status.Error(codes.InvalidArgument, "the first message of a worker must be a registration")
	case reg.Protocol != Protocol:
		return status.Errorf(
			codes.FailedPrecondition,
			"the worker uses protocol version %d and the coordinator %d: run the same version of Sabot in all processes",
			reg.Protocol, Protocol)
	}
	// A pipe connects the stream with the driver, which never waits for the network. The rest of
	// this function copies messages in both directions.
	driverEnd, workerEnd := coord.NewPipe()
	ctx, cancel := context.WithCancelCause(st.Context())
	defer cancel(nil)
	defer context.AfterFunc(t.over, func() { cancel(errors.New("the coordinator no longer leads the job")) })()
	if !t.driver.Attach(ctx, coord.WorkerID(s.clock.Random(8)), boundConn{driverEnd, ctx}) {
		return status.Error(codes.Unavailable, "the coordinator is about to stop")
	}
	if err := workerEnd.Send(ctx, first); err != nil {
		return err
	}
	go func() {
		for {
			m, err := recvParts(st.Recv)
			if err == nil {
				err = workerEnd.Send(ctx, m)
			}
			if err != nil {
				cancel(err)
				return
			}
		}
	}()
	for {
		m, err := workerEnd.Recv(ctx)
		if err != nil {
			if errors.Is(context.Cause(ctx), io.EOF) {
				return nil
			}
			return status.Error(codes.Unavailable, "the connection has ended")
		}
		if err := st.Send(m); err != nil {
			return err
		}
		if m.GetStop() != nil {
			return nil
		}
	}
}

// boundConn is the driver's end of a connection that ends when a context is done.
type boundConn struct {
	coord.Conn
	ctx context.Context //nolint:containedctx // the lifetime of the connection
}

func (h boundConn) Recv(ctx context.Context) (*pb.FromWorker, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop := context.AfterFunc(h.ctx, func() { cancel(errors.New("the worker has disconnected")) })
	defer stop()
	return h.Conn.Recv(ctx)
}

// Stop implements controlpb.ControlServer.
func (s *Server) Stop(ctx context.Context, r *controlpb.StopRequest) (*controlpb.StopReply, error) {
	t, err := s.awaitLeading(ctx)
	if err != nil {
		return nil, err
	}
	s.stopping.Store(true)
	switch {
	case r.SavepointId != "":
		err = s.do(ctx, func(m *coord.Machine, now time.Time) error {
			return m.StopWithSavepoint(r.SavepointId, r.SavepointName, r.Drain, now, now.Add(t.driver.StopTimeout()))
		})
	case r.Drain:
		t.driver.RequestDrain()
	default:
		t.driver.RequestStop()
	}
	if err != nil || !r.Wait {
		return &controlpb.StopReply{}, err
	}
	select {
	case <-s.ended:
		return &controlpb.StopReply{Stopped: true}, leaderError(s.outcome)
	case <-ctx.Done():
		return nil, unavailable(ctx.Err())
	}
}

// StopRequested reports whether a client has asked the leader to stop.
func (s *Server) StopRequested() bool { return s.stopping.Load() }

// Savepoint implements controlpb.ControlServer.
func (s *Server) Savepoint(ctx context.Context, r *controlpb.SavepointRequest) (*controlpb.SavepointReply, error) {
	return &controlpb.SavepointReply{}, s.do(ctx, func(m *coord.Machine, now time.Time) error {
		return m.Savepoint(r.Id, r.Name, now)
	})
}

// RemoveSavepoint implements controlpb.ControlServer.
func (s *Server) RemoveSavepoint(
	ctx context.Context, r *controlpb.RemoveSavepointRequest,
) (*controlpb.RemoveSavepointReply, error) {
	return &controlpb.RemoveSavepointReply{}, s.do(ctx, func(m *coord.Machine, now time.Time) error {
		return m.RemovePin(r.Id, now)
	})
}

// Clone implements controlpb.ControlServer.
func (s *Server) Clone(ctx context.Context, r *controlpb.CloneRequest) (*controlpb.CloneReply, error) {
	return &controlpb.CloneReply{}, s.do(ctx, func(m *coord.Machine, now time.Time) error {
		return m.PinClone(r.Of, r.Id, r.Job, now)
	})
}

// do calls f with the machine and returns its error as a gRPC status.
func (s *Server) do(ctx context.Context, f func(*coord.Machine, time.Time) error) error {
	t, err := s.awaitLeading(ctx)
	if err != nil {
		return err
	}
	var refused error
	err = t.driver.Do(ctx, func(m *coord.Machine, now time.Time) { refused = f(m, now) })
	switch {
	case err != nil:
		return unavailable(err)
	case base.KindOf(refused) == base.Invalid:
		return status.Error(codes.InvalidArgument, refused.Error())
	}
	return leaderError(refused)
}

// Drain implements controlpb.ControlServer.
func (s *Server) Drain(ctx context.Context, r *controlpb.DrainRequest) (*controlpb.DrainReply, error) {
	t, err := s.awaitLeading(ctx)
	if err != nil {
		return nil, err
	}
	found := 0
	err = t.driver.Do(ctx, func(m *coord.Machine, now time.Time) { found = m.Drain(r.Worker, now) })
	switch {
	case err != nil:
		return nil, unavailable(err)
	case found == 0:
		return nil, status.Errorf(codes.NotFound, "there is no worker %q; sabot status lists the workers", r.Worker)
	case found > 1:
		return nil, status.Errorf(
			codes.InvalidArgument, "%d workers are named %q: give the id that sabot status shows", found, r.Worker)
	}
	return &controlpb.DrainReply{}, nil
}

// Rescale implements controlpb.ControlServer.
func (s *Server) Rescale(ctx context.Context, r *controlpb.RescaleRequest) (*controlpb.RescaleReply, error) {
	return &controlpb.RescaleReply{}, s.do(ctx, func(m *coord.Machine, now time.Time) error {
		return m.Rescale(int(r.Partitions), now)
	})
}

// unavailable converts err to a retryable gRPC status.
func unavailable(err error) error { return status.Error(codes.Unavailable, err.Error()) }

// leaderError converts err, which may be nil, to the gRPC status of a LeaderError.
func leaderError(err error) error {
	if err == nil {
		return nil
	}
	return status.Error(codes.Aborted, err.Error())
}
