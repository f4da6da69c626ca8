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
	"github.com/sabot-stream/sabot/internal/cli/removal"
	"github.com/sabot-stream/sabot/internal/control/repair"
	"github.com/sabot-stream/sabot/internal/control/savepoint"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// withStore calls use with the store of a job, which need not compile: the user's shell may lack its variables.
// The job is nil if o.As is its name.
func withStore(ctx context.Context, o *Options, job *sabot.Job, use func(*checkpoint.Store) error) error {
	if err := o.defaults(); err != nil {
		return err
	}
	name := o.As
	if name == "" {
		name = job.Name()
	}
	if err := checkpoint.CheckName(name); err != nil && o.As == "" {
		_, planErr := job.Plan()
		return cmp.Or(planErr, err)
	} else if err != nil {
		return err
	}
	bucket, err := bucketurl.OpenExisting(ctx, o.Bucket, o.Buckets...)
	if err == nil {
		defer bucket.Close()
		err = use(&checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths(name), Clock: o.Clock})
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, objstore.ErrNotFound) {
		return sabot.WithKind(sabot.Invalid,
			fmt.Errorf("job %q has never run in bucket %s: name its bucket with --bucket", name, o.Bucket))
	}
	return err
}

// executeRemove runs the rm subcommand. The job is nil if o.As is its name.
func executeRemove(ctx context.Context, f removal.Flags, o Options, user prompt.User, job *sabot.Job) error {
	return withStore(ctx, &o, job, func(store *checkpoint.Store) error {
		c := removal.Command{Flags: f, Store: store, Home: o.home(), Claim: o.Claim, Forget: o.Forget,
			Reconnectors: o.Reconnectors, User: user}
		if job != nil {
			c.Attach = job.Attach
			c.DeadLetters = job.DeadLetterSink()
		}
		return c.Run(o.withBuckets(ctx))
	})
}

// executeRepair runs the repair subcommand. The job is nil if o.As is its name.
func executeRepair(ctx context.Context, f recovery.RepairFlags, o Options, user prompt.User, job *sabot.Job) error {
	request := repair.Request{Fresh: o.Fresh, Resnapshot: o.Resnapshot, AllowStateLoss: o.AllowStateLoss}
	if o.Existing != startup.RefuseExisting {
		request.Existing = o.Existing
	}
	return withStore(ctx, &o, job, func(store *checkpoint.Store) error {
		return recovery.Repair(ctx, store, f, request, user)
	})
}

// executeRecover runs the recover subcommand. The job provides only its name.
func executeRecover(ctx context.Context, f recovery.Flags, o Options, user prompt.User, job *sabot.Job) error {
	return withStore(ctx, &o, job, func(store *checkpoint.Store) error {
		offline := savepoint.Offline{Bucket: store.Bucket, Job: store.Paths.Job(), Clock: store.Clock}
		return recovery.Run(ctx, offline, f, user)
	})
}
