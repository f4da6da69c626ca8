package control

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/sabot-stream/sabot/internal/control/pb"
)

// Leads implements controlpb.ControlServer.
func (s *Server) Leads(_ context.Context, r *controlpb.LeadsRequest) (*controlpb.LeadsReply, error) {
	if t := s.term.Load(); t == nil || t.leads == nil || !t.leads(r.Leadership, r.Standby) {
		return nil, status.Error(codes.FailedPrecondition, "this coordinator does not lead the job")
	}
	return &controlpb.LeadsReply{}, nil
}

// Ping implements controlpb.ControlServer.
func (s *Server) Ping(context.Context, *controlpb.PingRequest) (*controlpb.PingReply, error) {
	return &controlpb.PingReply{}, nil
}

// maxReach bounds the number of addresses that Reach returns.
const maxReach = 4

// AdvertisedAddrs returns the addresses at which other processes can reach the server. If it listens on all
// interfaces, these are the addresses of this machine, except for those that only this machine can
// use.
func (s *Server) AdvertisedAddrs() []string {
	host, port, err := net.SplitHostPort(s.Addr())
	if ip := net.ParseIP(host); err != nil || ip == nil || !ip.IsUnspecified() {
		return []string{s.Addr()}
	}
	var addrs []string
	all, _ := net.InterfaceAddrs() // on an error, no address is known
	for _, a := range all {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() && len(addrs) < maxReach {
			addrs = append(addrs, net.JoinHostPort(n.IP.String(), port))
		}
	}
	return addrs
}

// LeaderProbe asks coordinators whether they lead. It keeps its connection between calls. It is not safe
// for concurrent use.
type LeaderProbe struct {
	Security Security

	addr   string  // the last address that answered; empty: none
	client *Client // connected to addr; nil: not connected
}

// Probe returns nil if the coordinator at one of the addresses holds a leadership. standby is the
// name of this process.
//
// Once an address has answered, only that one is asked, because others of the same machine may
// belong to networks in which nothing answers. If it fails, the next call tries it once more on a
// new connection, and later calls try all addresses again.
func (a *LeaderProbe) Probe(ctx context.Context, addrs []string, leadership, standby string) error {
	r := &controlpb.LeadsRequest{Leadership: leadership, Standby: standby}
	if a.client != nil && slices.Contains(addrs, a.addr) {
		_, err := a.client.Leads(ctx, r)
		if err == nil {
			return nil
		}
		return errors.Join(askError(a.addr, meaning(err)), a.Close())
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

// search asks all addresses at once and keeps a connection that answers.
func (a *LeaderProbe) search(ctx context.Context, addrs []string, r *controlpb.LeadsRequest) error {
	clients, errs := make([]*Client, len(addrs)), make([]error, len(addrs))
	var wg sync.WaitGroup
	for i, addr := range addrs {
		wg.Go(func() {
			c, err := Dial(addr, a.Security)
			if err == nil {
				clients[i] = c
				_, err = c.Leads(ctx, r)
			}
			errs[i] = ConvertError(err)
		})
	}
	wg.Wait()
	for i, c := range clients {
		switch {
		case c == nil:
		case errs[i] == nil && a.client == nil:
			a.addr, a.client = addrs[i], c
		default:
			errs[i] = errors.Join(errs[i], c.Close())
		}
	}
	if a.client != nil {
		return nil
	}
	for i := range errs {
		errs[i] = askError(addrs[i], errs[i])
	}
	return errors.Join(errs...)
}

// askError adds the address to the error of a request.
func askError(addr string, err error) error {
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
	return c.Close()
}
