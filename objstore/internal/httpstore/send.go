package httpstore

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/sabot-stream/sabot/connectors/silence"
	"github.com/sabot-stream/sabot/internal/base/clock"
)

const (
	// maxFailures limits the attempts of a request. A store that throttles is alive, so its refusals
	// have the higher limit maxRefusals: if it refuses half of all attempts, one request in 65,000 fails.
	maxFailures, maxRefusals = 6, 16
	// The pause between two attempts doubles from minPause to maxPause.
	minPause, maxPause = 25 * time.Millisecond, 500 * time.Millisecond
)

// request describes a request to the functions that send it.
type request struct {
	kind  kind
	bytes int64 // of the body that is read or written; 0 if unknown
	// hedge is set if two attempts may overlap. The loser may take effect at any later time.
	hedge bool
	// conditional is set if the request may be repeated only after the store has refused it.
	conditional bool
	written     string // the key that it writes, if any
}

// send repeats a request until it gets a final response, or has used up its attempts.
func send[T any](ctx context.Context, b *Bucket, r request, do func(context.Context) (T, error)) (T, error) {
	failures, refusals := 0, 0
	var failed error // of the last attempt that ran to its end
	for pause := minPause; ; pause = min(2*pause, maxPause) {
		if err := b.pacer.wait(ctx, r.written); err != nil {
			return *new(T), b.interrupted(err, failed)
		}
		result, err := race(ctx, b, r, do)
		if b.isFinal(err) || ctx.Err() != nil {
			return result, b.interrupted(err, failed)
		}
		failed = err
		if isThrottling(b.driver.Classify(err).Status) {
			refusals++
		} else {
			failures++
		}
		if failures == maxFailures || refusals == maxRefusals || (r.conditional && failures > 0) {
			return result, err
		}
		// The jitter keeps requests that were refused together from returning together.
		if err := clock.Real().Sleep(ctx, pause/2+rand.N(pause)); err != nil {
			return result, b.interrupted(err, failed)
		}
	}
}

// interrupted adds the failure of an earlier attempt, if any, to the error of an expired context.
// That error alone would not tell the user what to repair. Other errors are returned unchanged.
func (b *Bucket) interrupted(err, failed error) error {
	if failed == nil || !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return fmt.Errorf("%w; an earlier attempt failed: %v", err, b.brief(failed))
}

// race makes an attempt, and hedges it if it is slow. It returns the first final response.
func race[T any](ctx context.Context, b *Bucket, r request, do func(context.Context) (T, error)) (T, error) {
	if !r.hedge {
		return attempt(ctx, b, r, do)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var hedge struct {
		result T
		err    error
		won    bool
	}
	hedged := make(chan struct{})
	_, delay := b.timing.limits(r)
	timer := time.AfterFunc(delay, func() {
		defer close(hedged)
		if b.transport.isThrottled() || !b.timing.takeHedge() {
			return
		}
		hedge.result, hedge.err = attempt(ctx, b, r, do)
		if hedge.won = b.isFinal(hedge.err); hedge.won {
			cancel()
		}
	})
	result, err := attempt(ctx, b, r, do)
	if timer.Stop() {
		return result, err
	}
	if b.isFinal(err) {
		cancel()
	}
	<-hedged
	if hedge.won {
		return hedge.result, hedge.err
	}
	return result, err
}

// attempt sends a request once, with a deadline on progress.
func attempt[T any](ctx context.Context, b *Bucket, r request, do func(context.Context) (T, error)) (T, error) {
	deadline, _ := b.timing.limits(r)
	began := time.Now()
	result, err := do(withDeadline(ctx, deadline))
	took := time.Since(began)
	_, silent := errors.AsType[*silence.Error](err)
	switch {
	case b.isFinal(err):
		b.timing.answered(r, took)
	case silent, ctx.Err() == nil && took >= deadline: // some clients keep only the text of an error
		b.timing.abandoned(r, deadline)
	}
	return result, err
}

// isFinal reports whether the error of an attempt, which may be nil, makes further attempts pointless.
func (b *Bucket) isFinal(err error) bool { return err == nil || !b.driver.Classify(err).isTransient() }

// Do sends an idempotent request that only one driver knows, with the usual deadline and retries. doing
// names the operation in errors.
func Do(ctx context.Context, b *Bucket, doing string, do func(context.Context) error) error {
	// Such requests concern a whole bucket, and are as slow as listings.
	_, err := send(ctx, b, request{kind: listing}, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, do(ctx)
	})
	if err != nil {
		return b.explain(doing, err)
	}
	return nil
}
