package run

import (
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/plan"
)

// orderSplits numbers the splits, and records which sources are read one split at a time (see
// connectors.OrderedSource) or share a change log.
func orderSplits(manifest *pb.Manifest, p *plan.Plan) {
	for _, src := range manifest.Sources {
		checkpoint.NumberSplits(src)
		n := p.Node(src.Name)
		ordered, ok := n.Impl.(connectors.OrderedSource)
		timed := p.WatermarksOf(n).Timed()
		lastWins := connectors.ReadsChanges(n.Impl) || feedsUpserts(p, n)
		checkpoint.SetSequential(src, ok && (ordered.StrictOrder() && !timed || lastWins))
		src.ChangeLog = ""
		if captured, ok := n.Impl.(connectors.CaptureSource); ok {
			src.ChangeLog = captured.Capture().Log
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
		return len(connectors.UpsertKey(n.Impl)) > 0
	})
}
