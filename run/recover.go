package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/cli/prompt"
	"github.com/sabot-stream/sabot/internal/cli/recovery"
	"github.com/sabot-stream/sabot/internal/control/savepoint"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// executeRecover runs the recover subcommand. The job provides only its name.
func executeRecover(ctx context.Context, f recovery.Flags, o Options, user prompt.User, job *sabot.Job) error {
	p, err := job.Plan()
	if err = errors.Join(err, o.defaults()); err != nil {
		return err
	}
	name := cmp.Or(o.As, p.Job)
	if err := checkpoint.CheckName(name); err != nil {
		return err
	}
	bucket, err := bucketurl.OpenExisting(ctx, o.Bucket, o.Buckets...)
	if err == nil {
		defer bucket.Close()
		err = recovery.Run(ctx, savepoint.Offline{Bucket: bucket, Job: name, Clock: o.Clock}, f, user)
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, objstore.ErrNotFound) {
		return sabot.WithKind(sabot.Invalid,
			fmt.Errorf("job %q has never run in bucket %s: name its bucket with --bucket", name, o.Bucket))
	}
	return err
}
