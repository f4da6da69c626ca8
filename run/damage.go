package run

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/plan"
)

// lastManifest returns the manifest that a start follows, or nil if the job has never run. If CURRENT
// is lost or obsolete, only --fresh can do without it.
func (r *jobProcess) lastManifest(ctx context.Context, store *checkpoint.Store) (*pb.Manifest, objstore.Version, error) {
	manifest, version, err := r.readHead(ctx, store)
	lost := r.supplyPlan(ctx, store, err)
	if lost == nil {
		return manifest, version, err
	}
	manifest, version, err = r.readHead(ctx, store)
	if err == nil && manifest != nil && !r.dryRun {
		r.opt.Notice("The bucket has lost the job's plan. This program has the same plan, and stores it again.")
		_, err = store.RepairDefinition(ctx, manifest, lost)
	}
	return manifest, version, err
}

// readHead is like lastManifest, but cannot do without the stored plan.
func (r *jobProcess) readHead(ctx context.Context, store *checkpoint.Store) (*pb.Manifest, objstore.Version, error) {
	var head checkpoint.Head
	var err error
	switch {
	case r.opt.Fresh && r.standbyFingerprint == "": // a standby ignores --fresh, see tryStart
		head, err = store.ReadHeadToReplace(ctx)
	case r.opt.invocation != nil: // an idle one need not read BACKUP; see coord.Options.Unchecked
		head.Manifest, head.Version, err = store.Find(ctx)
	default:
		head.Manifest, head.Version, err = store.FindNewest(ctx)
	}
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, objstore.Absent, nil
	}
	return head.Manifest, head.Version, err
}

// startsOver reports whether a recovery has discarded the state of old, which may be nil.
func startsOver(old *pb.Manifest) bool { return old.GetRecovery().GetFromStart() }

// resnapshotsOf returns the sources that a start from old must read again: those that the user has
// asked for and, after a recovery, every captured table. A database releases its log at each commit,
// so the log no longer reaches back to a restored checkpoint.
func resnapshotsOf(p *plan.Plan, old *pb.Manifest, asked []string) []string {
	names := slices.Clone(asked)
	if old.GetRecovery() == nil {
		return names
	}
	for _, n := range p.Nodes {
		_, captures := connectors.AsCapture(n.Impl)
		if captures && checkpoint.SourceOf(old, n.Name) != nil && !slices.Contains(names, n.Name) {
			names = append(names, n.Name)
		}
	}
	return names
}

// startOver completes the first manifest of a run whose state a recovery has discarded.
func (r *jobProcess) startOver(manifest *pb.Manifest) {
	r.opt.Notice(fmt.Sprintf("Job %q reads its sources from the beginning, as its recovery requires.", r.plan.Job))
	// A new snapshot counts as one transaction, so readers of a keyed sink never see a partial table.
	for _, n := range r.plan.Nodes {
		impl, ok := connectors.AsCapture(n.Impl)
		if ok && n.Source != nil && n.Source.Capture != nil && !n.Source.Capture.ChangesOnly {
			checkpoint.SourceOf(manifest, n.Name).Splits[0].Position = string(impl.Resnapshot(""))
		}
	}
}

// findDamagedState sets r.damaged before a resnapshot, which would otherwise fail on that state. It
// reads all state, as the resnapshot itself does for its tables. A recovery has just done so.
func (r *jobProcess) findDamagedState(ctx context.Context, old *pb.Manifest) (err error) {
	r.damaged = nil
	if old == nil || r.opt.Fresh || len(r.opt.Resnapshot) == 0 || old.Recovery != nil {
		return nil
	}
	if r.damaged, err = checkpoint.NewVerifier(*r.store, checkpoint.Unlimited).Check(ctx, old); err != nil {
		return err
	}
	// A rehearsal runs beside the leader, which collects garbage.
	if r.damaged, err = r.store.StillNeeded(ctx, r.damaged); len(r.damaged) > 0 {
		r.opt.Notice(fmt.Sprintf("The job's state is damaged (%s), so the results of the new snapshot are rebuilt "+
			"without it.", checkpoint.DescribeBad(r.damaged)))
	}
	return err
}

// checkRebuilt fails if the manifest of a rebuild still needs damaged state.
func (r *jobProcess) checkRebuilt(ctx context.Context, manifest *pb.Manifest) error {
	if len(r.damaged) == 0 {
		return nil
	}
	bad, err := checkpoint.NewVerifier(*r.store, checkpoint.Unlimited).Check(ctx, manifest)
	if len(bad) > 0 {
		return base.Damaged(fmt.Errorf("%s, and holds state that --resnapshot does not rebuild",
			checkpoint.DescribeBad(bad)))
	}
	return err
}
