package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/objstore"
)

// MaxOutage is how long a run with --until-idle waits for a bucket, source or sink. It covers a
// typical failover. The scheduler of such runs must learn of a longer outage, and can start another
// run. It also applies to invocations.
const MaxOutage = 45 * time.Second

// restartLimit returns how long a worker restarts after errors that can be retried; 0 means
// forever.
func restartLimit(untilIdle bool) time.Duration {
	if untilIdle {
		return MaxOutage
	}
	return 0
}

// errOutage ends the message of each outageError.
var errOutage = errors.New("nothing is lost, and the next run continues from the last checkpoint")

func outageError(subject, cause string) error {
	return base.WithKind(base.Retry, fmt.Errorf("%s has been failing for %s: %s; %w", subject, MaxOutage, cause, errOutage))
}

// watchOutages polls longOutage until ctx is canceled. Without a driver, it watches only the bucket.
func (h *host) watchOutages(ctx context.Context, driver *coord.Driver) error {
	for h.Clock.Sleep(ctx, time.Second) == nil {
		if err := h.longOutage(ctx, driver); err != nil {
			return err
		}
	}
	return nil
}

// longOutage returns an error if the bucket, a source or a sink has been failing for MaxOutage.
func (h *host) longOutage(ctx context.Context, driver *coord.Driver) error {
	if cause, lasts := h.activity.watch.Outage(h.Clock.Now()); lasts >= MaxOutage {
		return outageError("the bucket", cause)
	}
	if driver == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	status, err := driver.Status(ctx)
	if err != nil { // the driver is waiting for the bucket, or has ended
		return nil
	}
	if cause, lasts := status.Outage(); lasts >= MaxOutage {
		return outageError("the bucket", cause)
	}
	for _, w := range status.Workers {
		for _, o := range w.Load.GetOutages() {
			if time.Duration(o.Us)*time.Microsecond >= MaxOutage {
				return outageError(fmt.Sprintf("%q", o.Name), o.Error)
			}
		}
	}
	return nil
}

// Exponential backoff during startup.
const (
	minBackoff = 100 * time.Millisecond
	maxBackoff = 2 * time.Second
	// firstResponseTimeout is how long a standalone process waits for its bucket's first response.
	// After that, a wrong address is more likely than an outage. Coordinators wait indefinitely,
	// since they may start before the store.
	firstResponseTimeout = 5 * time.Second
)

// patience says how long a role waits for a bucket, source or sink. The zero value waits forever.
type patience struct {
	limitFirstResponse bool // firstResponseTimeout applies to those that have never responded
	awaitsBucket       bool // except to the bucket, because the process has clients
	limitOutage        bool // MaxOutage applies
}

// retrier repeats the steps of a start through outages.
type retrier struct {
	patience
	process Process

	reached bool  // the bucket has responded at least once
	last    error // the last error that was retried
}

// retry calls f until it succeeds or fails permanently, ctx is canceled, or the patience has run
// out.
func (r *retrier) retry(ctx context.Context, f func() error) error {
	began, wait, notified := r.process.Clock.Now(), minBackoff, false
	for {
		err := f()
		missing, answered := "Bucket "+r.process.Bucket, r.reached || r.awaitsBucket
		if u := (*startup.ConnectorError)(nil); errors.As(err, &u) {
			missing, answered = "A source or sink", !u.First
		}
		switch elapsed := r.process.Clock.Now().Sub(began); {
		case err == nil:
			r.reached = true
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case !objstore.IsTransient(err), r.limitFirstResponse && !answered && elapsed >= firstResponseTimeout:
			return err
		case r.limitOutage && elapsed >= MaxOutage:
			return outageError(missing, err.Error())
		case !notified && elapsed >= time.Second:
			r.process.Notice(fmt.Sprintf("%s is not responding; retrying: %v", missing, err))
			notified = true
		}
		r.last = err
		r.process.Log.Info("no response, retrying", "from", missing, "wait", wait, "error", err)
		if err := r.process.Clock.Sleep(ctx, wait); err != nil {
			return context.Cause(ctx)
		}
		wait = min(2*wait, maxBackoff)
	}
}
