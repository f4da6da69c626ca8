package planner

import (
	"fmt"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

// checkSpreads refuses a plan whose results depend on an order that plan.Spread has destroyed. A
// sink that appends merely gets the same rows in another order, which the user has accepted.
func checkSpreads(p *plan.Plan) error {
	lastWins := func(sink *plan.Node) bool { return len(connectors.OfSink(sink.Impl).Key) > 0 }
	for _, n := range p.Nodes {
		if !n.BeginsSpread() {
			continue
		}
		if reader := p.NeedsOrder(n, lastWins); reader != nil {
			return fmt.Errorf("%s: %q may depend on the order of its rows, but a function in %q spreads them over the "+
				"workers: remove spread = true from that function", reader.At, reader.Label(), n.Label())
		}
	}
	return nil
}
