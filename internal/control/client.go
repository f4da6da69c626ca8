package control

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/pb"
)

const (
	// dialTimeout bounds the attempt to connect to one address.
	dialTimeout = 3 * time.Second
	// redialAfter is how soon Connect tries an address again while it waits for the others.
	redialAfter = 300 * time.Millisecond
	// A worker pings every aliveEvery, so that it detects a dead leader by the time a standby has
	// taken over. gRPC keepalives would need 13 s, because clients may send only one every ten
	// seconds.
	aliveEvery   = time.Second
	aliveTimeout = 4 * time.Second
)

// Client is a connection to a coordinator, for tools.
type Client struct {
	controlpb.ControlClient
	conn *grpc.ClientConn
}

// Close ends the connection.
func (c *Client) Close() error { return c.conn.Close() }

// Dial returns a client for the coordinator at an address. It makes no request.
func Dial(addr string, sec Security, more ...grpc.DialOption) (*Client, error) {
	target := "passthrough:///" + addr
	if strings.HasPrefix(addr, socketScheme) { // the permissions of its folder protect it
		target, sec = addr, Security{PlainToken: true}
	}
	opts, err := sec.client(addr)
	if err != nil {
		return nil, err
	}
	opts = append(opts,
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage), grpc.MaxCallSendMsgSize(maxMessage)),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{
			Time:                pingAfter,
			Timeout:             pingTimeout,
			PermitWithoutStream: true,
		}))
	conn, err := grpc.NewClient(target, append(opts, more...)...)
	if err != nil {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("coordinator address %q: %w", addr, err))
	}
	return &Client{controlpb.NewControlClient(conn), conn}, nil
}

// Conn is a worker's connection to its coordinator. It implements worker.Coordinator.
type Conn struct {
	client *Client
	stream grpc.BidiStreamingClient[pb.FromWorker, pb.ToWorker]
	cancel context.CancelFunc
	send   chan struct{} // semaphore that serializes Send
}

// Connect connects a worker to the leading coordinator. It tries all addresses at once, because a
// machine that is down may not even refuse a connection. It fails once every address has failed.
// Until then it redials, so that it neither abandons a slow leader nor overlooks a new one.
func Connect(ctx context.Context, addrs []string, sec Security) (*Conn, error) {
	return connectToAny(ctx, Resolve(ctx, addrs), sec)
}

func connectToAny(ctx context.Context, targets []Target, sec Security) (*Conn, error) {
	type answer struct {
		index int
		conn  *Conn
		err   error
	}
	answers := make(chan answer)
	trying, enough := context.WithCancel(ctx)
	defer enough()
	var dialers sync.WaitGroup
	for i, target := range targets {
		dialers.Go(func() {
			for {
				c, err := connect(trying, target, sec)
				answers <- answer{i, c, err}
				if err == nil || clock.Real().Sleep(trying, redialAfter) != nil {
					return
				}
			}
		})
	}
	go func() {
		dialers.Wait()
		close(answers)
	}()
	var found *Conn
	errs := make([]error, len(targets)) // the first error of each address
	for a := range answers {
		switch {
		case a.err != nil:
			if errs[a.index] == nil {
				errs[a.index] = a.err
			}
		case found == nil:
			found = a.conn
		default:
			_ = a.conn.Close() // leaders can overlap briefly; either will do
		}
		if found != nil || !slices.Contains(errs, nil) {
			enough()
		}
	}
	if found != nil {
		return found, nil
	}
	// No leader was found. A rejected token or version is permanent, so it takes precedence.
	for i, err := range errs {
		if base.KindOf(err) == base.Invalid {
			return nil, err
		}
		errs[i] = fmt.Errorf("%s: %w", targets[i], err)
	}
	return nil, base.WithKind(base.Retry, fmt.Errorf("no coordinator is available: %w", errors.Join(errs...)))
}

