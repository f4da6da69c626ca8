package node

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/control/relay"
	"github.com/sabot-stream/sabot/internal/plan"
)

// startRelays forwards connections to the workers that read the sources of n.relays, until stop is called.
// A standby does so too, because a load balancer may not know which coordinator leads.
func (n Network) startRelays(ctx context.Context, h *host) (stop func(), err error) {
	listeners := func() map[string]string {
		if d := h.activity.driver.Load(); d != nil {
			return d.Listeners()
		}
		return n.leaderListeners()
	}
	// Requests are still acknowledged during the last checkpoint, after ctx has been canceled.
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var relays sync.WaitGroup
	stop = func() {
		cancel()
		relays.Wait()
	}
	for _, flag := range n.relays {
		source, address, ok := strings.Cut(flag, "=")
		if !ok {
			stop()
			return nil, relayError(flag, fmt.Errorf("name a source and an address, as in orders=%s", flag))
		}
		l, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
		if err != nil {
			stop()
			return nil, relayError(flag, err)
		}
		r := &relay.Relay{Locate: func() string { return listeners()[source] }, Log: h.Log.With("source", source)}
		relays.Go(func() { r.Serve(ctx, l) })
	}
	return stop, nil
}

// checkRelays returns an error if a relay could never reach its source. The sources of a SQL job are
// known only once a term has planned it.
func (n Network) checkRelays(p *plan.Plan) error {
	listens := map[string]string{}
	for _, node := range p.Nodes {
		listens[node.Name] = connectors.OfSource(node.Impl).Listen
	}
	for _, flag := range n.relays {
		source, address, _ := strings.Cut(flag, "=")
		switch listen := listens[source]; {
		case listen == "":
			return relayError(flag, fmt.Errorf("the job reads no HTTP source %q: name one that it reads, or remove "+
				"the relay", source))
		case isLoopback(listen) && !isLoopback(address):
			_, port, _ := net.SplitHostPort(listen)
			return relayError(flag, fmt.Errorf("source %q listens on %s, which other machines cannot reach: "+
				"set listen = ':%s'", source, listen, port))
		}
	}
	return nil
}

func relayError(flag string, err error) error {
	return base.WithKind(base.Invalid, fmt.Errorf("--relay %s: %w", flag, err))
}

func isLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(address) // empty on error
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}
