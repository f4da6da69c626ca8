package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/cli/prompt"
	"github.com/sabot-stream/sabot/internal/control/fresh"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/view"
)

const (
	// outcomePatience is how long the command waits for a job that it can reach.
	outcomePatience = 2 * time.Minute
	outcomePoll     = 200 * time.Millisecond
)

// RepairFlags are the flags of the repair command, besides those that it passes on to the job.
type RepairFlags struct {
	Cancel bool `help:"Withdraw the pending requests, or allow a removed job to start anew." env:"-"`
}

// Repair submits a request to the job, and prints the outcome. If the request is empty, Repair
// shows the pending requests instead.
func Repair(ctx context.Context, store *checkpoint.Store, f RepairFlags, r request.Request, user prompt.User) error {
	c := repairCommand{store, user}
	head, err := store.ReadHeadToReplace(ctx)
	switch {
	case errors.Is(err, objstore.ErrNotFound) && f.Cancel && r.IsEmpty():
		return c.readmit(ctx)
	case err != nil:
		return err
	case f.Cancel && !r.IsEmpty():
		return base.WithKind(base.Invalid, errors.New("one command cannot both withdraw requests and make one"))
	case f.Cancel:
		return c.withdraw(ctx)
	case r.IsEmpty():
		return c.show(ctx, head.Manifest)
	}
	if err := c.check(ctx, head, r); err != nil {
		return err
	}
	if err := c.confirm(ctx, r); err != nil {
		return err
	}
	r.Run = head.Manifest.Run
	if r, err = request.Owner.Submit(ctx, store, c.newest, r); err != nil {
		return err
	}
	fmt.Fprintf(user.Out, "Requested %s for job %q.\n", r, store.Paths.Job())
	return c.report(ctx, r)
}

type repairCommand struct {
	store *checkpoint.Store
	user  prompt.User
}

// newest is a request.ReadManifest that also works for a job that can only start over.
func (c repairCommand) newest(ctx context.Context) (*pb.Manifest, error) {
	head, err := c.store.ReadHeadToReplace(ctx)
	return head.Manifest, err
}

func (c repairCommand) withdraw(ctx context.Context) error {
	if err := request.Owner.Withdraw(ctx, c.store, c.newest); err != nil {
		return err
	}
	fmt.Fprintf(c.user.Out, "Job %q has no pending repair any more.\n", c.store.Paths.Job())
	return nil
}

// readmit deletes the request that has removed a job.
func (c repairCommand) readmit(ctx context.Context) error {
	all, err := request.Owner.Read(ctx, c.store)
	if err != nil || !request.HasRemoval(all) {
		return cmp.Or(err, objstore.ErrNotFound)
	}
	if err := c.store.Bucket.Delete(ctx, request.Owner.Key(c.store.Paths)); err != nil {
		return err
	}
	fmt.Fprintf(c.user.Out, "Job %q was removed. Its next start begins a new job.\n", c.store.Paths.Job())
	return nil
}

func (c repairCommand) show(ctx context.Context, manifest *pb.Manifest) error {
	out := c.user.Out
	all, err := request.Owner.Read(ctx, c.store)
	if err != nil {
		return err
	}
	pending := slices.DeleteFunc(request.Owner.Pending(all, manifest), request.Request.IsEmpty)
	outcomes := request.Owner.Outcomes(manifest)
	const shown = 10
	for _, o := range outcomes[max(0, len(outcomes)-shown):] {
		if o.Refusal == "" {
			fmt.Fprintf(out, "Carried out: %s.\n", o.Action)
		} else if o.Action != "" { // otherwise it was withdrawn
			fmt.Fprintf(out, "Refused: %s: %s\n", o.Action, o.Refusal)
		}
	}
	for _, r := range pending {
		fmt.Fprintf(out, "Pending: %s.\n", r)
	}
	if request.Owner.IsDamaged(ctx, c.store) {
		fmt.Fprintf(out, "Warning: %s is damaged, so any pending requests are lost. Repeat those that you still need.\n",
			request.Owner.Key(c.store.Paths))
	}
	if len(pending) == 0 {
		fmt.Fprintln(out, "No repair is pending. Request one with --resnapshot or --fresh.")
	}
	return nil
}

