package startup

import (
	"context"
	"fmt"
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
	caps := source.Capabilities()
	return &edit.Listing{Splits: storedSplits(splits), Extends: caps.Extends, WholeOf: caps.WholeOf}
}

// lostByStartingOver describes the results of old whose state stems from input that may have
// expired. p is the plan of the new run. It returns nil unless the start replaces the run of old.
func lostByStartingOver(ctx context.Context, env *Env, intent Intent, p *plan.Plan, old *pb.Manifest) (lost []string) {
	if !intent.StartOver || !hasProgress(old) {
		return nil
	}
	stored, err := checkpoint.PlanOf(old)
	if err != nil {
		return nil // Without its plan, the state is lost already.
	}
	finder := findExpired{input: newInput(p), outline: env.Job.Outline, old: old, stored: stored}
	whyExpired := func(source *plan.Node) string {
		if _, isKnown := finder.input.Expired[source.Name]; !isKnown && checkpoint.SourceOf(old, source.Name) != nil {
			finder.sources = []*plan.Node{source}
			if err := finder.find(ctx, env); err != nil { // Damage must not prevent its own remedy.
				finder.input.Expired[source.Name] = err.Error()
			}
		}
		return finder.input.Expired[source.Name]
	}
	for _, r := range old.Results {
		subject := fmt.Sprintf("the %s %q", checkpoint.KindOfResult(r), r.Name)
		if r.Failure.GetLosesInput() {
			lost = append(lost, subject+" has failed, and input of its earlier rows may have expired")
		}
		if r.Failure != nil || r.Mirror != "" {
			continue
		}
		for _, source := range sourcesOfState(stored, r.Operator) {
			if why := whyExpired(source); why != "" {
				lost = append(lost, fmt.Sprintf("%s depends on rows of source %q: %s", subject, source.QualifiedName(), why))
				break
			}
		}
	}
	return lost
}

// sourcesOfState returns the sources whose rows the job stores or aggregates for a result.
func sourcesOfState(p *plan.Plan, result string) (sources []*plan.Node) {
	n := p.Node(result)
	if n == nil {
		return nil
	}
	p.WalkUpstream(n, func(x *plan.Node) bool {
		hasState := x.View != nil || x.GroupsByKey()
		if hasState {
			sources = append(sources, p.SourcesOf(x)...)
		}
		return !hasState
	})
	return sources
}
