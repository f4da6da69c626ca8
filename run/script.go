package run

import (
	"context"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/objstore"
)

// updateScript stores the text of the job's SQL in the manifest of a finished run, if it has changed.
// Such a run has no coordinator that could commit it.
func (r *jobProcess) updateScript(ctx context.Context, finished *pb.Manifest, version objstore.Version) error {
	p, err := committedPlan(finished)
	if err != nil || slices.Equal(p.Script, r.plan.Script) {
		return err
	}
	p.Script = r.plan.Script
	next := checkpoint.TakeOver(finished)
	if next.Plan, err = p.Encode(); err != nil {
		return err
	}
	if _, err := r.store.Commit(ctx, next, version); err != nil {
		return err
	}
	if err := r.store.WriteBackup(ctx, next); err != nil {
		return err
	}
	_, _, err = r.store.Sweep(ctx, func() *pb.Manifest { return next }) // deletes the previous text
	return err
}
