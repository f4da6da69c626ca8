package run

import (
	"context"
	"errors"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
)

// supplyPlan handles an error of reading the manifest. If the bucket has lost the job's plan, and a
// first start of this program would store the very same one, it hands that to the store, and returns
// the lost objects. The caller can then read the manifest again. Otherwise it returns nil.
func (r *jobProcess) supplyPlan(ctx context.Context, store *checkpoint.Store, readErr error) []checkpoint.BadObject {
	lost, ok := errors.AsType[*checkpoint.LostPlanError](readErr)
	if !ok {
		return nil
	}
	trial := &jobProcess{opt: r.opt, job: r.job, plan: r.plan, paths: r.paths, store: store, dryRun: true}
	trial.opt.Notice, trial.opt.Drain, trial.opt.Resnapshot = func(string) {}, false, nil
	defer trial.shared.Close()
	graph, first, err := trial.prepare(dryrun.With(ctx, nil), nil)
	if err != nil {
		r.opt.Log.Warn("could not build the lost plan again", "error", err)
		return nil
	}
	first.Described = graph.Described()
	if !store.Supply(lost, first) {
		return nil
	}
	return lost.Bad
}
