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
	"github.com/sabot-stream/sabot/internal/plan/outline"
	"github.com/sabot-stream/sabot/internal/planner"
)

// find records in the input whether some stored sources could provide their rows again.
func (r findExpired) find(ctx context.Context, env *Env) (err error) {
	listings := map[string]*edit.Listing{} // by identity, because twins share one
	for _, source := range r.sources {
		progress := progressOf(ctx, env, r.old, source)
		listing, isKnown := listings[source.Source.Identity]
		if !isKnown && !edit.IsRepeatable(source, progress) {
			// A source that continues lists its input relative to what it has read, so it must be
			// listed again from its beginning.
			listing = listAll(ctx, env, r.input.Plan, r.connectorOf(source))
			listings[source.Source.Identity] = listing
		}
		if r.input.Expired[source.Name], err = edit.WhyExpired(source, progress, listing); err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

// connectorOf returns the connector that the program has for a stored source, or nil. The program may declare a table
// that none of its results reads any more.
func (r findExpired) connectorOf(source *plan.Node) connectors.Source {
	for _, n := range slices.Concat(r.input.Plan.Nodes, r.outline.Nodes) {
		if n.Source != nil && n.Source.Identity == source.Source.Identity {
			return n.Impl.(connectors.Source)
		}
	}
	impl, _ := outline.ConnectorOf(r.outline.Nodes, r.stored, source) // without one, the input counts as gone
	connector, _ := impl.(connectors.Source)
	return connector
}

func progressOf(ctx context.Context, env *Env, old *pb.Manifest, source *plan.Node) edit.Progress {
	progress := edit.Progress{Source: checkpoint.SourceOf(old, source.Name)}
	progress.Archived = env.Store.Archived(ctx, old, progress.Source)
	progress.Whole = slices.Contains(old.GetBuild().GetWhole(), source.Name)
	return progress
}

// listAll returns the splits that a new run would read from a source, or nil if they are unknown.
// source may be nil.
func listAll(ctx context.Context, env *Env, p *plan.Plan, source connectors.Source) *edit.Listing {
	if source == nil || source.Capabilities().Transient {
		return nil
	}
	req := connectors.DescribeRequest{Env: env.ForConnectors(""), Starting: true}
	req.Schemaless, req.JSONMembers = planner.Schemaless(p)
	_, splits, err := source.Describe(dryrun.With(ctx, nil), req)
	if err != nil {
		return nil // as when no file is left
	}
	return &edit.Listing{Splits: storedSplits(splits), Extends: source.Capabilities().Extends}
}
