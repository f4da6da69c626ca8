package removal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/cli/recovery"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/startup/ownership"
	"github.com/sabot-stream/sabot/internal/startup/teardown"
	"github.com/sabot-stream/sabot/objstore"
)

const (
	// patience is how long the command waits for a job that it cannot wake. A process reads its
	// requests once a minute.
	patience    = 150 * time.Second
	outcomePoll = 250 * time.Millisecond
)

// leadUnlessDeployed returns the job's leadership, or nil if something may start the job again.
func (c Command) leadUnlessDeployed(ctx context.Context) (objstore.Leadership, error) {
	if isDeployed, err := c.showsDeployment(ctx); err != nil || isDeployed {
		return nil, err
	}
	leader, err := c.lead(ctx)
	held, isHeld := errors.AsType[*objstore.HeldError](err)
	switch {
	case isHeld && c.Deployed == deployedNo:
		return nil, invalid("job %q is running: %v", c.Store.Paths.Job(), held)
	case isHeld:
		return nil, nil
	}
	return leader, err
}

// showsDeployment reports whether the user or the bucket says that the job is deployed.
func (c Command) showsDeployment(ctx context.Context) (bool, error) {
	if c.Deployed == deployedYes || c.Deployed == deployedNo {
		return c.Deployed == deployedYes, nil
	}
	head, log, err := c.readRequests(ctx)
	if err != nil {
		return false, err
	}
	manifest := head.Manifest
	// A fenced process may have written an object after the removal, so that CURRENT seems lost.
	hasBegun := manifest == nil || head.Lost != nil || manifest.Instance.GetRemoving()
	if len(teardown.Pending(log, manifest)) > 0 || (hasBegun && request.HasRemoval(log)) {
		return true, nil // An earlier command has found a deployment.
	}
	if ownership.IsElsewhere(manifest.GetInstance(), c.Home) {
		return false, nil // A copy of a bucket also copies the signs of the original's deployment.
	}
	if _, _, err := c.Store.Bucket.Stat(ctx, c.Store.Paths.Deployed()); !errors.Is(err, objstore.ErrNotFound) {
		return true, err
	}
	if manifest.GetInstance().GetRemoving() {
		return false, nil // An earlier command has found none, and may have died with the lease.
	}
	return health.Log{Store: *c.Store}.MayRestart(ctx, manifest)
}

func (c Command) readRequests(ctx context.Context) (checkpoint.Head, []request.Request, error) {
	log, err := request.Owner.Read(ctx, c.Store)
	if err != nil {
		return checkpoint.Head{}, nil, err
	}
	head, err := c.readHead(ctx)
	return head, log, err
}

// removeDeployed requests the removal, unless an earlier command has got that far, and then deletes
// the job's objects. That needs no lease, because no process runs a job that has been removed.
func (c Command) removeDeployed(ctx context.Context) error {
	head, log, err := c.readRequests(ctx)
	if err != nil {
		return err
	}
	outcome := teardown.Completion(log, head.Manifest)
	if !teardown.IsRemoved(log, head.Manifest) {
		if outcome, err = c.request(ctx, head); err != nil {
			return err
		}
	}
	fmt.Fprint(c.User.Out, outcome.GetAction())
	return teardown.Interrupted(c.deleteObjects(ctx, c.Store.Paths.OwnerRequests()))
}

// request asks the user and then the job, and returns the outcome if the job has been removed.
func (c Command) request(ctx context.Context, head checkpoint.Head) (_ *pb.Outcome, err error) {
	if err := c.confirmRequest(ctx, head.Manifest); err != nil {
		return nil, err
	}
	if head.Manifest == nil || head.Lost != nil { // A request must name a run that its reader knows too.
		if head, err = c.Mark(ctx, head); err != nil {
			return nil, err
		}
	}
	newest := func(ctx context.Context) (*pb.Manifest, error) {
		head, err := c.Store.ReadHeadToReplace(ctx)
		return head.Manifest, err
	}
	r, err := request.Owner.Submit(ctx, c.Store, newest, request.Request{Run: head.Manifest.Run, Action: c.action()})
	if err != nil {
		return nil, err
	}
	fmt.Fprintln(c.User.Out, "The job is running or deployed, so it has been asked to remove itself.")
	outcome, err := c.await(ctx, r)
	if err != nil || outcome.Refusal == "" {
		return outcome, err
	}
	if manifest, err := newest(ctx); err != nil || manifest.Instance.GetRemoving() {
		return nil, teardown.Interrupted(errors.New(outcome.Refusal))
	}
	return nil, invalid("the job has refused its removal, and continues: %s", outcome.Refusal)
}

