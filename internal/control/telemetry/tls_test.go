package telemetry

import (
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/base/secret"
)

func TestOnlyProbesAndSyncsWorkWithoutTLS(t *testing.T) {
	donor := httptest.NewTLSServer(nil)
	defer donor.Close()
	ok := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	p := newProcess(nil, clock.Real(), func() error { return nil })
	e := Endpoints{TLS: donor.TLS, Page: ok, Sync: ok, Started: func() bool { return true }}
	_, _, err := p.Serve(t.Context(), ":0", e)
	if base.KindOf(err) != base.Invalid {
		t.Errorf("beyond loopback without a token: got %v, want a refusal", err)
	}

	t.Setenv("TOKEN", "a-token-that-is-long-enough")
	if e.Token, err = secret.ReadOr("", "TOKEN"); err != nil {
		t.Fatal(err)
	}
	addr, stop, err := p.Serve(t.Context(), "127.0.0.1:0", e)
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	silent, err := net.Dial("tcp", addr) // must not hold up the other clients
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	for _, c := range []struct {
		method, path     string
		plain, encrypted int
	}{
		{"GET", "/livez", 200, 200},
		{"GET", "/readyz", 200, 200},
		{"GET", "/startupz", 200, 200},
		{"POST", "/v1/sync", 200, 200},
		{"GET", "/", 403, 200},
		{"GET", "/livez/../v1/jobs", 403, 200},
		{"GET", "/metrics", 403, 401},
	} {
		for scheme, want := range map[string]int{"http://": c.plain, "https://": c.encrypted} {
			request, _ := http.NewRequest(c.method, scheme+addr+c.path, nil)
			response, err := donor.Client().Do(request)
			if err != nil {
				t.Fatal(err)
			}
			response.Body.Close()
			if response.StatusCode != want {
				t.Errorf("%s %s: got %s, want %d", c.method, request.URL, response.Status, want)
			}
		}
	}
}
