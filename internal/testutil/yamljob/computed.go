package yamljob

import (
	"slices"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/plan"
)

// aggregates holds an operator's aggregates and the expressions to project before it.
type aggregates struct {
	all      []plan.Agg
	computed []plan.Expr // computed arguments, which are hidden from the output
	key      []plan.Expr // computed key columns, which appear in the output
}

// addTo adds the computed columns to a stream.
func (a aggregates) addTo(s *sabot.Stream) *sabot.Stream {
	added := slices.Concat(a.key, a.computed)
	if len(added) == 0 {
		return s
	}
	return s.Add(added...)
}

// dropFrom removes the computed arguments from a stream.
func (a aggregates) dropFrom(s *sabot.Stream) *sabot.Stream {
	if len(a.computed) == 0 {
		return s
	}
	return s.Drop(namesOf(a.computed)...)
}

func namesOf(columns []plan.Expr) []string {
	names := make([]string, len(columns))
	for i, c := range columns {
		names[i] = c.Name
	}
	return names
}

// lateRows is an operator's side output of late rows.
type lateRows struct {
	of   *sabot.Stream
	aggs aggregates
}

func (l lateRows) stream() *sabot.Stream { return l.aggs.dropFrom(l.of.Late()) }
