package algebra

import (
	"maps"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/eventtime"
)

// transitiveBounds returns the conditions between the times of streams that follow from others, so that
// every order of inner joins has interval joins. For example, a < b < c <= a + 1h implies b <= a + 1h.
// They are the shortest paths in the graph of the constraints (Floyd-Warshall).
func (c *Columns) transitiveBounds(inputs []*Node, conditions []plan.Expr) (implied []plan.Expr) {
	if len(inputs) < 3 || !c.comparesTimes(conditions) {
		return nil
	}
	streams, _ := partition(inputs, hasEventTime)
	owner, given := map[string]int{}, map[[2]string]time.Duration{}
	isTime := func(column string) bool {
		i := slices.IndexFunc(streams, func(n *Node) bool { return n.Has(column) })
		if i < 0 || c.Type(column).ID() != arrow.TIMESTAMP {
			return false
		}
		owner[column] = i
		return true
	}
	tighten := func(bounds map[[2]string]time.Duration, a, b string, slack time.Duration) {
		if was, ok := bounds[[2]string{a, b}]; slack.Abs() <= eventtime.MaxSlack && (!ok || slack < was) {
			bounds[[2]string{a, b}] = slack
		}
	}
	for _, b := range eventtime.Constraints(conditions...) {
		if isTime(b.Earlier) && isTime(b.Later) {
			tighten(given, b.Earlier, b.Later, b.Slack)
		}
	}
	columns, closure := slices.Sorted(maps.Keys(owner)), maps.Clone(given)
	for _, via := range columns {
		c.Spend(len(columns))
		for _, a := range columns {
			for _, b := range columns {
				x, okX := closure[[2]string{a, via}]
				y, okY := closure[[2]string{via, b}]
				if okX && okY {
					tighten(closure, a, b, x+y)
				}
			}
		}
	}
	for _, a := range columns {
		for _, b := range columns {
			slack, isBounded := closure[[2]string{a, b}]
			_, hasOpposite := closure[[2]string{b, a}] // one bound alone frees no state
			was, isGiven := given[[2]string{a, b}]
			isNew := !isGiven || slack < was
			if isBounded && hasOpposite && isNew && owner[a] != owner[b] {
				implied = append(implied, plan.Col(a).Le(plan.Col(b).Add(slack)))
			}
		}
	}
	return implied
}

// comparesTimes reports whether a condition compares two columns that could be event times.
func (c *Columns) comparesTimes(conditions []plan.Expr) bool {
	isTime := func(e plan.Expr) bool {
		base, _ := eventtime.ShiftedWithin(e)
		t := c.Type(base.Column)
		return t != nil && (t.ID() == arrow.TIMESTAMP || t.ID() == arrow.DATE32)
	}
	return slices.ContainsFunc(eventtime.Comparisons(conditions...), func(e plan.Expr) bool {
		return isTime(e.Args[0]) && isTime(e.Args[1])
	})
}
