package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/pb"
)

// Leads implements controlpb.ControlServer.
func (s *Server) Leads(_ context.Context, r *controlpb.LeadsRequest) (*controlpb.LeadsReply, error) {
	t := cmp.Or(s.term.Load(), s.paused.Load())
	if t == nil || t.leads == nil || !t.leads(r.Leadership, r.Standby) {
		return nil, status.Error(codes.FailedPrecondition, "this coordinator does not lead the job")
	}
	reply := &controlpb.LeadsReply{Listeners: t.driver.Listeners()}
	if advice := s.advice.Load(); advice != nil {
		reply.Advice = (*advice)()
	}
	return reply, nil
}

// ShareAdvice sets the source of LeaderProbe.Advice for the standbys. It must be safe for concurrent use.
func (s *Server) ShareAdvice(advice func() []byte) { s.advice.Store(&advice) }

// Ping implements controlpb.ControlServer.
func (s *Server) Ping(context.Context, *controlpb.PingRequest) (*controlpb.PingReply, error) {
	return &controlpb.PingReply{}, nil
}

// maxAdvertised bounds the number of addresses that AdvertisedAddrs returns.
const maxAdvertised = 4

// AdvertisedAddrs returns the addresses at which other processes can reach a listener. For a
// wildcard listener, these are the machine's global unicast addresses.
func AdvertisedAddrs(listener string) []string {
	host, port, err := net.SplitHostPort(listener)
	if ip := net.ParseIP(host); err != nil || ip == nil || !ip.IsUnspecified() {
		return []string{listener}
	}
	var addrs []string
	all, _ := net.InterfaceAddrs() // on an error, no address is known
	for _, a := range all {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() && len(addrs) < maxAdvertised {
			addrs = append(addrs, net.JoinHostPort(n.IP.String(), port))
		}
	}
	return addrs
}

// LeaderProbe is a standby's liveness check of the leader. It reuses its connection, and is not
// safe for concurrent use, except for Listeners and Advice.
type LeaderProbe struct {
	Security Security

	addr   string  // the last address that answered; empty: none
	client *Client // connected to addr; nil: not connected

	reply atomic.Pointer[controlpb.LeadsReply] // the last one; nil: not connected
}

// Listeners returns coord.Driver.Listeners of the leader as of the last probe, or nil if that has failed.
func (a *LeaderProbe) Listeners() map[string]string {
	return a.reply.Load().GetListeners()
}

// Advice returns the leader's scaling advice as of the last probe, or nil.
func (a *LeaderProbe) Advice() []byte { return a.reply.Load().GetAdvice() }

// Probe returns nil if a coordinator at one of addrs holds the given leadership. standby names this
// process.
//
// Probe sticks to an address that has responded, because the leader's other addresses may be
// unroutable. After a failure, it retries that address once on a new connection, and then tries all
// addresses again. If nothing listens there any more, the error matches syscall.ECONNREFUSED.
func (a *LeaderProbe) Probe(ctx context.Context, addrs []string, leadership, standby string) error {
	known := a.addr
	err := a.ask(ctx, addrs, &controlpb.LeadsRequest{Leadership: leadership, Standby: standby})
	// An error of kind Invalid is an answer.
	if err != nil && base.KindOf(err) != base.Invalid && slices.Contains(addrs, known) && isClosed(ctx, known) {
		return probeError(known, syscall.ECONNREFUSED)
	}
	return err
}

// isClosed reports whether a port refuses connections. gRPC gives that reason only as text. A process that
// is dying may close its connections before its listener, so a port that is open gets a few more attempts.
func isClosed(ctx context.Context, addr string) bool {
	const attempts, pause = 10, 10 * time.Millisecond
	for range attempts {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if err == nil {
			_ = conn.Close() // nothing was written
		} else if !errors.Is(err, syscall.ECONNRESET) {
			return errors.Is(err, syscall.ECONNREFUSED)
		}
		if clock.Real().Sleep(ctx, pause) != nil {
			break
		}
	}
	return false
}

// AwaitDisconnect blocks until ctx ends, or the connection of the last successful Probe breaks.
func (a *LeaderProbe) AwaitDisconnect(ctx context.Context) {
	if a.client == nil {
		<-ctx.Done()
		return
	}
	a.client.conn.WaitForStateChange(ctx, connectivity.Ready)
}

func (a *LeaderProbe) ask(ctx context.Context, addrs []string, r *controlpb.LeadsRequest) error {
	if a.client != nil && slices.Contains(addrs, a.addr) {
		reply, err := a.client.Leads(ctx, r)
		if err == nil {
			a.reply.Store(reply)
			return nil
		}
		return errors.Join(probeError(a.addr, ConvertError(err)), a.Close())
	}
	if err := a.Close(); err != nil {
		return err
	}
	if slices.Contains(addrs, a.addr) {
		addrs = []string{a.addr}
	}
	a.addr = ""
	return a.search(ctx, addrs, r)
}

// search probes all addresses concurrently and keeps one successful connection.
func (a *LeaderProbe) search(ctx context.Context, addrs []string, r *controlpb.LeadsRequest) error {
	clients, errs := make([]*Client, len(addrs)), make([]error, len(addrs))
	replies := make([]*controlpb.LeadsReply, len(addrs))
	// The probes share a deadline, so in sequence one unreachable address could use all of it.
	var wg sync.WaitGroup
	for i, addr := range addrs {
		wg.Go(func() {
			c, err := Dial(addr, a.Security)
			if err == nil {
				clients[i] = c
				replies[i], err = c.Leads(ctx, r)
			}
			errs[i] = ConvertError(err)
		})
	}
	wg.Wait()
	// Several addresses may reach the leader. All other connections must be closed, or they leak.
	for i, c := range clients {
		switch {
		case c == nil:
		case errs[i] == nil && a.client == nil:
			a.addr, a.client = addrs[i], c
			a.reply.Store(replies[i])
		default:
			errs[i] = errors.Join(errs[i], c.Close())
		}
	}
	if a.client != nil {
		return nil
	}
	for i := range errs {
		errs[i] = probeError(addrs[i], errs[i])
	}
	return errors.Join(errs...)
}

// probeError adds the address to the error of a request.
func probeError(addr string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("ask the coordinator at %s whether it leads: %w", addr, err)
}

// Close closes the connection, if there is one. The next Ask opens a new one.
func (a *LeaderProbe) Close() error {
	if a.client == nil {
		return nil
	}
	c := a.client
	a.client = nil
	a.reply.Store(nil)
	return c.Close()
}
