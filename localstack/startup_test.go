package main

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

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
