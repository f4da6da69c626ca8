package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/objstore"
)

// shownIncidents is the number of past incidents in text output. JSON has all of them.
const shownIncidents = 5

// storedJob is what the bucket says about a job.
type storedJob struct {
	manifest *pb.Manifest
	report   health.Report
	state    health.State
	lag      time.Duration // as in health.Freshness
}

// readHealth reads the job's last checkpoint and its health from the bucket.
func (t target) readHealth(ctx context.Context) (storedJob, error) {
	bucket, job, err := t.open(ctx)
	if err != nil {
		return storedJob{}, err
	}
	defer bucket.Close()
	return readJob(ctx, bucket, job)
}

func readJob(ctx context.Context, bucket objstore.Bucket, name string) (job storedJob, err error) {
	log := health.Log{Store: checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths(name), Clock: clock.Real()}}
	if job.manifest, err = log.Manifest(ctx); err != nil {
		return job, err
	}
	if job.report, err = log.Report(ctx, job.manifest); err != nil {
		return job, err
	}
	freshness, err := log.Freshness(ctx, job.manifest)
	job.state, job.lag = freshness.State, freshness.Lag
	return job, err
}

// printHealth prints nothing for a job that has never had an incident.
func printHealth(w io.Writer, r health.Report) {
	if f := r.Failure; f != nil {
		fmt.Fprintf(w, "Failed: %s at %s.\n", f.Summary, f.Last)
		fmt.Fprintln(w, "  "+strings.ReplaceAll(strings.TrimSpace(f.Error), "\n", "\n  "))
		printWrapped(w, "What to do: ", f.Remedy)
	}
	for _, p := range r.Problems {
		printWrapped(w, "degraded: ", p)
	}
	for _, x := range r.Incidents[:min(len(r.Incidents), shownIncidents)] {
		if r.Failure == nil || x != *r.Failure {
			cause, _, _ := strings.Cut(x.Error, "\n")
			printWrapped(w, "incident: ", strings.TrimSuffix(x.Last+" "+x.Summary+": "+cause, ": "))
		}
	}
}