// check refuses the requests that no start could carry out.
func (c repairCommand) check(ctx context.Context, head checkpoint.Head, r request.Request) error {
	if !r.StartOver {
		if _, _, err := c.store.FindNewest(ctx); err != nil {
			return err
		}
	} else if head.Lost != nil && head.Manifest.Fingerprint == "" {
		// Without any copy of the manifest, each reader makes up another run.
		return base.WithKind(base.Invalid, fmt.Errorf("job %q has lost its manifest: run sabot recover first",
			head.Manifest.Job))
	}
	return startup.CheckRepair(r, head.Manifest)
}

func (c repairCommand) confirm(ctx context.Context, r request.Request) error {
	if !startup.DeletesOutput(r) {
		return nil
	}
	effect := fmt.Sprintf("With %s, job %q deletes published output without asking again.", r, c.store.Paths.Job())
	if r.StartOver {
		effect += " It also discards its state, even if the input has expired."
	}
	if !c.user.Yes && !c.user.Terminal {
		return base.WithKind(base.Invalid, errors.New(effect+" Nothing has been requested. Add --yes to request it"))
	}
	fmt.Fprintln(c.user.Out, effect)
	if !c.user.Agrees(ctx, "Request it?") {
		return base.WithKind(base.Invalid, errors.New("nothing has been requested"))
	}
	return nil
}

// report waits for the outcome of a request, and prints it. Only a refusal is an error.
func (c repairCommand) report(ctx context.Context, r request.Request) error {
	if !r.IsRepair() {
		fmt.Fprintln(c.user.Out, "The request is pending until the next process or invocation starts the job.")
		return nil
	}
	outcome, err := Await(ctx, c.store, r)
	switch {
	case err != nil:
		fmt.Fprintf(c.user.Out, "The request is pending: %v\nThe job carries it out at its next start or "+
			"invocation, or within a minute if it is running.\n", err)
	case outcome.Refusal != "":
		return base.WithKind(base.Invalid, fmt.Errorf("the job has refused the request, and continues without it: %s",
			outcome.Refusal))
	default:
		fmt.Fprintln(c.user.Out, "The job has carried it out. Any new snapshot or build continues in the background.")
	}
	return nil
}

// Await wakes the job with a sync. That may wait for the builds which the request begins, so
// Await watches the manifest meanwhile. The error says why the outcome is still unknown.
func Await(ctx context.Context, store *checkpoint.Store, r request.Request) (*pb.Outcome, error) {
	syncCtx, stop := context.WithTimeout(ctx, outcomePatience)
	ended := make(chan error, 1)
	var syncing sync.WaitGroup
	defer syncing.Wait()
	defer stop()
	syncing.Go(func() { ended <- wake(syncCtx, store) })
	for {
		var whyEnded error
		poll := store.Clock.NewTimer(outcomePoll)
		select {
		case whyEnded = <-ended:
		case <-poll.C:
		}
		poll.Stop()
		manifest, _, err := store.ReadBare(ctx)
		if outcome := request.Owner.OutcomeOf(manifest, r.ID); outcome != nil {
			return outcome, nil
		}
		if whyEnded != nil {
			return nil, cmp.Or(err, whyEnded)
		}
	}
}

// wake syncs the job, and returns the reason to print if the request is still pending.
func wake(ctx context.Context, store *checkpoint.Store) error {
	cache := view.NewCache(store.Bucket, 0)
	defer cache.Close()
	client := fresh.NewClient(store.Bucket, cache)
	defer client.Close()
	if _, err := client.Sync(ctx, store.Paths.Job(), fresh.Options{Edit: true}); err != nil {
		return err
	}
	return errors.New("the job has finished, or has yet to read its requests")
}
