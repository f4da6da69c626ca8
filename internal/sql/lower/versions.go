package lower

import (
	"errors"
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// versions lowers an algebra.VersionJoin.
func (l *lowering) versions(n *algebra.Node) Stream {
	events, compare := l.streams[n.Inputs[0]], n.Exprs[0]
	switch {
	case events.traits().Changelog:
		return events.failing(errors.New("FOR SYSTEM_TIME AS OF an event time joins each row once, but the rows " +
			"on its left can change: select from changes(t), and join as of its _change_time"))
	case !slices.Contains(events.traits().Time, compare.Args[0].Column):
		return events.failing(errors.New("FOR SYSTEM_TIME AS OF needs the event time of the rows on its left: " +
			"declare a WATERMARK for that column, and name it without any arithmetic"))
	}
	if versions := l.streams[n.Inputs[1]]; !slices.Contains(versions.traits().Time, compare.Args[1].Column) {
		return versions.failing(errors.New("the rows on the right of FOR SYSTEM_TIME AS OF have lost their event time"))
	}
	spec, inputs := l.joinInputs(n)
	if spec.Where != nil {
		return events.failing(errors.New("FOR SYSTEM_TIME AS OF cannot look up a key that is compared in this way"))
	}
	spec.How, spec.Change = innerOrLeft(n), n.Change
	if plan.IndexOfName(spec.Select, n.Change) < 0 {
		spec.Select = append(spec.Select, plan.Col(n.Change).As(n.Change))
	}
	return l.Add(named(l.name("asof"), plan.AsOfSpec(spec)), inputs...)
}