// connect opens a worker stream. A leader identifies itself by sending headers immediately.
func connect(ctx context.Context, target Target, sec Security) (*Conn, error) {
	client, err := target.Dial(sec)
	if err != nil {
		return nil, err
	}
	life, cancel := context.WithCancel(context.WithoutCancel(ctx))
	late := time.AfterFunc(dialTimeout, cancel)
	defer late.Stop()
	defer context.AfterFunc(ctx, cancel)()
	st, err := client.Work(life)
	if err == nil {
		if header, _ := st.Header(); header != nil { // Recv returns the error again
			c := &Conn{client, st, cancel, make(chan struct{}, 1)}
			c.send <- struct{}{}
			go c.watch(life)
			return c, nil
		}
		_, err = st.Recv()
	}
	if life.Err() != nil {
		err = errors.New("no answer within the timeout")
	}
	cancel()
	return nil, errors.Join(ConvertError(err), client.Close())
}

// watch closes the connection when a ping times out.
func (c *Conn) watch(life context.Context) {
	defer c.cancel()
	for clock.Real().Sleep(life, aliveEvery) == nil {
		ctx, cancel := context.WithTimeout(life, aliveTimeout)
		_, err := c.client.Ping(ctx, &controlpb.PingRequest{})
		late := ctx.Err() != nil
		cancel()
		if err != nil && late {
			return
		}
	}
}

// LeaderError is a retryable error from the leader itself. The caller need not try other
// coordinators.
type LeaderError struct{ error }

// ConvertError converts a gRPC status to a plain message of kind Invalid or Retry. It returns nil
// and other errors unchanged.
func ConvertError(err error) error {
	s, ok := status.FromError(err)
	if err == nil || !ok {
		return err
	}
	if standby := standbyIn(s); standby != nil {
		return base.WithKind(base.Retry, standby)
	}
	text := errors.New(s.Message())
	switch s.Code() {
	case codes.Unauthenticated, codes.InvalidArgument, codes.FailedPrecondition, codes.NotFound,
		codes.Unimplemented, codes.ResourceExhausted:
		return base.WithKind(base.Invalid, text)
	case codes.Aborted:
		return base.WithKind(base.Retry, &LeaderError{text})
	}
	return base.WithKind(base.Retry, text)
}

// Send implements worker.Coordinator.
func (c *Conn) Send(ctx context.Context, m *pb.FromWorker) error {
	if r := m.GetRegister(); r != nil {
		r.Protocol = Protocol
		for source, address := range r.Listeners {
			r.Listeners[source] = c.reachable(address)
		}
	}
	select {
	case <-c.send:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	defer func() { c.send <- struct{}{} }()
	if err := sendParts(c.stream.Send, m); err != nil {
		return base.WithKind(base.Retry, fmt.Errorf("send to the coordinator: %w", err))
	}
	return nil
}

// reachable completes a listen address that stands for all interfaces, with the IP address from which
// this worker has reached the coordinator. The coordinator itself may see that of a proxy.
func (c *Conn) reachable(listen string) string {
	host, port, err := net.SplitHostPort(listen)
	if err != nil || (host != "" && !net.ParseIP(host).IsUnspecified()) {
		return listen
	}
	if p, ok := peer.FromContext(c.stream.Context()); ok {
		if local, ok := p.LocalAddr.(*net.TCPAddr); ok {
			return net.JoinHostPort(local.IP.String(), port)
		}
	}
	return listen // a Unix socket connects the two, so they share a machine
}

// Recv implements worker.Coordinator.
func (c *Conn) Recv(ctx context.Context) (*pb.ToWorker, error) {
	stop := context.AfterFunc(ctx, c.cancel)
	defer stop()
	m, err := c.stream.Recv()
	if err != nil {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		return nil, fmt.Errorf("the connection to the coordinator ended: %w", ConvertError(err))
	}
	return m, nil
}

// Close closes the connection.
func (c *Conn) Close() error {
	c.cancel()
	return c.client.Close()
}
