// Package mototest starts moto, a Python project that imitates AWS, for tests.
package mototest

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// Start starts a server that ends with the test, and returns its URL.
// It puts the test in the full tier.
func Start(t testing.TB) string {
	t.Helper()
	addr := freeport.Must(t)
	cmd := exec.Command(program(t), "-H", "127.0.0.1", "-p", freeport.Port(addr))
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it has no state worth saving
		_ = cmd.Wait()
	})
	server := &url.URL{Scheme: "http", Host: addr}
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		r, err := http.Get(server.String())
		if err == nil {
			r.Body.Close()
			return oneAtATime(t, server)
		}
		if time.Since(began) > 30*time.Second {
			t.Fatalf("moto_server does not answer: %v", err)
		}
	}
}

// program returns the path of moto_server: SABOT_MOTO, the one that make moto installs, or one in PATH.
func program(t testing.TB) string {
	t.Helper()
	tier.Full(t)
	if path := os.Getenv("SABOT_MOTO"); path != "" {
		return path
	}
	installed := tier.Tool("moto/bin/moto_server")
	for _, name := range []string{installed, "moto_server"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	t.Fatal("there is no moto_server: make moto installs it, or SABOT_MOTO names it")
	return ""
}

// oneAtATime returns the URL of a proxy that sends the server one request at a time. moto checks the condition of a
// write and then stores the object without holding a lock, so that two writers of the same version can both succeed.
func oneAtATime(t testing.TB, server *url.URL) string {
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
