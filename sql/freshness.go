package sql

import (
	"context"
	"fmt"
	"strings"

	"github.com/sabot-stream/sabot/view"
)

// freshnessOf returns the freshness of a job that the statement has found. The caller holds the lock.
func (x *execution) freshnessOf(ctx context.Context, job string) (view.Freshness, error) {
	type freshnessOfJob string
	return fetch(x, freshnessOfJob(job), func() (view.Freshness, error) { return x.jobs.View(job).Freshness(ctx) })
}

// warnOfClock notes that the statement reads a view which a wrong clock has affected.
func (x *execution) warnOfClock(job string, v *view.Materialized) {
	if warning := v.ClockWarning(); warning != "" {
		x.warn(fmt.Sprintf("view %s.%s may be wrong. %s", job, v.Name, warning))
	}
}

// warnOfFailure notes that the statement reads a view whose job has failed. The caller holds the lock.
func (x *execution) warnOfFailure(ctx context.Context, job, name string) error {
	type failureOfJob string
	failure, err := fetch(x, failureOfJob(job), func() (string, error) {
		return x.db.cache.Failure(ctx, x.jobs.View(job))
	})
	switch {
	case x.outdated, ctx.Err() != nil:
		return err
	case err != nil: // the rows may be readable all the same
		x.warn(x.withhold(fmt.Sprintf("cannot tell whether job %s has failed", job), err))
	case failure != "":
		summary, _, _ := strings.Cut(x.visibleCause(job, failure), "\n")
		x.warn(fmt.Sprintf("view %s.%s may be out of date, because its job has failed: %s", job, name,
			strings.TrimSuffix(summary, ":")))
	}
	return nil
}
