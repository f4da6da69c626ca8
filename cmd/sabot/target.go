package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/cmd/internal/jobs"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// target names a job in a bucket.
type target struct {
	Bucket string `help:"Bucket of the job: a folder or URL." default:".sabot" placeholder:"URL"`
	Job    string `help:"Name of the job (default: the only job in the bucket)." placeholder:"NAME"`
}

// open opens the bucket and finds the job. It does not create a missing bucket.
func (t target) open(ctx context.Context) (objstore.Bucket, string, error) {
	bucket, err := bucketurl.OpenExisting(ctx, t.Bucket, jobs.Buckets()...)
	if errors.Is(err, fs.ErrNotExist) {
		err = sabot.WithKind(sabot.Invalid, fmt.Errorf("there is no bucket %s: run the command in the folder in which the "+
			"job was started, or name its bucket with --bucket", t.Bucket))
	}
	if err != nil {
		return nil, "", err
	}
	job, err := t.find(ctx, bucket)
	if err != nil {
		bucket.Close()
		return nil, "", err
	}
	return bucket, job, nil
}

func (t target) find(ctx context.Context, bucket objstore.Bucket) (string, error) {
	if err := checkpoint.CheckName(t.Job); t.Job != "" && err != nil {
		return "", err
	}
	jobs, err := checkpoint.ListJobs(ctx, bucket)
	if t.Job == "" && len(jobs) > 1 { // a job that has never started must not make the default ambiguous
		started := slices.DeleteFunc(slices.Clone(jobs), func(job string) bool {
			_, _, err := checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths(job)}.Find(ctx)
			return errors.Is(err, objstore.ErrNotFound)
		})
		if len(started) == 1 {
			jobs = started
		}
	}
	switch {
	case t.Job != "" && (err != nil || len(jobs) == 0 || slices.Contains(jobs, t.Job)):
		return t.Job, nil // the job may exist even if we lack permission to list
	case t.Job != "":
		return "", sabot.WithKind(sabot.Invalid,
			fmt.Errorf("bucket %s has no job %q; it has %s", t.Bucket, t.Job, strings.Join(jobs, ", ")))
	case err != nil:
		return "", err
	case len(jobs) == 0:
		return "", sabot.WithKind(sabot.Invalid, fmt.Errorf("bucket %s contains no job", t.Bucket))
	case len(jobs) > 1:
		return "", sabot.WithKind(sabot.Invalid,
			fmt.Errorf("bucket %s contains several jobs; choose one with --job: %s", t.Bucket, strings.Join(jobs, ", ")))
	}
	return jobs[0], nil
}

// errReported causes exit code 1 without a message, for commands that have printed their own.
var errReported = errors.New("problems were found")
