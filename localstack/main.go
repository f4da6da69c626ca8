// Command localstack runs a job as AWS would, on one machine: its bucket in MinIO, its function
// and its tasks under AWS's Runtime Interface Emulator, and a schedule that starts an invocation
// every few seconds. It also serves the job's views to Postgres clients, whose fresh reads wake
// the function. localstack/up builds the programs and starts it.
//
// It prints the addresses as lines NAME=VALUE, and runs until it is interrupted. Meanwhile, the
// file env next to the function's program exports the same variables to a shell. The logs of the
// function and the store go to standard error.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http/httputil"
	"net/url"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/invokeapi"
	"github.com/sabot-stream/sabot/objstore/s3"
)

const (
	bucket   = "sabot" // holds state, input and output
	user     = "localstack"
	password = "localstack-secret"
	state    = "s3://" + bucket + "/jobs"
	input    = "s3://" + bucket + "/input"
	output   = "s3://" + bucket + "/output"
	// timeout is the function's timeout.
	timeout        = time.Minute
	startupTimeout = time.Minute
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	if len(os.Args) < 2 || len(os.Args) > 3 || strings.HasPrefix(os.Args[1], "-") {
		fmt.Fprintln(os.Stderr, "usage: localstack BOOTSTRAP [JOB_FILE]\nRun localstack/up, which builds the function.")
		os.Exit(2)
	}
	f := function{bootstrap: os.Args[1]}
	if len(os.Args) == 3 {
		f.jobFile = os.Args[2]
	}
	if err := run(ctx, f); err != nil && ctx.Err() == nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

// run runs the stack until ctx is done or a server exits.
func run(ctx context.Context, f function) error {
	every, err := interval()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "localstack")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	store, err := freeport.New()
	if err != nil {
		return err
	}
	endpoint := "http://" + store
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL":      endpoint,
		"AWS_ACCESS_KEY_ID":     user,
		"AWS_SECRET_ACCESS_KEY": password,
		"AWS_SESSION_TOKEN":     "", // MinIO would reject a token of the user's real account
		"AWS_REGION":            "us-east-1",
	} {
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	storage := &servers{ended: cancel, log: &console{to: os.Stderr}}
	defer storage.stop()

	// The bucket must exist before the function starts.
	if err := storage.start(program("SABOT_MINIO", "minio"),
		[]string{"server", filepath.Join(dir, "s3"), "--address", store, "--quiet"},
		"MINIO_ROOT_USER="+user, "MINIO_ROOT_PASSWORD="+password, "MINIO_BROWSER=off", "MINIO_UPDATE=off"); err != nil {
		return err
	}
	if err := createBucket(ctx, endpoint); err != nil {
		return err
	}
	defer func() {
		if err := f.removeJob(endpoint); err != nil {
			fmt.Fprintln(os.Stderr, "warning:", err)
		}
	}()
	servers := &servers{ended: cancel, log: storage.log}
	defer servers.stop()
	if err := delayStore(ctx, servers, endpoint); err != nil {
		return err
	}
	tasks, err := startTasks(ctx, servers, f, dir)
	if err != nil {
		return err
	}
	router, err := f.startAll(servers, dir, "job", concurrency, append(tasks, "SABOT_EVERY="+every.String())...)
	if err != nil {
		return err
	}
	api, err := serve(ctx, servers, router)
	if err != nil {
		return err
	}
	if err := os.Setenv("AWS_ENDPOINT_URL_LAMBDA", api); err != nil {
		return err
	}
	sqlURL, err := startSQL(ctx, servers, filepath.Join(filepath.Dir(f.bootstrap), "sabot"))
	if err != nil {
		return err
	}
	// Print the addresses only after a successful invocation, so that they signal readiness.
	s := schedule{every: every, url: api + invokeapi.Path, log: servers.log}
	if err := untilReady(ctx, s.invoke); err != nil {
		return err
	}
	envFile := filepath.Join(filepath.Dir(f.bootstrap), "env")
	defer os.Remove(envFile)
	if err := announce(envFile, sqlURL, every); err != nil {
		return err
	}
	return s.run(ctx)
}

// announce prints the variables that a client of the stack needs, and writes them to a shell script.
func announce(script, sqlURL string, every time.Duration) error {
	vars := []string{"INPUT=" + input, "OUTPUT=" + output, "STATE=" + state, "SQL=" + sqlURL}
	for _, name := range []string{
		"ENDPOINT_URL", "ENDPOINT_URL_LAMBDA", "ACCESS_KEY_ID", "SECRET_ACCESS_KEY", "SESSION_TOKEN", "REGION",
	} {
		vars = append(vars, "AWS_"+name+"="+os.Getenv("AWS_"+name))
	}
	if err := os.WriteFile(script, []byte("export "+strings.Join(vars, " ")+"\n"), 0o600); err != nil {
		return err
	}
	fmt.Printf("%s\nEVERY=%g\n", strings.Join(vars, "\n"), every.Seconds())
	return nil
}

// interval reads the schedule's period from EVERY, in seconds.
func interval() (time.Duration, error) {
	text := os.Getenv("EVERY")
	if text == "" {
		return 5 * time.Second, nil
	}
	seconds, err := strconv.ParseFloat(text, 64)
	if err != nil || !(seconds >= 0.1 && seconds <= 3600) {
		return 0, fmt.Errorf("EVERY=%s: it must be the invocation interval in seconds, such as 5", text)
	}
	return time.Duration(seconds * float64(time.Second)), nil
}

// program returns a server's path from an environment variable, defaulting to .tools.
func program(variable, name string) string {
	if path := os.Getenv(variable); path != "" {
		return path
	}
	return filepath.Join(".tools", name)
}

// delayStore puts the model of S3 in front of the store if LATENCY is s3.
func delayStore(ctx context.Context, s *servers, endpoint string) error {
	switch text := os.Getenv("LATENCY"); text {
	case "":
		return nil
	case "s3":
	default:
		return fmt.Errorf("LATENCY=%s: the only model is s3", text)
	}
	store, err := url.Parse(endpoint)
	if err != nil {
		return err
	}
	proxy := httputil.NewSingleHostReverseProxy(store)
	proxy.ErrorLog = log.New(io.Discard, "", 0) // clients cancel their hedged requests
	delayed, err := serve(ctx, s, fault.NewNetwork(fault.S3()).Handler(proxy))
	if err != nil {
		return err
	}
	return os.Setenv("AWS_ENDPOINT_URL", delayed)
}

// createBucket waits for the store, and creates the bucket.
func createBucket(ctx context.Context, endpoint string) error {
	b, err := s3.Open(s3.Options{Bucket: bucket, Endpoint: endpoint, PathStyle: true})
	if err != nil {
		return err
	}
	defer b.Close()
	return untilReady(ctx, b.Create)
}

// untilReady retries a request while its server starts.
func untilReady(ctx context.Context, request func(context.Context) error) error {
	for began := time.Now(); ; {
		err := request(ctx)
		if err == nil || errors.Is(err, errFunction) || time.Since(began) > startupTimeout {
			return err
		}
		select {
		case <-ctx.Done():
			return errors.Join(context.Cause(ctx), err)
		case <-time.After(100 * time.Millisecond):
		}
	}
}
