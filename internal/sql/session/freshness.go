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

// stallCheck finds out whether a job has stalled, while the statement reads its views.
type stallCheck struct {
	job   string
	views []string

	done  chan struct{} // closed when stall and err are set
	stall view.Stall
	err   error
}

// checkForStall begins to find out whether the job of a view that the statement reads has stalled.
func (x *execution) checkForStall(ctx context.Context, job, name string) {
	if x.isPreparing { // Prepare reports no warnings
		return
	}
	if _, isFresh := x.fetched[syncOfJob(job)]; isFresh { // the check would only delay the rows
		return
	}
	for _, c := range x.stallChecks {
		if c.job == job {
			c.views = append(c.views, name)
			return
		}
	}
	c := &stallCheck{job: job, views: []string{name}, done: make(chan struct{})}
	x.stallChecks = append(x.stallChecks, c)
	commit := x.jobs.View(job)
	if c.stall.Failure = x.db.hostedFailure(commit); c.stall.Failure != "" {
		close(c.done)
		return
	}
	if stall, ok := x.db.cache.KnownStall(commit); ok {
		c.stall = stall
		close(c.done)
		return
	}
	x.background.Go(func() {
		defer close(c.done)
		c.stall, c.err = x.db.cache.Stall(ctx, commit)
	})
}

// warnOfStalls waits for the checks of checkForStall, and notes the views whose jobs have
// stalled.
func (x *execution) warnOfStalls() {
	for _, c := range x.stallChecks {
		<-c.done
		var reason string
		switch {
		case c.err != nil: // the rows may be readable all the same
			x.warn(x.withhold(fmt.Sprintf("cannot tell whether job %s has failed", c.job), c.err))
			continue
		case c.stall.Failure != "":
			reason = "has failed: " + x.summarizeFailure(c.job, c.stall.Failure)
		case c.stall.Outage != "":
			reason = "waits for an outage to end: " + x.summarizeFailure(c.job, c.stall.Outage)
		default:
			continue
		}
		for _, name := range c.views {
			x.warn(fmt.Sprintf("view %s.%s may be out of date, because its job %s", c.job, name, reason))
		}
	}
	x.stallChecks = nil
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
