package node

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control"
	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/node/autoscale"
	"github.com/sabot-stream/sabot/internal/storage/lease"
	"github.com/sabot-stream/sabot/objstore"
)

// bindTimeout is how long a new leader waits for its predecessor to release the address.
const bindTimeout = 10 * time.Second

// Endpoint serves the control API for the lifetime of a coordinator process, even on a standby. If
// two coordinators on one machine share an address, the second binds it on becoming the leader. The
// owner sets the exported fields, and calls Close at the end.
type Endpoint struct {
	Address   string
	Advertise []string // where standbys reach the leader; empty: derived from Address
	Relays    []string // SOURCE=HOST:PORT: where to accept the connections of a source
	Security  control.Security
	OnLead    func(address string) // is called when workers can connect

	standby standby
	prober  *control.LeaderProbe
	advisor *autoscale.Advisor // may be nil
	server  *control.Server    // nil while another process uses the address
	stop    func()             // of the server
}

// Listen binds the address. Call it before the election, so that a standby can answer status
// requests. After syscall.EADDRINUSE, the endpoint is still usable.
func (e *Endpoint) Listen() error {
	s, err := control.Listen(e.Address, e.Security, clock.Real(), e.standby.status)
	if err != nil {
		return err
	}
	e.serve(s)
	return nil
}

// serve handles the requests of s until Close.
func (e *Endpoint) serve(s *control.Server) {
	ctx, cancel := context.WithCancel(context.Background())
	served := make(chan struct{})
	go func() {
		defer close(served)
		_ = s.Serve(ctx) // if the server fails, workers look for another coordinator
	}()
	e.server, e.stop = s, func() {
		cancel()
		<-served
	}
}

// Network returns the network of the coordinator that uses this endpoint. Call it once.
func (e *Endpoint) Network() Network {
	e.prober = &control.LeaderProbe{Security: e.Security}
	return Network{Accept: e.accept, probe: e.prober, standby: &e.standby,
		advertise: e.Advertise, relays: e.Relays, leaderListeners: e.prober.Listeners, shareAdvice: e.shareAdvice}
}

// shareAdvice lets an autoscaler ask any coordinator, as it does behind a name that has the addresses of all.
func (e *Endpoint) shareAdvice(a *autoscale.Advisor) {
	e.advisor = a
	a.OfLeader = e.prober.Advice
}

func (e *Endpoint) accept(ctx context.Context, d *coord.Driver, leader objstore.Leadership) error {
	_ = e.prober.Close() // stop probing the previous leader
	if err := e.ensureListening(ctx); err != nil {
		return err
	}
	// Advertise our addresses in the lease, so that standbys can probe us instead of polling
	// the bucket.
	var leads func(leadership, standby string) bool
	if h, ok := leader.(*lease.Holder); ok {
		leads = h.HandlePing
		addrs := e.Advertise
		if len(addrs) == 0 {
			addrs = control.AdvertisedAddrs(e.server.Addr())
		}
		h.Announce(addrs)
	}
	if e.advisor != nil {
		e.server.ShareAdvice(e.advisor.JSON)
	}
	e.OnLead(e.server.Addr())
	e.server.Lead(ctx, d, leads)
	return nil
}

// ensureListening binds the address if necessary, retrying while it is in use.
func (e *Endpoint) ensureListening(ctx context.Context) error {
	for began := time.Now(); e.server == nil; {
		err := e.Listen()
		if err != nil && (!errors.Is(err, syscall.EADDRINUSE) || time.Since(began) > bindTimeout) {
			return err
		}
		if err != nil && clock.Real().Sleep(ctx, 100*time.Millisecond) != nil {
			return context.Cause(ctx)
		}
	}
	return nil
}

// Close tells the clients how the coordinator has ended, and stops serving. cause may be nil.
func (e *Endpoint) Close(cause error) {
	if e.server != nil {
		e.server.End(cause)
		e.stop()
	}
	if e.prober != nil {
		_ = e.prober.Close() // if this process never led, it is still open
	}
}
