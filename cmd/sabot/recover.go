package main

import (
	"context"
	"io"

	"github.com/sabot-stream/sabot/internal/cli/prompt"
	"github.com/sabot-stream/sabot/internal/cli/recovery"
	"github.com/sabot-stream/sabot/internal/clock"
	"github.com/sabot-stream/sabot/internal/control/savepoint"
)

// recoverCmd works on the bucket alone. If a job file names the job, package run parses the command;
// see jobArgs.
type recoverCmd struct {
	target         `embed:""`
	recovery.Flags `embed:""`
	Yes            bool `help:"Do not ask before changing the job."`
}

// Run restores the newest intact state of the job.
func (c recoverCmd) Run(ctx context.Context, w io.Writer) error {
	bucket, job, err := c.open(ctx)
	if err != nil {
		return err
	}
	defer bucket.Close()
	offline := savepoint.Offline{Bucket: bucket, Job: job, Clock: clock.Real()}
	return recovery.Run(ctx, offline, c.Flags, prompt.NewUser(w, c.Yes))
}
