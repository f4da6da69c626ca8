package startup

import (
	"context"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/internal/edit"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// find adds the gaps of some stored sources to the input.
func (r findGaps) find(ctx context.Context, env *Env) (err error) {
	p := r.input.Plan
	listings := map[*plan.Node]*edit.Listing{} // twins share one
	for _, source := range r.sources {
		progress := progressOf(ctx, env, r.old, source)
		// A source that continues lists its input relative to what it has read, so it must be asked anew.
		i := slices.IndexFunc(p.Nodes, func(n *plan.Node) bool {
			return n.Source != nil && n.Source.Identity == source.Source.Identity
		})
		var listing *edit.Listing
		if i >= 0 && !edit.IsRepeatable(source, progress) {
			if listings[p.Nodes[i]] == nil {
				listings[p.Nodes[i]] = listAll(ctx, env, p, p.Nodes[i])
			}
			listing = listings[p.Nodes[i]]
		}
		if r.input.Gaps[source.Name], err = edit.Gap(source, progress, listing); err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

func progressOf(ctx context.Context, env *Env, old *pb.Manifest, source *plan.Node) edit.Progress {
	progress := edit.Progress{Source: checkpoint.SourceOf(old, source.Name)}
	progress.Archived = env.Store.Archived(ctx, old, progress.Source)
	progress.Whole = slices.Contains(old.GetBuild().GetWhole(), source.Name)
	return progress
}

// listAll returns the splits that a new run would read from a source, or nil if it cannot tell.
func listAll(ctx context.Context, env *Env, p *plan.Plan, n *plan.Node) *edit.Listing {
	if connectors.OfSource(n.Impl).Transient {
		return nil
	}
	req := connectors.DescribeRequest{Env: env.ForConnectors(""), Starting: true}
	req.Schemaless, req.JSONMembers = planner.Schemaless(p)
	_, splits, err := n.Impl.(connectors.Source).Describe(dryrun.With(ctx, nil), req)
	if err != nil {
		return nil // as when no file is left
	}
	return &edit.Listing{Splits: storedSplits(splits), Extends: connectors.OfSource(n.Impl).Extends}
}
