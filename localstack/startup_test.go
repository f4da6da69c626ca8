package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestStackIsReadyOnlyIfTheFunctionSucceeds(t *testing.T) {
	tier.Integration(t)
	for body, want := range map[string]error{
		`{"rows":0,"why":"idle"}`:            nil,
		`{"errorMessage":"no bucket"}`:       errFunction,
		"Task timed out after 60.00 seconds": errFunction,
		"":                                   errFunction,
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body) }))
		if err := untilReady(t.Context(), schedule{url: server.URL}.invoke); !errors.Is(err, want) {
			t.Errorf("the reply %q gives %v, want %v", body, err, want)
		}
		server.Close()
	}
}

func TestScheduleOverlapsInvocations(t *testing.T) {
	ctx, stop := context.WithTimeout(t.Context(), tier.Timeout)
	defer stop()
	var running atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		if running.Add(1) == 2 {
			stop()
		}
		<-ctx.Done()
	}))
	defer server.Close()
	if err := (schedule{every: 10 * time.Millisecond, url: server.URL}).run(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("no second invocation has begun: %v", err)
	}
}

func TestScheduleRetriesOnlyThrottledEvents(t *testing.T) {
	var calls atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if calls.Add(1) == 1 {
			w.WriteHeader(http.StatusTooManyRequests)
		}
		fmt.Fprint(w, `{"errorMessage":"no bucket"}`)
	}))
	defer server.Close()
	if err := (schedule{url: server.URL}).deliver(t.Context()); !errors.Is(err, errFunction) || calls.Load() != 2 {
		t.Errorf("got %v after %d calls, want the function's error after two", err, calls.Load())
	}
}

func TestClusterReportsAFailedStart(t *testing.T) {
	tier.Full(t) // the script's ports are fixed
	dir := t.TempDir()
	if err := os.CopyFS(filepath.Join(dir, "localstack"), os.DirFS(".")); err != nil {
		t.Fatal(err)
	}
	for name, script := range map[string]string{
		"bin/go":           "true",
		"bin/sabot":        "exec sleep 60",
		".cluster/flights": "echo the manifest is corrupt; exit 1",
	} {
		path := filepath.Join(dir, name)
		err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte("#!/bin/sh\n"+script), 0o755))
		if err != nil {
			t.Fatal(err)
		}
	}
	fails := func(want string) {
		t.Helper()
		cmd := exec.Command(filepath.Join(dir, "localstack", "cluster"), "up")
		cmd.Env = []string{"PATH=" + filepath.Join(dir, "bin") + ":" + os.Getenv("PATH")}
		out, err := cmd.CombinedOutput()
		if err == nil || !strings.Contains(string(out), want) || strings.Contains(string(out), "is running") {
			t.Errorf("the script returned %v, want a failure with %q:\n%s", err, want, out)
		}
	}
	fails("the manifest is corrupt")

	taken, err := net.Listen("tcp", "127.0.0.1:7081")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	fails("port 7081, which is in use")
}
