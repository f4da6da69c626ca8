package session

import (
	"context"
	"fmt"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint"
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

// SetJobFailure records why the job that this process runs has failed, or with "" that it has
// recovered. The bucket is not enough, because it shows a running job during each retry.
func (db *DB) SetJobFailure(cause string) {
	db.jobFailure.Store(&cause)
	db.watches.WakeAll(db.opt.DefaultJob)
}

// hostedFailure returns the cause from SetJobFailure as readers may see it, or "" if there is none
// for the job of a commit.
func (db *DB) hostedFailure(commit *view.View) string {
	cause := db.jobFailure.Load()
	if cause == nil || commit == nil || commit.Manifest().Job != db.opt.DefaultJob {
		return ""
	}
	return checkpoint.CauseForReaders(commit.Manifest(), *cause)
}

// summarizeFailure returns the first line of a job's failure, as the client may see it.
func (x *execution) summarizeFailure(job, cause string) string {
	summary, _, _ := strings.Cut(x.visibleCause(job, cause), "\n")
	return strings.TrimSuffix(summary, ":")
}

// failureCheck finds out whether a job has failed, while the statement reads its views.
type failureCheck struct {
	job   string
	views []string

	done  chan struct{} // closed when cause and err are set
	cause string
	err   error
}

// checkForFailure begins to find out whether the job of a view that the statement reads has failed.
func (x *execution) checkForFailure(ctx context.Context, job, name string) {
	if x.isPreparing { // Prepare reports no warnings
		return
	}
	if _, isFresh := x.fetched[syncOfJob(job)]; isFresh { // the check would only delay the rows
		return
	}
	for _, c := range x.failureChecks {
		if c.job == job {
			c.views = append(c.views, name)
			return
		}
	}
	c := &failureCheck{job: job, views: []string{name}, done: make(chan struct{})}
	x.failureChecks = append(x.failureChecks, c)
	commit := x.jobs.View(job)
	if c.cause = x.db.hostedFailure(commit); c.cause != "" {
		close(c.done)
		return
	}
	if cause, ok := x.db.cache.KnownFailure(commit); ok {
		c.cause = cause
		close(c.done)
		return
	}
	x.background.Go(func() {
		defer close(c.done)
		c.cause, c.err = x.db.cache.Failure(ctx, commit)
	})
}

// warnOfFailures waits for the checks of checkForFailure, and notes the views whose jobs have
// failed.
func (x *execution) warnOfFailures() {
	for _, c := range x.failureChecks {
		<-c.done
		switch {
		case c.err != nil: // the rows may be readable all the same
			x.warn(x.withhold(fmt.Sprintf("cannot tell whether job %s has failed", c.job), c.err))
		case c.cause != "":
			for _, name := range c.views {
				x.warn(fmt.Sprintf("view %s.%s may be out of date, because its job has failed: %s", c.job, name,
					x.summarizeFailure(c.job, c.cause)))
			}
		}
	}
	x.failureChecks = nil
}

// visibleWatermark returns the watermark of a view. Only a user with a grant for the whole job gets
// the names of its tables and files.
func (x *execution) visibleWatermark(job string, v *view.Materialized) view.Watermark {
	if !x.grants.Covers(job) {
		return view.Watermark{At: v.Watermark.At}
	}
	return v.Watermark
}

// visibleStateWarnings returns the warnings about the state of a view to a user with a grant for the
// whole job. They may name other views.
func (x *execution) visibleStateWarnings(job string, v *view.Materialized) []string {
	if !x.grants.Covers(job) {
		return nil
	}
	return v.StateWarnings
}
