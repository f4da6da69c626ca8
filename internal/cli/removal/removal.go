// Package removal implements the rm command, which removes a job and what it has created.
//
// The steps are ordered so that the command can be repeated after a crash:
//
//	take the job's lease, and check that no other job depends on it
//	list what there is, and ask the user
//	commit a manifest that marks the job as being removed, after which it cannot start
//	remove what the job has in other systems
//	delete the job's objects, and its manifest last
package removal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/cli/prompt"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/storage/lease"
	"github.com/sabot-stream/sabot/objstore"
)

// Flags are the command's own flags.
type Flags struct {
	DeleteRows bool `help:"Also delete the rows in the job's destinations. This needs the job file." env:"-"`
}

// Command removes one job.
type Command struct {
	Flags
	Store *checkpoint.Store
	Home  string // of the bucket; see ownership.Home
	// Claim and Forget mean the same as in run.Options.
	Claim  bool
	Forget []string

	// Attach returns the stored plan with its connectors, which reach the job's sources and sinks. It is nil if
	// only the job's name is known.
	Attach       func(*plan.Plan) (*plan.Plan, error)
	DeadLetters  connectors.Sink // may be nil
	Reconnectors []connectors.Reconnector
	User         prompt.User
}

// leaseTime is how long the lease lasts if this process dies.
const leaseTime = 5 * time.Second

// Run lists what the job has, asks, and removes it. Its error is of kind Invalid if it has changed nothing.
func (c Command) Run(ctx context.Context) error {
	job := c.Store.Paths.Job()
	if exists, err := c.jobExists(ctx); err != nil {
		return err
	} else if !exists {
		fmt.Fprintf(c.User.Out, "Bucket %s has no job %q, so there is nothing to remove.\n", c.Home, job)
		return nil
	}
	leader, err := lease.LockerOf(c.Store.Bucket, c.Store.Clock).Lead(ctx, c.Store.Paths.Prefix(), leaseTime, false)
	if held, ok := errors.AsType[*objstore.HeldError](err); ok {
		return invalid("job %q is running: %v. Stop it with sabot stop, and remove its deployment", job, held)
	} else if err != nil {
		return err
	}
	err = c.remove(ctx)
	_ = leader.Release() // the lease expires anyway
	if err != nil {
		return err
	}
	if err := lease.Erase(ctx, c.Store.Bucket, c.Store.Paths.Prefix()); err != nil {
		return interrupted(err)
	}
	fmt.Fprintf(c.User.Out, "Removed job %q.\n", job)
	return nil
}

// remove does all steps that need the lease.
func (c Command) remove(ctx context.Context) error {
	head, err := c.Store.ReadHeadToReplace(ctx)
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return err
	}
	var found inventory
	if head.Manifest != nil { // otherwise the job has never started, or is nearly gone
		if found, err = c.examine(ctx, head.Manifest); err != nil {
			return err
		}
		defer found.close()
	}
	stored, err := c.listObjects(ctx)
	if err != nil {
		return err
	}
	if err := c.confirm(ctx, c.describe(found, stored, head.Manifest)); err != nil {
		return err
	}
	if head.Manifest != nil {
		if err := c.mark(ctx, head); err != nil {
			return err
		}
	}
	for _, item := range found.items {
		if err := item.remove(ctx); err != nil {
			return interrupted(fmt.Errorf("remove %s: %w%s", item.name, err, item.advice))
		}
	}
	if err := c.deleteObjects(ctx); err != nil {
		return interrupted(err)
	}
	return nil
}

// examine refuses a job that is in use, and otherwise finds what it has in other systems.
func (c Command) examine(ctx context.Context, manifest *pb.Manifest) (inventory, error) {
	invoked, err := health.Log{Store: *c.Store}.IsInvoked(ctx, manifest)
	if err != nil {
		return inventory{}, err
	}
	if invoked {
		return inventory{}, invalid("job %q is running: a function has been invoked for it within the last three "+
			"minutes. Remove the function or its schedule, wait for that long, and try again", manifest.Job)
	}
	notes, err := c.checkDependents(ctx, manifest)
	if err != nil {
		return inventory{}, err
	}
	found, err := c.findItems(ctx, manifest)
	found.kept = append(found.kept, notes...)
	return found, err
}

func (c Command) describe(found inventory, stored objects, manifest *pb.Manifest) string {
	var b strings.Builder
	fmt.Fprintf(&b, "Removing job %q deletes:\n  %s\n", c.Store.Paths.Job(), c.describeObjects(stored, manifest))
	for _, item := range found.items {
		fmt.Fprintf(&b, "  %s\n", item.name)
	}
	if len(found.kept) > 0 {
		fmt.Fprintf(&b, "It keeps:\n  %s\n", strings.Join(slices.Compact(found.kept), "\n  "))
	}
	b.WriteString("If the job is still deployed, its next start begins a new job.")
	return b.String()
}

func (c Command) confirm(ctx context.Context, list string) error {
	fmt.Fprintln(c.User.Out, list)
	if !c.User.Yes && !c.User.Terminal {
		return invalid("nothing has been deleted. Add --yes to remove the job")
	}
	if !c.User.Agrees(ctx, "Remove the job?") {
		return invalid("nothing has been deleted")
	}
	return nil
}

// mark fences the job's processes, and keeps new ones from starting with what is left of the job.
func (c Command) mark(ctx context.Context, head checkpoint.Head) error {
	if head.Manifest.Instance.GetRemoving() {
		return nil
	}
	marked := checkpoint.TakeOver(head.Manifest)
	if marked.Instance == nil {
		marked.Instance = &pb.Instance{}
	}
	marked.Instance.Removing = true
	_, err := c.Store.Commit(ctx, marked, head.Version)
	if base.KindOf(err) == base.Fenced {
		return invalid("job %q is running: it has just committed. Remove its deployment, and try again", marked.Job)
	}
	return err
}

func invalid(format string, args ...any) error {
	return base.WithKind(base.Invalid, fmt.Errorf(format, args...))
}

// interrupted returns the error of a removal that has begun. It has no kind, whatever its cause.
func interrupted(err error) error {
	return fmt.Errorf("%v\nThe job is partly removed, and cannot start. Repeat this command to complete the removal", err)
}
