package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/clock"
	"github.com/sabot-stream/sabot/internal/control/health"
)

// shownIncidents is the number of past incidents in text output. JSON has all of them.
const shownIncidents = 5

// readHealth reads the job's last checkpoint and its health from the bucket.
func (t target) readHealth(ctx context.Context) (*pb.Manifest, health.Report, error) {
	bucket, job, err := t.open(ctx)
	if err != nil {
		return nil, health.Report{}, err
	}
	defer bucket.Close()
	log := health.Log{Store: checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths(job), Clock: clock.Real()}}
	manifest, err := log.Manifest(ctx)
	if err != nil {
		return nil, health.Report{}, err
	}
	report, err := log.Report(ctx, manifest)
	return manifest, report, err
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
