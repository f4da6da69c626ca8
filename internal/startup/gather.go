package startup

import (
	"context"
	"errors"
	"fmt"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/deadletter"
	"github.com/sabot-stream/sabot/internal/operators/evolve"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/worker/rewrite"
)

// Prepare alternates between Decide and Gather until the start from last is decided, and shows the
// notices of the decision. It returns the decision as far as it has come, even with an error. That is
// the refusal, or the failure to gather a fact.
func Prepare(ctx context.Context, env *Env, flags Flags, last checkpoint.Head) (Decision, error) {
	env.Identify(last.Manifest)
	facts := Facts{
		Outline:  env.Job.Outline,
		Deferred: planner.IsDeferred(env.Job.Outline) || flags.continuesFailures(last.Manifest),
		Bucket:   env.Bucket,
		Last:     last,
		NewRun:   env.Clock.Random(4),
	}
	for {
		facts.Now = env.Clock.Now()
		d := Decide(facts, flags)
		for _, text := range d.Notices {
			env.noticeOnce(text)
		}
		if d.Needs == nil {
			return d, d.Refusal
		}
		if err := Gather(ctx, env, d.Needs, &facts); err != nil {
			return d, err
		}
	}
}

// Gather adds the answer to a request of Decide to the facts. After an error, the facts must not be
// used again.
func Gather(ctx context.Context, env *Env, request Request, facts *Facts) (err error) {
	last := facts.Last.Manifest
	switch r := request.(type) {
	case resolvePlan:
		facts.Resolved, err = Resolve(ctx, env, r.flags, last)
	case findReplay:
		facts.Replay, err = hasReplay(ctx, env.Store, last)
	case verifyState:
		facts.Damage, err = findDamage(ctx, env.Store, last)
	case describeInput:
		if r.forSnapshots {
			facts.InputForSnapshots = describe(ctx, env, r, env.noticeOnce)
		} else {
			facts.Input = describe(ctx, env, r, env.noticeOnce)
		}
	case findGaps:
		r.input.Gaps, err = r.find(ctx, env)
	case auditSink:
		r.audit(ctx, env)
	case tryConversion:
		err = r.try(ctx, env.Store)
	case verifyRebuild:
		err = checkRebuilt(ctx, env.Store, r.manifest)
		r.input.Rebuilds = err == nil
	case trySinks:
		r.input.Sinks, err = newSinkChecker(env, r.basis, r.graph, r.manifest).try(ctx, r.changed)
	default:
		err = fmt.Errorf("unknown request to %s", request)
	}
	return err
}

func hasReplay(ctx context.Context, store *checkpoint.Store, last *pb.Manifest) (*bool, error) {
	request, err := deadletter.Store{Bucket: store.Bucket, Manifest: last}.Request(ctx, last.Replay.GetRequest())
	return new(request != nil), err
}

// findDamage reads all state, as a resnapshot itself does for its tables.
func findDamage(ctx context.Context, store *checkpoint.Store, last *pb.Manifest) (*Damage, error) {
	bad, err := checkpoint.NewVerifier(*store, checkpoint.Unlimited).Check(ctx, last)
	if err != nil {
		return nil, err
	}
	bad, err = store.StillNeeded(ctx, bad) // a rehearsal runs beside the leader, which collects garbage
	return &Damage{bad}, err
}

// try converts the stored values without writing them.
func (r tryConversion) try(ctx context.Context, store *checkpoint.Store) error {
	trial := rewrite.New(store, r.change.Manifest(r.old, nil, ""))
	trial.DryRun = true
	err := trial.Upgrade(ctx, r.old, r.change)
	loss, ok := errors.AsType[*evolve.LossError](err)
	if !ok || r.input.Lossy[loss.Operator] != "" { // a repeated loss would repeat the request forever
		r.input.Converts = err == nil
		return err
	}
	r.input.Lossy[loss.Operator] = loss.Reason
	return nil
}

// checkRebuilt fails if the manifest of a rebuild still needs damaged state.
func checkRebuilt(ctx context.Context, store *checkpoint.Store, manifest *pb.Manifest) error {
	bad, err := checkpoint.NewVerifier(*store, checkpoint.Unlimited).Check(ctx, manifest)
	if len(bad) > 0 {
		return base.Damaged(fmt.Errorf("%s, and holds state that --resnapshot does not rebuild",
			checkpoint.DescribeBad(bad)))
	}
	return err
}
