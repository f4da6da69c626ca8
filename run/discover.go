package run

import (
	"context"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/plan"
)

// discoveries returns the periodic split discoveries that the coordinator must run.
func discoveries(env *startup.Env, p *plan.Plan) (all []coord.Discovery) {
	lister := startup.Lister{Env: env, Plan: p}
	for _, n := range p.Nodes {
		d := startup.DiscovererOf(n)
		if n.Source == nil || d == nil {
			continue
		}
		all = append(all, coord.Discovery{
			Source:   n.Name,
			Every:    d.Capabilities().DiscoverEvery,
			SkipLost: n.Source.SkipLost,
			List: func(ctx context.Context, manifest *pb.Manifest) (checkpoint.Listing, error) {
				return lister.List(ctx, manifest, n.Name)
			},
		})
	}
	return all
}
