// Package mototest starts moto, an AWS emulator, for tests.
package mototest

import (
	"cmp"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"sync"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// Start runs a server until the test ends, and returns its URL. It puts the test in the full tier.
// env holds additional environment variables of the server, as NAME=VALUE.
func Start(t testing.TB, env ...string) string {
	t.Helper()
	tier.Full(t)
	program := cmp.Or(tier.Find("SABOT_MOTO", "moto/bin/moto_server"), "moto_server")
	addr := freeport.Must(t)
	cmd := exec.Command(program, "-H", "127.0.0.1", "-p", freeport.Port(addr))
	cmd.Env = append(cmd.Environ(), env...)
	if err := cmd.Start(); err != nil {
		t.Fatalf("%v: run make moto, or set SABOT_MOTO", err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it has no state worth saving
		_ = cmd.Wait()
	})
	server := &url.URL{Scheme: "http", Host: addr}
	tier.Wait(t, "moto to start", func() bool {
		resp, err := http.Get(server.String())
		return err == nil && resp.Body.Close() == nil
	})
	return serializingProxy(t, server)
}

// serializingProxy forwards one request at a time. moto's conditional writes are not atomic, so two
// concurrent writers could otherwise both succeed.
func serializingProxy(t testing.TB, server *url.URL) string {
	forward := httputil.NewSingleHostReverseProxy(server)
	var mu sync.Mutex
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	return proxy.URL
}
