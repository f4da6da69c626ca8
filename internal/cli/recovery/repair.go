package recovery

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/cli/prompt"
	"github.com/sabot-stream/sabot/internal/control/repair"
	"github.com/sabot-stream/sabot/internal/startup"
)

// RepairFlags are the flags of the repair command, besides those that it passes on to the job.
type RepairFlags struct {
	Cancel bool `help:"Withdraw the pending request." env:"-"`
}

// Repair stores a request for the job's next start. If the request has no flags, Repair shows the
// pending one instead.
func Repair(ctx context.Context, store *checkpoint.Store, f RepairFlags, r repair.Request, user prompt.User) error {
	job := store.Paths.Job()
	if f.Cancel {
		if err := store.Bucket.Delete(ctx, store.Paths.Repair()); err != nil {
			return err
		}
		fmt.Fprintf(user.Out, "Job %q has no pending repair any more.\n", job)
		return nil
	}
	head, err := store.ReadHeadToReplace(ctx)
	if err != nil {
		return err
	}
	if r.String() == "" {
		return showRepair(ctx, store, head.Manifest, user)
	}
	if err := checkRepair(ctx, store, head, r); err != nil {
		return err
	}
	if r.Fresh || r.Existing == startup.ReplaceExisting {
		effect := fmt.Sprintf("With %s, the next start of job %q deletes published output without asking again.", &r, job)
		if r.Fresh {
			effect += " It also discards the job's state."
		}
		if !user.Yes && !user.Terminal {
			return base.WithKind(base.Invalid, errors.New(effect+" Nothing has been requested. Add --yes to request it"))
		}
		fmt.Fprintln(user.Out, effect)
		if r.Confirmed = user.Agrees(ctx, "Request it?"); !r.Confirmed {
			return base.WithKind(base.Invalid, errors.New("nothing has been requested"))
		}
	}
	r.ID, r.Run, r.At = store.Clock.Random(8), head.Manifest.Run, store.Clock.Now().UTC().Truncate(time.Second)
	if err := repair.Write(ctx, store, &r); err != nil {
		return err
	}
	fmt.Fprintf(user.Out, "Requested %s for job %q. Its next start or invocation does this once. If a process "+
		"is running the job, restart it.\n", &r, job)
	return nil
}

func showRepair(ctx context.Context, store *checkpoint.Store, manifest *pb.Manifest, user prompt.User) error {
	r, err := repair.Read(ctx, store)
	switch {
	case err != nil:
		return err
	case r.IsPending(manifest):
		fmt.Fprintf(user.Out, "Pending since %s: %s.\n", r.At.Format(time.RFC3339), r)
	case r != nil && r.ID == manifest.Instance.GetLastRepair():
		fmt.Fprintf(user.Out, "No repair is pending. The last one has been carried out: %s.\n", r)
	default:
		fmt.Fprintln(user.Out, "No repair is pending. Request one with --resnapshot or --fresh.")
	}
	return nil
}

// checkRepair refuses the requests that would make every start fail, or that no start would carry out.
func checkRepair(ctx context.Context, store *checkpoint.Store, head checkpoint.Head, r repair.Request) error {
	if !r.Fresh {
		if _, _, err := store.FindNewest(ctx); err != nil {
			return err
		}
	} else if head.Lost != nil && head.Manifest.Fingerprint == "" {
		// Without any copy of the manifest, each reader makes up another run.
		return base.WithKind(base.Invalid, fmt.Errorf("job %q has lost its manifest: run sabot recover first",
			head.Manifest.Job))
	}
	return startup.CheckRepair(r, head.Manifest)
}
