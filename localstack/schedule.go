package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/internal/base/clock"
)

// maxEventAge is how long Lambda retries a throttled event, as the Terraform module configures it.
const maxEventAge = time.Minute

// schedule emulates EventBridge Scheduler, which does not wait for the previous invocation.
type schedule struct {
	every time.Duration
	url   string
	log   *console
}

// run invokes the function periodically until ctx is done.
func (s schedule) run(ctx context.Context) error {
	ticks := time.NewTicker(s.every)
	defer ticks.Stop()
	var events sync.WaitGroup
	defer events.Wait()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-ticks.C:
			events.Go(func() {
				if err := s.deliver(ctx); err != nil && ctx.Err() == nil {
					s.log.print(err.Error())
				}
			})
		}
	}
}

// deliver emulates an asynchronous invocation, which is retried only while it is throttled.
func (s schedule) deliver(ctx context.Context) error {
	for began, wait := time.Now(), time.Second; ; wait *= 2 {
		err := s.invoke(ctx)
		if !errors.Is(err, errThrottled) || time.Since(began)+wait > maxEventAge {
			return err
		}
		if err := clock.Real().Sleep(ctx, wait); err != nil {
			return err
		}
	}
}

func (s schedule) invoke(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, timeout+grace)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, s.url, strings.NewReader("{}"))
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	switch response.StatusCode {
	case http.StatusTooManyRequests:
		return errThrottled
	case http.StatusInternalServerError: // the emulator has not started yet
		return errors.New(strings.TrimSpace(string(body)))
	}
	// The emulator may report a function's error or timeout with status 200, so the body decides.
	var reply struct{ Why, ErrorMessage string }
	if json.Unmarshal(body, &reply) != nil || reply.Why == "" {
		return fmt.Errorf("%w: %s", errFunction, cmp.Or(reply.ErrorMessage, string(body), response.Status))
	}
	return nil
}

// errFunction marks an invocation that reached the emulator, but did not succeed.
var errFunction = errors.New("the function failed")

var errThrottled = errors.New("the function is throttled")
