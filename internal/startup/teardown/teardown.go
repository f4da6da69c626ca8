// Package teardown removes what a job has created in other systems. The job's leader does that,
// which is either the rm command or, on request, a process of the job:
//
//	Survey   lists the objects, and fails unless it can reach them all
//	Remove   marks the manifest, removes the objects, and commits the outcome of any request
//
// # Invariants
//
//   - The mark precedes the first removal, and a marked job never runs again. Every later step is
//     idempotent, so the next leader repeats them after a crash.
//   - A request stays in the owner's log when the manifest is deleted. There it is a tombstone, which
//     keeps a deployment from creating the job again. Every start reads that log anyway.
//
// The package deletes nothing in the bucket. The rm command does that once it has read the outcome.
package teardown

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/objstore"
)

// ErrRemoved is the error of a process whose job has been removed on request.
var ErrRemoved = base.WithKind(base.Invalid, errors.New("the job has been removed. To begin a new one, start it "+
	"with --fresh, or run sabot repair JOB --cancel"))

// Job is a job in its bucket, with the means to reach its other systems.
type Job struct {
	Store        *checkpoint.Store
	Bucket, Home string      // as in startup.Env
	Program      startup.Job // zero if the job file is missing or does not compile
	// Attach returns the stored plan with its connectors. It is nil if only the job's name is known.
	Attach       func(*plan.Plan) (*plan.Plan, error)
	Reconnectors []connectors.Reconnector
}

// Serve carries out or refuses the pending removal in the owner's log, if there is one. It returns
// ErrRemoved if the job is gone. After a refusal, the caller must read the manifest again.
func (j Job) Serve(ctx context.Context, log []request.Request) (hasRefused bool, err error) {
	head, err := j.Store.ReadHeadToReplace(ctx)
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return false, err
	}
	if IsRemoved(log, head.Manifest) {
		return false, ErrRemoved
	}
	pending := Pending(log, head.Manifest)
	if len(pending) == 0 {
		return false, nil
	}
	found, err := j.SurveyFor(ctx, pending, head.Manifest)
	if err != nil {
		return true, j.refuse(ctx, head, pending, err)
	}
	defer found.Close()
	if err := j.Remove(ctx, head, found, pending); err != nil {
		return false, err
	}
	return false, ErrRemoved
}

// Follow reports whether the run of a manifest is known to have been removed on request. If so, it
// removes the manifest's resources once more, because the caller may have been paused just before it
// created them. The error is that of this step.
func (j Job) Follow(ctx context.Context, last *pb.Manifest) (isRemoved bool, err error) {
	removal := j.completedRemoval(ctx, last)
	if removal == nil {
		return false, nil
	}
	found, err := j.Survey(ctx, request.Action{Remove: true, Forget: removal.Forget}, last)
	if err != nil {
		return true, err
	}
	defer found.Close()
	// A new job, whose resources have the same names, may have begun during the survey.
	if j.completedRemoval(ctx, last) == nil {
		return true, nil
	}
	return true, found.remove(ctx)
}

// completedRemoval returns the request that has removed the run of a manifest. It returns nil if there
// is none, if a new job has begun, or if the bucket cannot be read.
func (j Job) completedRemoval(ctx context.Context, last *pb.Manifest) *request.Request {
	log, _ := request.Owner.Read(ctx, j.Store)
	removals := slices.DeleteFunc(Pending(log, last), func(r request.Request) bool { return r.Run != last.Run })
	if len(removals) == 0 {
		return nil
	}
	manifest, _, err := j.Store.ReadBare(ctx)
	isKnown := err == nil || errors.Is(err, objstore.ErrNotFound)
	if !isKnown || !IsRemoved(removals, manifest) {
		return nil
	}
	return &removals[len(removals)-1]
}

// SurveyFor is like Survey, but takes the action from pending removals, of which there must be at
// least one. It checks that their consent still applies.
func (j Job) SurveyFor(ctx context.Context, pending []request.Request, manifest *pb.Manifest) (*Inventory, error) {
	r := pending[len(pending)-1] // the user may have repeated the command with other flags
	if r.Run != manifest.Run {
		return nil, invalid("the job has started over since its removal was requested")
	}
	return j.Survey(ctx, r.Action, manifest)
}

