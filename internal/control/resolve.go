package control

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
)

// resolveTimeout bounds the time by which a name that does not resolve delays the other addresses.
const resolveTimeout = time.Second

// Target is one machine that may run a coordinator.
type Target struct {
	Addr string // as the user has written it, which is the name in the coordinator's certificate
	IP   string // empty: any address of the name
}

func (t Target) String() string {
	if t.IP == "" {
		return t.Addr
	}
	return t.Addr + " (" + t.IP + ")"
}

// Dial is like the function Dial.
func (t Target) Dial(sec Security) (*Client, error) {
	if t.IP == "" {
		return Dial(t.Addr, sec)
	}
	_, port, _ := net.SplitHostPort(t.Addr) // Resolve has parsed it.
	return Dial(t.Addr, sec, grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(t.IP, port))
	}))
}

// Resolve returns a target for each IP address of each HOST:PORT. One name may stand for the leader and its
// standbys, and a dialer would stop at the first of them that accepts a connection. A name that does not resolve
// is left to the dialer, which reports the error.
func Resolve(ctx context.Context, addrs []string) []Target {
	return resolve(ctx, addrs, net.DefaultResolver.LookupHost)
}

func resolve(ctx context.Context, addrs []string, lookUp func(context.Context, string) ([]string, error)) []Target {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	targets := make([][]Target, len(addrs))
	var lookups sync.WaitGroup
	for i, addr := range addrs {
		addr = strings.TrimSpace(addr)
		targets[i] = []Target{{Addr: addr}}
		host, _, err := net.SplitHostPort(addr)
		// A proxy resolves the name itself, and may be the only way to the coordinator.
		proxy, _ := http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: "https", Host: addr}})
		if err != nil || proxy != nil || strings.HasPrefix(addr, socketScheme) {
			continue
		}
		lookups.Go(func() {
			if ips, _ := lookUp(ctx, host); len(ips) > 1 {
				targets[i] = nil
				for _, ip := range ips {
					targets[i] = append(targets[i], Target{addr, ip})
				}
			}
		})
	}
	lookups.Wait()
	return slices.Concat(targets...)
}