// confirmRequest lists what the bucket records, and asks. The manifest may be nil.
func (c Command) confirmRequest(ctx context.Context, manifest *pb.Manifest) error {
	kept, err := c.checkDependents(ctx, manifest)
	if err != nil {
		return err
	}
	stored, err := c.listObjects(ctx)
	if err != nil {
		return err
	}
	deleted := []string{c.describeObjects(stored, manifest)}
	if manifest.GetInstance().GetId() == "" && c.Claim {
		deleted = append(deleted, "the slots, publications and consumers that have the job's default names")
	}
	for _, r := range manifest.GetInstance().GetResources() {
		if !r.Borrowed && !slices.Contains(c.Forget, r.Name) {
			deleted = append(deleted, checkpoint.DescribeResource(r))
		}
	}
	for _, n := range manifest.GetDescribed() {
		switch {
		case !n.Publishes, slices.Contains(c.Forget, n.Name):
		case c.DeleteRows:
			deleted = append(deleted, "the rows in "+n.Location+", unless another job writes there too")
		default:
			deleted = append(deleted, "any notes of the job in "+n.Location)
		}
	}
	return c.confirm(ctx, deleted, kept)
}

// await returns the outcome of a request. If the job does not respond, its deployment may be broken
// or gone, so the command tries to take its place.
func (c Command) await(ctx context.Context, r request.Request) (*pb.Outcome, error) {
	outcome, silence := recovery.Await(ctx, c.Store, r)
	if outcome != nil {
		return outcome, nil
	}
	if err := c.standIn(ctx, false); errors.Is(err, teardown.ErrUnclaimed) {
		return nil, err
	} else if err != nil && c.outcomeOf(ctx, r) == nil {
		fmt.Fprintf(c.User.Out, "Waiting for the job to read the request, because it cannot be woken: %v\n", silence)
	}
	clock := c.Store.Clock
	for began := clock.Now(); clock.Now().Sub(began) < patience && ctx.Err() == nil; {
		if outcome := c.outcomeOf(ctx, r); outcome != nil {
			return outcome, nil
		}
		_ = clock.Sleep(ctx, outcomePoll) // the loop notices a cancellation
	}
	err := c.standIn(ctx, true)
	if outcome := c.outcomeOf(ctx, r); outcome != nil {
		return outcome, nil
	}
	return nil, fmt.Errorf("the job has not responded, and this command cannot take its place: %v\nThe removal is "+
		"pending until the job's next start or invocation. Repeat this command after that, or withdraw the request "+
		"with sabot repair --cancel", err)
}

// outcomeOf returns nil if a request is pending, or if the manifest cannot be read.
func (c Command) outcomeOf(ctx context.Context, r request.Request) *pb.Outcome {
	manifest, _, _ := c.Store.ReadBare(ctx)
	return request.Owner.OutcomeOf(manifest, r.ID)
}

// standIn carries out a pending request in this process. Unless this is the last resort, it does so
// only if the job could not remove more.
func (c Command) standIn(ctx context.Context, isLastResort bool) error {
	head, log, err := c.readRequests(ctx)
	if err != nil {
		return err
	}
	pending := teardown.Pending(log, head.Manifest)
	if len(pending) == 0 {
		return errors.New("the request has been withdrawn or settled")
	}
	// The survey may wait for timeouts, during which a lease would keep the job itself out.
	found, err := c.SurveyFor(ctx, pending, head.Manifest)
	if err != nil {
		return err
	}
	defer found.Close()
	if found.IsPartial && !isLastResort {
		return errors.New("only the job can reach all of its systems")
	}
	leader, err := c.lead(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = leader.Release() }() // the lease expires anyway
	return c.Remove(ctx, head, found, pending)
}
