package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// workersAt names the folder in which each worker of TestAutoscale has a file while it runs.
const workersAt = "SABOT_TEST_WORKERS"

// TestWorkerProcess is a worker of TestAutoscale.
func TestWorkerProcess(t *testing.T) {
	dir := os.Getenv(workersAt)
	if dir == "" {
		t.Skip("it runs only as a process of TestAutoscale")
	}
	path := filepath.Join(dir, os.Getenv("SABOT_NAME"))
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	for {
		select {
		case <-stop:
			_ = os.Remove(path) // the parent would notice
			return
		case <-time.After(10 * time.Millisecond):
			if _, err := os.Stat(filepath.Join(dir, "crash")); err == nil && os.Remove(filepath.Join(dir, "crash")) == nil {
				_ = os.Remove(path)
				os.Exit(3)
			}
			if _, err := os.Stat(filepath.Join(dir, "finished")); err == nil {
				_ = os.Remove(path)
				return
			}
		}
	}
}

// Autoscale runs the number of workers that a coordinator asks for, replaces one that fails, obeys a fixed
// number, and ends with the job.
func TestAutoscale(t *testing.T) {
	dir, fixed := t.TempDir(), filepath.Join(t.TempDir(), "fixed")
	t.Setenv(workersAt, dir)
	var wanted atomic.Int64
	wanted.Store(3)
	coordinator := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"workers":%d,"reason":"up"}`, wanted.Load())
	}))
	defer coordinator.Close()
	standby := httptest.NewServer(http.NotFoundHandler())
	defer standby.Close()
	log, err := os.Create(filepath.Join(t.TempDir(), "log")) // the workers write to it concurrently
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	code := make(chan int, 1)
	go func() {
		code <- run(context.Background(), []string{"autoscale", "--scaling", standby.URL + "," + coordinator.URL, "--max", "4",
			"--fixed", fixed, "--every", "20ms", "--", os.Args[0], "-test.run", "^TestWorkerProcess$"}, log, log)
	}()
	until := func(n int, why string) {
		t.Helper()
		tier.Wait(t, fmt.Sprintf("%d workers (%s)", n, why), func() bool {
			running, err := filepath.Glob(filepath.Join(dir, "worker-*"))
			if err != nil {
				t.Fatal(err)
			}
			return len(running) == n
		})
	}
	write := func(path, text string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	until(3, "the coordinator wants 3")
	wanted.Store(9)
	until(4, "it wants more than --max")
	wanted.Store(1)
	until(1, "it wants fewer")
	write(fixed, "2\n")
	until(2, "the number is fixed")
	write(filepath.Join(dir, "crash"), "")
	until(1, "one has failed")
	until(2, "it is replaced")
	write(filepath.Join(dir, "finished"), "")
	until(0, "the job has ended")
	coordinator.Close()
	select {
	case c := <-code:
		if text, err := os.ReadFile(log.Name()); err != nil || c != 0 || !strings.Contains(string(text), "the job has ended") {
			t.Errorf("autoscale exited with %d:\n%s", c, text)
		}
	case <-time.After(tier.Timeout):
		t.Fatal("autoscale has not ended with its job")
	}
}
