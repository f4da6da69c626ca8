package startup

import (
	"context"
	"errors"
	"fmt"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/objstore"
)

// ReadManifest returns the manifest that a start follows, which is nil if the job has never run. If
// CURRENT is lost or obsolete, only --fresh can do without it. If the job's plan is lost, and this
// program has the same one, ReadManifest stores it again, except in a dry run.
func ReadManifest(ctx context.Context, env *Env, intent Intent) (checkpoint.Head, error) {
	head, err := readHead(ctx, env.Store, intent)
	if head.Manifest.GetInstance().GetRemoving() {
		return checkpoint.Head{}, base.WithKind(base.Invalid, fmt.Errorf("job %q is being removed from bucket %s. "+
			"Complete that with sabot rm", head.Manifest.Job, env.Bucket))
	}
	lost := supplyPlan(ctx, env, intent, err)
	if lost == nil {
		return head, err
	}
	head, err = readHead(ctx, env.Store, intent)
	if err == nil && head.Manifest != nil && !env.DryRun {
		env.Notice("The bucket has lost the job's plan. This program has the same plan, and stores it again.")
		_, err = env.Store.RepairDefinition(ctx, head.Manifest, lost)
	}
	return head, err
}

// readHead is like ReadManifest, but cannot do without the stored plan.
func readHead(ctx context.Context, store *checkpoint.Store, intent Intent) (head checkpoint.Head, err error) {
	switch {
	case intent.StartOver:
		head, err = store.ReadHeadToReplace(ctx)
	case intent.Invocation: // an idle one need not read BACKUP; see coord.Options.Unchecked
		head.Manifest, head.Version, err = store.Find(ctx)
	default:
		head.Manifest, head.Version, err = store.FindNewest(ctx)
	}
	if errors.Is(err, objstore.ErrNotFound) {
		return checkpoint.Head{Version: objstore.Absent}, nil
	}
	return head, err
}

// supplyPlan handles an error of reading the manifest. If the bucket has lost the job's plan, and a
// first start of this program would store the very same one, it hands that to the store, and returns
// the lost objects. The caller can then read the manifest again. Otherwise it returns nil.
func supplyPlan(ctx context.Context, env *Env, intent Intent, readErr error) []checkpoint.BadObject {
	lost, ok := errors.AsType[*checkpoint.LostPlanError](readErr)
	if !ok {
		return nil
	}
	quiet := env.Fork(func(string) {})
	defer quiet.Close()
	ofFirstStart := Intent{Flags: intent.Flags}
	ofFirstStart.Drain = false
	first, err := decideOnly(dryrun.With(ctx, nil), quiet, ofFirstStart, nil)
	if err != nil {
		env.Log.Warn("could not build the lost plan again", "error", err)
		return nil
	}
	if !env.Store.Supply(lost, first.Manifest) {
		return nil
	}
	return lost.Bad
}
