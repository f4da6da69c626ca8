package session

import (
	"context"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/binder"
)

// inlinedQuery is the query of a subscription that inlines plain views, functions or types. Their
// definitions may change while the subscription lasts.
type inlinedQuery struct {
	tree   *parser.Query
	digest string // of the bound query

	// The digest holds for these versions of the job and of the DB.
	plan    *plan.Plan
	version int64
}

// bind binds the query of the subscription, and sets s.inlined. The caller holds the lock.
func (s *subscription) bind(ctx context.Context, q *parser.Query) (*binder.Binder, binder.Relation, error) {
	catalog := s.snapshot(ctx)
	b := catalog.binderFor(binder.Env{Parameters: s.Parameters, Zone: s.timeZone(), LiteralZone: s.Zone})
	query, err := b.Query(q)
	s.inlined = inlinedQuery{}
	inlines := catalog.inlinesView || catalog.calls != nil || b.UsesDatabase
	if err != nil || !inlines || s.jobs.Opened(s.job) == nil {
		return b, query, err
	}
	parts := []any{query.Outputs}
	for _, n := range algebra.Postorder(query.Node) {
		parts = append(parts, n)
		if n.Table != nil {
			parts = append(parts, n.Table.Name)
		}
	}
	s.inlined = inlinedQuery{tree: q, digest: plan.Hash(parts...), version: s.db.version}
	s.inlined.plan, err = checkpoint.PlanOf(s.jobs.Opened(s.job).Manifest())
	return b, query, err
}

// checkDefinitions fails if the query has another meaning in the commit that is about to be followed.
func (s *subscription) checkDefinitions(ctx context.Context) error {
	old := s.inlined
	if old.tree == nil {
		return nil
	}
	current, err := checkpoint.PlanOf(s.cached.Manifest())
	if err != nil {
		return err
	}
	s.isPreparing = true // Binding must neither wait for the job nor warn.
	s.jobs.Pins = nil    // The subscription has left the commit of its transaction.
	s.jobs.Advance(s.job, s.cached)
	defer s.jobs.Reset()
	defer clear(s.fetched)
	return s.locked(ctx, func() error {
		if current == old.plan && s.db.version == old.version {
			return nil
		}
		if _, _, err := s.bind(ctx, old.tree); err != nil || s.inlined.digest == old.digest {
			return err
		}
		return problem(outsideHistory, "a view, function or type of this query has been redefined: "+
			"subscribe again, without AFTER")
	})
}
