package startup

import (
	"context"
	"fmt"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/worker"
)

// findOutgrown returns the request with which --fresh must replace the table of a sink, or nil.
// That is the case if the job has created the table, and it no longer fits the rows.
func (c *sinkChecker) findOutgrown(ctx context.Context, p *plan.Plan, n *plan.Node, req connectors.InspectRequest) (
	*connectors.InspectRequest, error) {
	sink, ok := n.Impl.(connectors.Recreator)
	if !ok || c.replaced == nil || c.intent.Existing == AdoptExisting || p.SharesDestination(n) != nil {
		return nil, nil
	}
	// The sink may have had another name.
	caps := connectors.OfSink(n.Impl)
	for _, record := range c.replaced.SinkRecords {
		if record.Location == caps.Location {
			req.Identity = worker.RecordedIdentity(c.replaced, record.Sink, caps)
		}
	}
	if len(req.Identity.Objects) == 0 {
		return nil, nil
	}
	if outgrown, err := sink.Outgrown(ctx, req); !outgrown || err != nil {
		return nil, err
	}
	dryrun.Note(ctx, "the table no longer fits the job's columns, so --fresh will replace it")
	return &req, nil
}

// suggestFresh adds a remedy to the error of a resumed sink, if --fresh would replace its table.
func (c *sinkChecker) suggestFresh(ctx context.Context, n *plan.Node, req connectors.InspectRequest, err error) error {
	sink, ok := n.Impl.(connectors.Recreator)
	if !ok || c.resumed == nil || base.KindOf(err) != base.Invalid || c.graph.Plan.SharesDestination(n) != nil {
		return err
	}
	req.Identity = worker.RecordedIdentity(c.resumed, n.Name, connectors.OfSink(n.Impl))
	if len(req.Identity.Objects) == 0 {
		return err
	}
	if outgrown, _ := sink.Outgrown(ctx, req); !outgrown { // after a failure, the first error is enough
		return err
	}
	return fmt.Errorf("%w\nTo replace the table and write all rows again, start the job with --fresh", err)
}

// outgrownTables returns the deletions that recreateTables needs the user's consent for.
func (c *sinkChecker) outgrownTables() (all []removal) {
	for _, n := range c.graph.Plan.Nodes {
		if c.inspected[n.Name].outgrown != nil {
			all = append(all, removal{place: placeOf(n), isOutgrown: true})
		}
	}
	return all
}

// recreateTables replaces the outgrown tables, and checks the new tables.
func (c *sinkChecker) recreateTables(ctx context.Context) error {
	recreated := map[string]bool{}
	for _, n := range c.graph.Plan.Nodes {
		req := c.inspected[n.Name].outgrown
		if req == nil {
			continue
		}
		if err := n.Impl.(connectors.Recreator).Recreate(ctx, *req); err != nil {
			return fmt.Errorf("sink %q: replace its table: %w", n.Name, err)
		}
		recreated[n.Name] = true
	}
	return c.check(ctx, recreated)
}
