package startup

import (
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/plan"
)

// orderSplits numbers the splits, and records which sources are read one split at a time (see
// connectors.SourceCapabilities) or share a change log.
func orderSplits(manifest *pb.Manifest, p *plan.Plan) {
	for _, src := range manifest.Sources {
		checkpoint.NumberSplits(src)
		n := p.Node(src.Name)
		caps := connectors.OfSource(n.Impl)
		timed := p.WatermarksOf(n).Timed()
		lastWins := caps.Changes || feedsUpserts(p, n)
		needsOrder := lastWins || (caps.StrictOrder && !timed)
		checkpoint.SetSequential(src, caps.OrderedSplits && needsOrder)
		src.ChangeLog = ""
		if caps.Capture != nil {
			src.ChangeLog = caps.Capture.Log
		}
	}
}

// feedsUpserts reports whether a node's rows reach an upsert sink without being aggregated. The
// last write per key then wins, so row order matters.
func feedsUpserts(p *plan.Plan, from *plan.Node) bool {
	return slices.ContainsFunc(p.Nodes, func(n *plan.Node) bool {
		if !slices.Contains(n.Inputs, from.ID) {
			return false
		}
		switch n.Kind {
		case plan.KindFilter, plan.KindProject, plan.KindFunc, plan.KindUnion, plan.KindKeyBy, plan.KindLookup,
			plan.KindChanges, plan.KindUnnest, plan.KindEventTime:
			return feedsUpserts(p, n)
		}
		return len(connectors.OfSink(n.Impl).Key) > 0
	})
}
