package lane

import (
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// guard is the target between a captured table or a delta join and one of its consumers. It withholds
// the rows that have an invalid value in a column that the consumer uses, and counts them as the
// consumer's failures unless it would have discarded them anyway.
type guard struct {
	target
	lane        *lane
	name, label string          // of the consumer
	uses        []string        // see planner.Node.Uses
	screen      operator.Screen // nil unless the consumer is one
	counts      counts          // of the rows that the consumer does not count itself
	shuffles    bool            // the consumer is not an operator, and counts no rows at all
}

// guard returns t, the target of an input of n, behind a guard if its rows may have invalid values.
func (l *lane) guard(g *planner.Graph, n *planner.Node, input int, t target) target {
	// A backfill stands for its table, so each of its consumers has a guard instead.
	from := g.Nodes[n.Spec.Inputs[input]].Spec
	if from.Kind == plan.KindBackfill {
		from = g.Nodes[from.Inputs[0]].Spec
	}
	hasInvalid := from.Normalization() != nil || from.Kind == plan.KindJoined
	if !hasInvalid || n.Spec.Kind == plan.KindBackfill {
		return t
	}
	isCarried := func(column string) bool { return slices.Contains(n.Spec.Carry, column) }
	uses := slices.DeleteFunc(slices.Clone(n.Uses[input]), isCarried)
	x := &guard{target: t, lane: l, name: n.Spec.Name, label: n.Spec.Label(), uses: uses, shuffles: n.Shuffles()}
	if consumer, ok := t.(*node); ok {
		x.screen, _ = consumer.op.(operator.Screen)
	}
	l.guards = append(l.guards, x)
	return x
}

func (g *guard) batch(b *batch.Batch) error {
	invalid := b.Unusable(g.uses)
	if invalid != nil || g.shuffles {
		g.counts.in += int64(b.Len())
		g.counts.gone += 2 * retractions(b)
	}
	if invalid == nil {
		if g.shuffles {
			g.counts.out += int64(b.Len())
		}
		return g.target.batch(b)
	}
	defer b.Release()
	if g.screen != nil && g.screen.Discards(b) {
		return nil
	}
	l := g.lane.dead.letter(g.label, b, 0, invalid.Reason)
	l.Raw = invalid.Raw
	if b.Times != nil && base.Time(b.Times[0]) == base.NoTime {
		l.Time = ""
	}
	if err := g.lane.dead.failure(g.name, l, b, 0); err != nil {
		return err
	}
	return g.lane.throttle()
}
