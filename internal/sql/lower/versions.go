package lower

import (
	"errors"
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// versions lowers an algebra.VersionJoin.
func (l *lowering) versions(n *algebra.Node, d demand) Stream {
	events, versions, compare := l.input(n, 0, d), l.input(n, 1, d), n.Exprs[0]
	switch {
	case events.rowType().Changelog:
		return events.failing(errors.New("FOR SYSTEM_TIME AS OF an event time joins each row once, but the rows " +
			"on its left can change: select from changes(t), and join as of its _change_time"))
	case !hasTimeIn(events, compare.Args[0].Column):
		return events.failing(errors.New("FOR SYSTEM_TIME AS OF needs the event time of the rows on its left: " +
			"declare a WATERMARK for that column, and name it without any arithmetic"))
	}
	if !slices.Contains(versions.rowType().Time, compare.Args[1].Column) {
		return versions.failing(errors.New("the rows on the right of FOR SYSTEM_TIME AS OF have lost their event time"))
	}
	events = l.withEventTime(events, compare.Args[0].Column)
	events.usesTime = true
	spec, inputs := l.joinInputs(n, [2]Stream{events, versions})
	if spec.Where != nil {
		return events.failing(errors.New("FOR SYSTEM_TIME AS OF cannot look up a key that is compared in this way"))
	}
	spec.How, spec.Change = innerOrLeft(n), n.Change
	if plan.IndexOfName(spec.Select, n.Change) < 0 {
		spec.Select = append(spec.Select, plan.Col(n.Change).As(n.Change))
	}
	return l.Add(named(l.name("asof"), plan.AsOfSpec(spec)), inputs...)
}
