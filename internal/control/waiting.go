package control

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"google.golang.org/grpc"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/control/pb"
)

// A process that outlives the failure of its job holds no lease, and commands must treat the job as
// one that is not running. Only sabot stop needs to reach that process. It therefore has a socket
// of its own, whose path does not depend on the manifest, which may be damaged.

// waitingSocket returns the path of that socket.
func waitingSocket(bucket, job string) string {
	return socketPrefix(bucket, &pb.Manifest{Job: job}) + "waiting"
}

// waitingServer implements only Stop.
type waitingServer struct {
	controlpb.UnimplementedControlServer
	stop  func()
	ended chan struct{}
}

// Stop implements controlpb.ControlServer.
func (s *waitingServer) Stop(ctx context.Context, r *controlpb.StopRequest) (*controlpb.StopReply, error) {
	s.stop()
	if !r.Wait {
		return &controlpb.StopReply{}, nil
	}
	select {
	case <-s.ended:
		return &controlpb.StopReply{Stopped: true}, nil
	case <-ctx.Done():
		return nil, unavailable(ctx.Err())
	}
}

// ListenWaiting calls stop whenever a command on this machine asks the process of a failed job to
// end. The caller must call end once it has stopped.
func ListenWaiting(bucket, job string, stop func()) (end func(), err error) {
	if err := errors.Join(os.MkdirAll(socketFolder(), 0o700), checkSocketFolder()); err != nil {
		return nil, err
	}
	if addr, ok := FindWaiting(bucket, job); ok {
		return nil, fmt.Errorf("another process of the job listens at %s", addr)
	}
	path := waitingSocket(bucket, job)
	_ = os.Remove(path) // if it exists, its process was killed
	l, err := net.Listen("unix", path)
	if err != nil {
		return nil, err
	}
	s, server, served := &waitingServer{stop: stop, ended: make(chan struct{})}, grpc.NewServer(), make(chan struct{})
	controlpb.RegisterControlServer(server, s)
	go func() {
		defer close(served)
		_ = server.Serve(l) // a signal still stops the process
	}()
	return func() {
		close(s.ended)
		defer time.AfterFunc(shutdownGrace, server.Stop).Stop()
		server.GracefulStop()
		<-served
	}, nil
}

// FindWaiting is like FindLocal for the socket of ListenWaiting.
func FindWaiting(bucket, job string) (addr string, ok bool) {
	return findSocket(waitingSocket(bucket, job))
}
