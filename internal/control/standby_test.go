package control_test

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"

	"go.uber.org/goleak"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control"
	"github.com/sabot-stream/sabot/internal/control/pb"
	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// leading returns the server of a coordinator that holds the leadership "mine".
func leading(t *testing.T, listen string, sec control.Security) (s *control.Server, asked func() []string, end func()) {
	t.Helper()
	s, err := control.Listen(listen, sec, clock.Real(), nil)
	if err != nil {
		t.Fatal(err)
	}
	names := make(chan string, 100)
	ctx, cancel := context.WithCancel(context.Background())
	served := make(chan error, 1)
	go func() { served <- s.Serve(ctx) }()
	over := make(chan struct{})
	go func() {
		defer close(over)
		s.Lead(ctx, coord.NewDriver(coord.Options{}, nil), func(leadership, standby string) bool {
			names <- standby
			return leadership == "mine"
		})
	}()
	tier.Wait(t, "the term to begin", func() bool {
		_, err := s.Leads(ctx, &controlpb.LeadsRequest{Leadership: "mine"})
		return err == nil
	})
	<-names
	return s, func() (got []string) {
			for len(names) > 0 {
				got = append(got, <-names)
			}
			return got
		}, func() {
			cancel()
			<-over
			if err := <-served; err != nil {
				t.Error(err)
			}
		}
}

func ask(t *testing.T, a *control.LeaderProbe, leadership string, addrs ...string) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), tier.Timeout)
	defer cancel()
	return a.Probe(ctx, addrs, leadership, "standby")
}

func TestLeaderProbe(t *testing.T) {
	defer goleak.VerifyNone(t)
	sec := control.Security{TokenFile: tokenFile(t, secret)}
	s, asked, end := leading(t, "127.0.0.1:0", sec)
	a := &control.LeaderProbe{Security: sec}
	for range 2 { // on a new connection, and on the existing one
		if err := ask(t, a, "mine", "127.0.0.1:1", s.Addr()); err != nil {
			t.Fatal(err)
		}
	}
	if got := asked(); !slices.Equal(got, []string{"standby", "standby"}) {
		t.Errorf("asked by %q", got)
	}
	if err := ask(t, a, "another's", s.Addr()); err == nil || !strings.Contains(err.Error(), "does not lead") {
		t.Errorf("another leadership: %v", err)
	}
	if err := ask(t, a, "mine", s.Addr()); err != nil {
		t.Fatal(err)
	}
	end()
	a.AwaitDisconnect(t.Context())
	if err := ask(t, a, "mine", s.Addr()); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a port that has been closed: %v", err)
	}
	if err := ask(t, new(control.LeaderProbe), "mine", s.Addr()); errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a port that has never answered counts as closed: %v", err)
	}
	for range 3 {
		if err := ask(t, a, "mine", s.Addr()); err == nil || !strings.Contains(err.Error(), s.Addr()) {
			t.Errorf("a server that has stopped: %v, want an error with its address", err)
		}
	}
	again, _, end := leading(t, s.Addr(), sec)
	defer end()
	if err := ask(t, a, "mine", again.Addr()); err != nil {
		t.Errorf("a server that was started again: %v", err)
	}
	if err := a.Close(); err != nil {
		t.Error(err)
	}
}

func TestUnauthenticatedStandbys(t *testing.T) {
	defer goleak.VerifyNone(t)
	s, asked, end := leading(t, "127.0.0.1:0", control.Security{TokenFile: tokenFile(t, secret)})
	defer end()
	for name, sec := range map[string]control.Security{
		"no token":      {},
		"another token": {TokenFile: tokenFile(t, "another-secret-of-enough-characters")},
	} {
		a := &control.LeaderProbe{Security: sec}
		err := ask(t, a, "mine", s.Addr())
		if base.KindOf(err) != base.Invalid || !strings.Contains(err.Error(), "--token-file") ||
			strings.Contains(err.Error(), secret) {
			t.Errorf("%s: %v, want to be told of the token", name, err)
		}
		if err := a.Close(); err != nil {
			t.Error(err)
		}
	}
	if got := asked(); len(got) > 0 {
		t.Errorf("it was asked by %q, which is not authenticated", got)
	}
}

// On a folder there are no leases, so the coordinator holds no leadership.
func TestServerWithoutLeadership(t *testing.T) {
	r := serve(t, control.Security{})
	a := &control.LeaderProbe{}
	if err := ask(t, a, "", r.addr); err == nil {
		t.Error("the coordinator claims to hold a leadership")
	}
}

func TestAdvertisedAddrs(t *testing.T) {
	s, err := control.Listen("127.0.0.1:0", control.Security{}, clock.Real(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if got := control.AdvertisedAddrs(s.Addr()); !slices.Equal(got, []string{s.Addr()}) {
		t.Errorf("listening on the loopback, it is reached at %q, want %q", got, s.Addr())
	}
	open, err := control.Listen(
		"0.0.0.0:0", control.Security{TokenFile: tokenFile(t, secret), PlainToken: true}, clock.Real(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close()
	_, port, err := net.SplitHostPort(open.Addr())
	if err != nil {
		t.Fatal(err)
	}
	for _, addr := range control.AdvertisedAddrs(open.Addr()) {
		host, p, err := net.SplitHostPort(addr)
		if ip := net.ParseIP(host); err != nil || p != port || ip == nil || ip.IsLoopback() || ip.IsUnspecified() {
			t.Errorf("listening on all interfaces, it is reached at %q", addr)
		}
	}
}
