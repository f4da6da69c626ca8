package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"

	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/invokeapi"
)

const (
	// concurrency is the number of invocations that may overlap. Further calls are throttled.
	concurrency = 3
	// maxWorkers is the number of emulators for tasks.
	maxWorkers = 4
	// A function reads slowly and fans out early, so that a few files make a burst.
	rate    = "20k"
	catchUp = "10s"
)

// function is a job's deployment package.
type function struct {
	bootstrap string
	jobFile   string // empty for a Go job
}

// parameters returns the variables that point the job at the stack's input and output.
func (f function) parameters() []string {
	if f.jobFile == "" {
		return []string{"SABOT_INPUT=" + input + "/", "SABOT_WATCH=1s", "SABOT_OUTPUT=" + output}
	}
	// A job rejects parameters that it does not have, so the user may replace ours.
	params, ok := os.LookupEnv("SABOT_PARAM")
	if !ok {
		params = "input=" + input + "/;output=" + output
	}
	return []string{"SABOT_JOB_FILE=" + f.jobFile, "SABOT_PARAM=" + params}
}

// start starts the function under an emulator, and returns the address for invocations.
func (f function) start(s *servers, cache, name string, more ...string) (addr string, err error) {
	if addr, err = freeport.New(); err != nil {
		return "", err
	}
	runtime, err := freeport.New()
	if err != nil {
		return "", err
	}
	return addr, s.start(program("SABOT_RIE", "aws-lambda-rie"),
		[]string{"--runtime-interface-emulator-address", addr, "--runtime-api-address", runtime, f.bootstrap},
		append(append(f.parameters(), more...),
			"LOG_LEVEL=error", // of the emulator
			"AWS_LAMBDA_FUNCTION_NAME="+name,
			"AWS_LAMBDA_FUNCTION_TIMEOUT="+strconv.Itoa(int(timeout.Seconds())),
			"SABOT_BUCKET="+state,
			"SABOT_RATE="+rate,
			"SABOT_CACHE_DIR="+cache)...)
}

// startAll starts n environments of the function, each with a cache of its own below dir.
func (f function) startAll(s *servers, dir, name string, n int, more ...string) (_ *invokeapi.Router, err error) {
	addrs := make([]string, n)
	for i := range addrs {
		if addrs[i], err = f.start(s, filepath.Join(dir, fmt.Sprint(name, "-", i)), name, more...); err != nil {
			return nil, err
		}
	}
	return invokeapi.NewRouter(addrs...), nil
}

// startTasks serves the task function until ctx is done, and returns the variables that let the
// scheduled function invoke it.
func startTasks(ctx context.Context, s *servers, f function, dir string) (env []string, err error) {
	router, err := f.startAll(s, dir, "job-task", maxWorkers)
	if err != nil {
		return nil, err
	}
	var running atomic.Int64
	api, err := serve(ctx, s, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(os.Stderr, "tasks running:", running.Add(1))
		router.ServeHTTP(w, r)
		fmt.Fprintln(os.Stderr, "tasks running:", running.Add(-1))
	}))
	if err != nil {
		return nil, err
	}
	return []string{
		"AWS_ENDPOINT_URL_LAMBDA=" + api,
		"SABOT_TASK_FUNCTION=job-task",
		"SABOT_MAX_WORKERS=" + strconv.Itoa(maxWorkers),
		"SABOT_CATCH_UP=" + catchUp,
	}, nil
}
