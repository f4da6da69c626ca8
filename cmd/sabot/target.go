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
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/cmd/internal/jobs"
	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/sqljob"
)

// target names a job in a bucket.
type target struct {
	Arg    string `arg:"" optional:"" name:"job" help:"Job file or name of the job (default: the only job in the bucket)."`
	Bucket string `help:"Bucket of the job: a folder or URL (default ${default})." default:".sabot" placeholder:"URL"`
}

// name returns the name of the selected job, or "" if there is none.
func (t target) name() (string, error) {
	if !isJobFile(t.Arg) {
		return t.Arg, nil
	}
	// The file need not compile: this shell may lack the job's variables.
	job := sqljob.Load(t.Arg, nil, jobs.Buckets(), all.Connectors()...)
	if checkpoint.CheckName(job.Name()) != nil {
		_, err := job.Plan()
		return "", err
	}
	return job.Name(), nil
}

// require completes the arguments of a command of the form [JOB] ARG. The parser fills them from the
// left, so it takes a single one for the job.
func (t *target) require(name string, arg *string) error {
	if *arg == "" {
		t.Arg, *arg = "", t.Arg
	}
	if *arg == "" {
		return usageError(fmt.Sprintf("expected <%s>", name))
	}
	return nil
}

// allow is like require for the form [JOB] [ARG]. A single argument is the job if there is such a job.
func (t *target) allow(ctx context.Context, arg *string) {
	if *arg == "" && t.Arg != "" && !isJobFile(t.Arg) && !t.exists(ctx) {
		t.Arg, *arg = "", t.Arg
	}
}

func (t target) exists(ctx context.Context) bool {
	_, err := t.manifest(ctx)
	return err == nil
}

// manifest reads the job's last checkpoint.
func (t target) manifest(ctx context.Context) (*pb.Manifest, error) {
	bucket, job, err := t.open(ctx)
	if err != nil {
		return nil, err
	}
	defer bucket.Close()
	manifest, _, err := checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths(job)}.Find(ctx)
	return manifest, err
}

// openBucket opens a bucket that must exist.
func openBucket(ctx context.Context, url string) (objstore.Bucket, error) {
	bucket, err := bucketurl.OpenExisting(ctx, url, jobs.Buckets()...)
	if errors.Is(err, fs.ErrNotExist) {
		err = sabot.WithKind(sabot.Invalid, fmt.Errorf("there is no bucket %s: run the command in the folder in which the "+
			"job was started, or name its bucket with --bucket", url))
	}
	return bucket, err
}

// open opens the bucket and finds the job. It does not create a missing bucket.
func (t target) open(ctx context.Context) (objstore.Bucket, string, error) {
	name, err := t.name()
	if err != nil {
		return nil, "", err
	}
	bucket, err := openBucket(ctx, t.Bucket)
	if err != nil {
		return nil, "", err
	}
	job, err := t.find(ctx, bucket, name)
	if err != nil {
		bucket.Close()
		return nil, "", err
	}
	return bucket, job, nil
}

// find returns the job with this name or, if name is empty, the only job in the bucket.
func (t target) find(ctx context.Context, bucket objstore.Bucket, name string) (string, error) {
	if err := checkpoint.CheckName(name); name != "" && err != nil {
		return "", err
	}
	jobs, err := checkpoint.ListJobs(ctx, bucket)
	if name == "" && len(jobs) > 1 { // a job that has never started must not make the default ambiguous
		started := slices.DeleteFunc(slices.Clone(jobs), func(job string) bool {
			_, _, err := checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths(job)}.Find(ctx)
			return errors.Is(err, objstore.ErrNotFound)
		})
		if len(started) == 1 {
			jobs = started
		}
	}
	switch {
	case name != "" && (err != nil || len(jobs) == 0 || slices.Contains(jobs, name)):
		return name, nil // the job may exist even if we lack permission to list
	case name != "":
		return "", sabot.WithKind(sabot.Invalid,
			fmt.Errorf("bucket %s has no job %q; it has %s", t.Bucket, name, strings.Join(jobs, ", ")))
	case err != nil:
		return "", err
	case len(jobs) == 0:
		return "", sabot.WithKind(sabot.Invalid, fmt.Errorf("bucket %s contains no job", t.Bucket))
	case len(jobs) > 1:
		return "", sabot.WithKind(sabot.Invalid,
			fmt.Errorf("bucket %s contains several jobs; name one after the command: %s", t.Bucket, strings.Join(jobs, ", ")))
	}
	return jobs[0], nil
}

// errReported causes exit code 1 without a message, for commands that have printed their own.
var errReported = errors.New("problems were found")
