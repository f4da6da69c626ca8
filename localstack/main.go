// Command localstack runs a job as AWS would, on one machine: its bucket in MinIO, its function
// and its tasks under AWS's Runtime Interface Emulator, and a schedule that starts an invocation
// every few seconds. localstack/up builds the programs and starts it.
//
// It prints the addresses as lines NAME=VALUE, and runs until it is interrupted. The logs of the
// function and the store go to standard error.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/invokeapi"
	"github.com/sabot-stream/sabot/objstore/s3"
)

const (
	bucket   = "sabot" // holds state, input and output
	user     = "localstack"
	password = "localstack-secret"
	// timeout is the function's timeout.
	timeout        = time.Minute
	startupTimeout = time.Minute
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if len(os.Args) != 2 || strings.HasPrefix(os.Args[1], "-") {
		fmt.Fprintln(os.Stderr, "usage: localstack BOOTSTRAP\nRun localstack/up, which builds the function.")
		os.Exit(2)
	}
	if err := run(ctx, os.Args[1]); err != nil && ctx.Err() == nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

// run runs the stack until ctx is done or a server exits.
func run(ctx context.Context, bootstrap string) error {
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
		"AWS_REGION":            "us-east-1",
	} {
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	servers := &servers{ended: cancel}
	defer servers.stop()

	// The bucket must exist before the function starts.
	if err := servers.start(program("SABOT_MINIO", "minio"),
		[]string{"server", filepath.Join(dir, "s3"), "--address", store, "--quiet"},
		"MINIO_ROOT_USER="+user, "MINIO_ROOT_PASSWORD="+password, "MINIO_BROWSER=off", "MINIO_UPDATE=off"); err != nil {
		return err
	}
	if err := createBucket(ctx, endpoint); err != nil {
		return err
	}
	tasks, err := startTasks(ctx, servers, bootstrap, dir)
	if err != nil {
		return err
	}
	function, err := startFunction(servers, bootstrap, filepath.Join(dir, "cache"), "flights", tasks...)
	if err != nil {
		return err
	}
	// Print the addresses only after a successful invocation, so that they signal readiness.
	s := schedule{every: every, url: "http://" + function + invokeapi.Path}
	if err := untilReady(ctx, s.invoke); err != nil {
		return err
	}
	fmt.Printf("INPUT=s3://%[1]s/input\nOUTPUT=s3://%[1]s/output\n", bucket)
	fmt.Printf("AWS_ENDPOINT_URL=%s\nAWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\n", endpoint, user, password)
	fmt.Printf("EVERY=%g\n", every.Seconds())
	return s.run(ctx)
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
