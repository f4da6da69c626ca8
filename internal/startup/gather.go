package startup

import (
	"context"
	"fmt"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/storage/deadletter"
)

// prepare alternates between Decide and Gather until the start from last is decided, and shows the
// notices of the decision. It returns the decision as far as it has come, even with an error. That is
// the refusal, or the failure to gather a fact.
func prepare(ctx context.Context, env *Env, intent Intent, last checkpoint.Head) (Decision, error) {
	facts := Facts{
		Outline:  intent.clients.extend(env.Job.Outline),
		Deferred: planner.IsDeferred(env.Job.Outline) || intent.continuesFailures(last.Manifest),
		Bucket:   env.Bucket,
		Last:     last,
		NewRun:   env.Clock.Random(4),
	}
	if !intent.StartOver && !IsEmptied(last.Manifest) {
		facts.Stored = intent.clients.stored
	}
	if facts.Outline.TakesRequests() { // Other jobs are edited too rarely to justify the memory.
		env.types.Age()
		facts.types = &env.types
	}
	for {
		facts.Now = env.Clock.Now()
		d := Decide(facts, intent)
		d.mirrors = facts.mirrors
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

// Gather adds the answer to a need of Decide to the facts. After an error, the facts must not be
// used again.
func Gather(ctx context.Context, env *Env, needed Need, facts *Facts) (err error) {
	last := facts.Last.Manifest
	switch r := needed.(type) {
	case resolvePlan:
		err = resolve(ctx, env, r.intent, facts)
	case decodePlan:
		facts.Stored, err = checkpoint.PlanOf(last)
	case findReplay:
		facts.Replay, err = hasReplay(ctx, env.Store, last)
	case verifyState:
		facts.Damage, err = findDamage(ctx, env.Store, last)
	case describeInput:
		facts.Input = describe(ctx, env, r, env.noticeOnce)
	case describeAdded:
		err = r.describe(ctx, env)
	case findExpired:
		err = r.find(ctx, env)
	case auditSinks:
		r.audit(ctx, env)
	case verifyRebuild:
		err = checkRebuilt(ctx, env.Store, r.manifest)
		r.input.Rebuilds = err == nil
	case trySinks:
		r.into.Sinks, err = newSinkChecker(env, r.basis, r.graph, r.manifest).try(ctx, r.changed)
	default:
		err = fmt.Errorf("unknown need to %s", needed)
	}
	return err
}

func hasReplay(ctx context.Context, store *checkpoint.Store, last *pb.Manifest) (*bool, error) {
	replay, err := deadletter.Store{Bucket: store.Bucket, Manifest: last}.Request(ctx, last.Replay.GetRequest())
	return new(replay != nil), err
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

// checkRebuilt fails if the manifest of a rebuild still needs damaged state.
func checkRebuilt(ctx context.Context, store *checkpoint.Store, manifest *pb.Manifest) error {
	bad, err := checkpoint.NewVerifier(*store, checkpoint.Unlimited).Check(ctx, manifest)
	if len(bad) > 0 {
		return base.Damaged(fmt.Errorf("%s, and holds state that --resnapshot does not rebuild",
			checkpoint.DescribeBad(bad)))
	}
	return err
}
