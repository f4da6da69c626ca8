package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"
)

// schedule invokes a function at an interval, as EventBridge Scheduler does. Only one invocation runs at
// a time, as with a reserved concurrency of 1: ticks that come during an invocation are left out.
type schedule struct {
	every time.Duration
	url   string
}

// begin takes the first invocation, as soon as the function answers.
func (s schedule) begin(ctx context.Context) error {
	for began := time.Now(); ; {
		err := s.invoke(ctx)
		if err == nil || time.Since(began) > starting {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// run takes invocations until ctx ends.
func (s schedule) run(ctx context.Context) error {
	ticks := time.NewTicker(s.every)
	defer ticks.Stop()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-ticks.C:
			if err := s.invoke(ctx); err != nil && ctx.Err() == nil {
				fmt.Fprintln(os.Stderr, "the invocation failed:", err)
			}
		}
	}
}

// invoke invokes the function.
func (s schedule) invoke(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, timeout+grace)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, s.url, strings.NewReader("{}"))
	if err != nil {
		return err
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	_, err = io.Copy(io.Discard, answer.Body) // the function logs the same
	return err
}
