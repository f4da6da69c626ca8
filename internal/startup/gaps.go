package startup

import (
	"context"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/planner/upgrade"
)

// find returns upgrade.Job.Gaps.
func (r findGaps) find(ctx context.Context, env *Env) (map[string]string, error) {
	old, now, p := r.old, r.sources, r.input.Plan
	was, err := CommittedPlan(old)
	if err != nil {
		return nil, err
	}
	gaps := map[string]string{}
	for _, source := range was.Nodes {
		if source.Source == nil || source.IsMirrored() {
			continue
		}
		progress := progressOf(ctx, env, old, source)
		readsSame := func(s *pb.Source) bool { return p.Node(s.Name).Source.Identity == source.Source.Identity }
		isAdded := func(s *pb.Source) bool {
			resumes := checkpoint.SuspendedOf(old.Suspended, s.Name, source.Source.Identity) != nil
			return readsSame(s) && ((was.Node(s.Name) == nil && !resumes) || r.flags.rereads(p.Node(s.Name)))
		}
		// A source that continues lists its input relative to what it has read, so it must be asked anew.
		var listing *upgrade.Listing
		if i := slices.IndexFunc(now, isAdded); i >= 0 {
			listing = listingOf(p.Node(now[i].Name), now[i].Splits)
		} else if i := slices.IndexFunc(now, readsSame); i >= 0 && upgrade.NeedsListing(was, p, source, progress) {
			listing = listAll(ctx, env, p, p.Node(now[i].Name))
		}
		if gaps[source.Name], err = upgrade.Gap(source, progress, listing); err != nil {
			return nil, err
		}
	}
	return gaps, context.Cause(ctx)
}

func progressOf(ctx context.Context, env *Env, old *pb.Manifest, source *plan.Node) upgrade.Progress {
	progress := upgrade.Progress{Source: checkpoint.SourceOf(old, source.Name)}
	progress.Archived = env.Store.Archived(ctx, old, progress.Source)
	progress.Whole = slices.Contains(old.GetBuild().GetWhole(), source.Name)
	return progress
}

// listAll returns the splits that a new run would read from a source, or nil if it cannot tell.
func listAll(ctx context.Context, env *Env, p *plan.Plan, n *plan.Node) *upgrade.Listing {
	if connectors.OfSource(n.Impl).Transient {
		return nil
	}
	req := connectors.DescribeRequest{Env: env.ForConnectors(""), Starting: true}
	req.Schemaless, req.JSONMembers = planner.Schemaless(p)
	_, splits, err := n.Impl.(connectors.Source).Describe(dryrun.With(ctx, nil), req)
	if err != nil {
		return nil // as when no file is left
	}
	return listingOf(n, storedSplits(splits))
}

func listingOf(source *plan.Node, splits []*pb.Split) *upgrade.Listing {
	return &upgrade.Listing{Splits: splits, Extends: connectors.OfSource(source.Impl).Extends}
}