func (j Job) refuse(ctx context.Context, head checkpoint.Head, pending []request.Request, reason error) error {
	// The head may stand in for a damaged manifest, from which the job must not continue.
	if _, _, err := j.Store.FindNewest(ctx); err != nil {
		return errors.Join(reason, err)
	}
	settled, err := j.settle(ctx, head, pending, nil, reason)
	if err != nil {
		return err
	}
	return j.Store.WriteBackup(ctx, settled) // otherwise a recovery could revive the request
}

// Remove removes the objects that a survey of head has found, and settles the pending requests, if
// any. It returns a Fenced error if another process has committed since head was read.
func (j Job) Remove(ctx context.Context, head checkpoint.Head, found *Inventory, pending []request.Request) error {
	if head.Manifest == nil {
		return found.remove(ctx)
	}
	head, err := j.Mark(ctx, head)
	if err != nil {
		return err
	}
	failure := found.remove(ctx)
	if len(pending) > 0 {
		if _, err := j.settle(ctx, head, pending, found, failure); err != nil {
			return err
		}
	}
	return Interrupted(failure)
}

// Mark fences the job's processes, and keeps new ones from running what is left of the job. If the
// job has no manifest, Mark commits an empty one, which can then store the outcome of a request.
func (j Job) Mark(ctx context.Context, head checkpoint.Head) (checkpoint.Head, error) {
	if head.Manifest.GetInstance().GetRemoving() {
		return head, nil
	}
	if head.Manifest == nil {
		start := checkpoint.Start{Job: j.Store.Paths.Job(), Run: j.Store.Clock.Random(4), Plan: []byte("{}"),
			Now: j.Store.Clock.Now()}
		head = checkpoint.Head{Manifest: checkpoint.FreshManifest(nil, start), Version: objstore.Absent}
	}
	marked := successorOf(head.Manifest)
	marked.Instance.Removing = true
	version, err := j.Store.Commit(ctx, marked, head.Version)
	return checkpoint.Head{Manifest: marked, Version: version}, err
}

// settle commits the outcome of requests, which is either a failure or the report of an inventory.
func (j Job) settle(ctx context.Context, head checkpoint.Head, pending []request.Request, done *Inventory,
	failure error) (*pb.Manifest, error) {
	if ctx.Err() != nil { // The process is stopping, and its successor will try again.
		return nil, context.Cause(ctx)
	}
	next := successorOf(head.Manifest)
	for _, r := range pending {
		outcome := r.Outcome(nil)
		if failure != nil {
			outcome.Refusal = checkpoint.StorableError(failure.Error())
		} else {
			outcome.Action = done.report()
		}
		request.Owner.Settle(next.Instance, []*pb.Outcome{outcome})
	}
	_, err := j.Store.Commit(ctx, next, head.Version)
	return next, err
}

func successorOf(manifest *pb.Manifest) *pb.Manifest {
	next := checkpoint.TakeOver(manifest)
	if next.Instance == nil {
		next.Instance = &pb.Instance{}
	}
	return next
}

// Pending returns the removals in the owner's log that a manifest has not settled. They overtake
// all other requests.
func Pending(log []request.Request, manifest *pb.Manifest) []request.Request {
	return slices.DeleteFunc(request.Owner.Pending(log, manifest), func(r request.Request) bool { return !r.Remove })
}

// Completion returns the outcome of a removal in the owner's log that has been carried out, or nil.
// Its action lists what was deleted and what was kept.
func Completion(log []request.Request, manifest *pb.Manifest) *pb.Outcome {
	if !manifest.GetInstance().GetRemoving() {
		return nil
	}
	for _, r := range log {
		if o := request.Owner.OutcomeOf(manifest, r.ID); r.Remove && o != nil && o.Refusal == "" {
			return o
		}
	}
	return nil
}

// IsRemoved reports whether a job has been removed on request. The manifest is nil if there is none.
func IsRemoved(log []request.Request, manifest *pb.Manifest) bool {
	if manifest == nil {
		return request.HasRemoval(log)
	}
	return Completion(log, manifest) != nil
}

// Interrupted returns the error of a removal that has begun, or nil if err is nil. It has no kind,
// whatever its cause.
func Interrupted(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%v\nThe job is partly removed, and cannot start. Repeat sabot rm to complete the removal", err)
}

func invalid(format string, args ...any) error {
	return base.WithKind(base.Invalid, fmt.Errorf(format, args...))
}
